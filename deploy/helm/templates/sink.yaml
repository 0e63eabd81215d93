{{- if .Values.audit.sink.enabled -}}
{{- $name := printf "%s-sink" (include "holdfast.fullname" .) -}}
{{- $values := .Values.audit.sink -}}
{{- $labels := dict "app.kubernetes.io/name" "sink" "app.kubernetes.io/instance" .Release.Name -}}

{{- /* The sink runs the server's image with the server's security settings. */ -}}
{{- $server := (include "holdfast.load" (list . "holdfast.yaml" $name) | fromYaml).Deployment.spec.template.spec -}}
{{- $container := dict
  "name" "sink"
  "args" (list "audit" "sink" "--log=json")
  "ports" (list (dict "name" "metrics" "containerPort" 9420))
  "envFrom" (list (dict "secretRef" (dict "name" $values.existingSecret)))
  "resources" $values.resources
  "securityContext" (first $server.containers).securityContext -}}
{{- $pod := pick $server "enableServiceLinks" "automountServiceAccountToken" "securityContext" -}}
{{- $_ := set $pod "containers" (list $container) -}}
{{- include "holdfast.pod" (list . $pod) -}}
{{- include "holdfast.copy" (list $pod $values "serviceAccountName") -}}
{{- include "holdfast.env" (list $container "HOLDFAST_METRICS" "0.0.0.0:9420") -}}
{{- with $values.s3 }}{{ include "holdfast.env" (list $container "HOLDFAST_S3" .) }}{{ end -}}
{{- with $values.s3Endpoint }}{{ include "holdfast.env" (list $container "HOLDFAST_S3_ENDPOINT" .) }}{{ end -}}
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "holdfast.metadata" (list . $name $labels) | nindent 2 }}
spec:
  replicas: {{ int $values.replicas }}
  selector:
    matchLabels: {{- toYaml $labels | nindent 6 }}
  template:
    metadata:
      labels: {{- toYaml $labels | nindent 8 }}
    spec: {{- toYaml $pod | nindent 6 }}
{{- end }}
