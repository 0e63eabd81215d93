{{- if .Values.monitoring.alerts.enabled -}}
{{- $values := .Values.monitoring.alerts -}}
{{- $unknown := $values.disabled -}}
{{- $groups := list -}}
{{- range $file := list "recording.yml" "alerts.yml" -}}
  {{- range $group := (include "holdfast.file" (list $ $file) | fromYaml).groups -}}
    {{- $rules := list -}}
    {{- range $group.rules -}}
      {{- if has .alert $values.disabled }}{{ $unknown = without $unknown .alert }}{{ else }}{{ $rules = append $rules . }}{{ end -}}
    {{- end -}}
    {{- $groups = append $groups (set $group "rules" $rules) -}}
  {{- end -}}
{{- end -}}
{{- with $unknown }}{{ fail (printf "monitoring.alerts.disabled names unknown alerts: %s" (join ", " .)) }}{{ end -}}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{- include "holdfast.metadata" (list . (include "holdfast.fullname" .) $values.labels) | nindent 2 }}
spec:
  groups: {{- toYaml $groups | nindent 4 }}
{{- end }}
