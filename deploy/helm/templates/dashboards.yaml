{{- if .Values.monitoring.dashboards.enabled -}}
{{- $name := include "holdfast.fullname" . -}}
{{- $values := .Values.monitoring.dashboards -}}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "holdfast.metadata" (list . (printf "%s-dashboards" $name) $values.labels) | nindent 2 }}
data:
  {{- range $path, $_ := .Files.Glob "shared/dashboards/*.json" }}
  {{- $dashboard := $.Files.Get $path }}
  {{- /* One dashboard has the same uid as the Holdfast data source, and must keep it. */}}
  {{- $uid := (fromJson $dashboard).uid }}
  {{- $dashboard = $dashboard | replace (quote "holdfast-prometheus") (toJson $values.prometheusUid) | replace (quote "holdfast-service") (toJson $values.holdfastUid) }}
  holdfast-{{ base $path }}: {{ set (fromJson $dashboard) "uid" $uid | toJson | quote }}
  {{- end }}
{{- end }}
