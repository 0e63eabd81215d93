{{- if .Values.monitoring.monitors.enabled -}}
{{- $name := include "holdfast.fullname" . -}}
{{- $values := .Values.monitoring.monitors -}}
{{- $monitor := (include "holdfast.load" (list . "pod-monitor.yaml" $name) | fromYaml).PodMonitor -}}
{{- $endpoint := first $monitor.spec.podMetricsEndpoints -}}
{{- $_ := merge $monitor.metadata.labels $values.labels -}}
{{- $_ = set $endpoint.authorization.credentials "name" $values.existingSecret -}}
{{- $_ = set $endpoint "tlsConfig" $values.tlsConfig -}}
{{- if not .Values.tls.enabled }}{{ $_ = unset (unset $endpoint "scheme") "tlsConfig" }}{{ end -}}
{{ toYaml $monitor }}

{{- if (.Values.gateways).enabled }}
---
{{- $_ = set $monitor.metadata "name" (printf "%s-gateway" $name) }}
{{- $_ = set $monitor.spec.selector.matchLabels "app.kubernetes.io/name" "holdfast-gateway" }}
{{- /* The alerts and dashboards add up one job. */}}
{{- $_ = set $endpoint "relabelings" (list (dict "targetLabel" "job" "replacement" "holdfast")) }}
{{ toYaml $monitor }}
{{- end }}

{{- range $job, $isEnabled := dict "etcd" .Values.etcd.enabled "sink" .Values.audit.sink.enabled }}
{{- if $isEnabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {{- include "holdfast.metadata" (list $ (printf "%s-%s" $name $job) $values.labels) | nindent 2 }}
spec:
  jobLabel: {{ $monitor.spec.jobLabel }}
  selector:
    matchLabels:
      app.kubernetes.io/name: {{ $job }}
      app.kubernetes.io/instance: {{ include "holdfast.instance" $ | quote }}
  podMetricsEndpoints:
    - port: metrics
      interval: {{ $endpoint.interval }}
      {{- if eq $job "etcd" }}
      # The alerts and dashboards group the members by the label `shard`.
      relabelings:
        - sourceLabels: [__meta_kubernetes_pod_label_holdfast_shard]
          regex: .*-etcd-(s[0-9]+)
          targetLabel: shard
      {{- end }}
{{- end }}
{{- end }}
{{- end }}
