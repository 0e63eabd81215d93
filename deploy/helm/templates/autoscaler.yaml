{{- if .Values.autoscaling.enabled -}}
{{- $name := include "holdfast.fullname" . -}}
{{- $values := .Values.autoscaling -}}
{{- $autoscaler := (include "holdfast.load" (list . "autoscaler.yaml" $name) | fromYaml).HorizontalPodAutoscaler -}}
{{- $spec := $autoscaler.spec -}}
{{- include "holdfast.copy" (list $spec $values "minReplicas" "maxReplicas") -}}
{{- $_ := set $spec.scaleTargetRef "name" $name -}}
{{- $_ = set (first $spec.metrics).resource.target "averageUtilization" $values.cpuPercent -}}
{{- if $values.opsPerSecond -}}
  {{- $component := include "holdfast.file" (list . "scale-by-rate.yaml") | fromYaml -}}
  {{- $metric := ((first $component.patches).patch | fromYamlArray | first).value -}}
  {{- $_ = set $metric.pods.target "averageValue" (int64 $values.opsPerSecond | toString) -}}
  {{- $_ = set $spec "metrics" (append $spec.metrics $metric) -}}
{{- end -}}
{{ toYaml $autoscaler }}
{{- end }}
