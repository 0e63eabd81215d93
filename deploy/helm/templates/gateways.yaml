{{- /* No process may run during a restore. */ -}}
{{- if and (.Values.gateways).enabled (not (.Values.restore).enabled) -}}
{{- $name := printf "%s-gateway" (include "holdfast.fullname" .) -}}
{{- $values := merge (deepCopy .Values.gateways) (pick .Values "podLabels" "podAnnotations" "priorityClassName") -}}
{{- /* Rate limits and the like must apply where the clients connect. */ -}}
{{- range list "extraEnv" "extraVolumes" "extraVolumeMounts" -}}
  {{- $_ := set $values . (concat (get $.Values . | default list) (get $values . | default list)) -}}
{{- end -}}
{{- $deployment := (include "holdfast.load" (list . "holdfast.yaml" $name "holdfast-gateway") | fromYaml).Deployment -}}
{{- $template := $deployment.spec.template -}}

{{- include "holdfast.server" (list . $template) -}}
{{- include "holdfast.env" (list (first $template.spec.containers) "HOLDFAST_ROLE" "gateway") -}}
{{- include "holdfast.finishPod" (list . $template $values) -}}
{{- if not $values.autoscaling.enabled }}{{ $_ := set $deployment.spec "replicas" $values.replicas }}{{ end -}}
{{- /* No slots move, so gateways need neither slow rollouts nor slow scaling. */ -}}
{{- $_ := unset $deployment.spec "minReadySeconds" -}}
{{- $_ = set $deployment.spec.strategy.rollingUpdate "maxSurge" "25%" -}}
{{ toYaml $deployment }}

{{- if $values.autoscaling.enabled }}
---
{{- $autoscaler := include "holdfast.autoscaler" (list . $name $values.autoscaling) | fromYaml }}
{{- $_ = unset $autoscaler.spec "behavior" }}
{{ toYaml $autoscaler }}
{{- end }}
{{ include "holdfast.policies" (list . $name "holdfast-gateway") }}
{{- end }}
