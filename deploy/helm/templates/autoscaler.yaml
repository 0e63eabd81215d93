{{- if .Values.autoscaling.enabled -}}
{{- $name := include "holdfast.fullname" . -}}
{{- $values := .Values.autoscaling -}}
{{- $autoscaler := include "holdfast.autoscaler" (list . $name $values) | fromYaml -}}
{{- $spec := $autoscaler.spec -}}
{{- if $values.opsPerSecond -}}
  {{- $component := include "holdfast.file" (list . "scale-by-rate.yaml") | fromYaml -}}
  {{- $metric := ((first $component.patches).patch | fromYamlArray | first).value -}}
  {{- $_ := set $metric.pods.target "averageValue" (int64 $values.opsPerSecond | toString) -}}
  {{- $_ = set $spec "metrics" (append $spec.metrics $metric) -}}
{{- end -}}
{{ toYaml $autoscaler }}
{{- end }}
