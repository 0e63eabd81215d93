{{- if .Values.audit.sink.enabled -}}
{{- $name := printf "%s-sink" (include "holdfast.fullname" .) -}}
{{- $values := .Values.audit.sink -}}
{{- $container := dict
  "name" "sink"
  "args" (list "audit" "sink" "--log=json")
  "ports" (list (dict "name" "metrics" "containerPort" 9420))
  "envFrom" (list (dict "secretRef" (dict "name" $values.existingSecret))) -}}
{{- $template := include "holdfast.commandPod" (list . "sink" $container) | fromYaml -}}
{{- $labels := deepCopy $template.metadata.labels -}}
{{- $container = first $template.spec.containers -}}
{{- include "holdfast.kafka" (list . $template.spec) -}}
{{- include "holdfast.env" (list $container "HOLDFAST_METRICS" (printf "%s:9420" (include "holdfast.anyAddress" .))) -}}
{{- with $values.s3 }}{{ include "holdfast.env" (list $container "HOLDFAST_S3" .) }}{{ end -}}
{{- with $values.s3Endpoint }}{{ include "holdfast.env" (list $container "HOLDFAST_S3_ENDPOINT" .) }}{{ end -}}
{{- include "holdfast.finishPod" (list . $template $values) -}}
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "holdfast.metadata" (list . $name $labels) | nindent 2 }}
spec:
  replicas: {{ int $values.replicas }}
  selector:
    matchLabels: {{- toYaml $labels | nindent 6 }}
  template: {{- toYaml $template | nindent 4 }}
{{- end }}
