{{- $name := include "holdfast.fullname" . -}}
{{- $values := .Values -}}
{{- $base := include "holdfast.load" (list . "holdfast.yaml" $name) | fromYaml -}}
{{- $template := $base.Deployment.spec.template -}}
{{- $pod := $template.spec -}}
{{- $container := first $pod.containers -}}

{{- include "holdfast.kafka" (list . $pod) -}}
{{- include "holdfast.server" (list . $template) -}}
{{- if not $values.autoscaling.enabled -}}
  {{- $_ := set $base.Deployment.spec "replicas" (ternary $values.replicas 0 (empty ($values.restore).enabled)) -}}
{{- end -}}
{{- /* An upgrade with --reuse-values may lack this value. */ -}}
{{- if hasKey $values "minReadySeconds" -}}
  {{- $seconds := int $values.minReadySeconds -}}
  {{- if gt $seconds (int $base.Deployment.spec.minReadySeconds) -}}
    {{- /* Kubernetes counts this pause towards its default deadline of 600 s. */ -}}
    {{- $_ := set $base.Deployment.spec "progressDeadlineSeconds" (add $seconds 600) -}}
  {{- end -}}
  {{- $_ := set $base.Deployment.spec "minReadySeconds" $seconds -}}
{{- end -}}

{{- include "holdfast.env" (list $container "HOLDFAST_WORKERS" (int $values.workers)) -}}
{{- /* Helm reads an unquoted off as false. */ -}}
{{- if has $values.standby (list "off" false) }}{{ include "holdfast.env" (list $container "HOLDFAST_STANDBY" "off") }}{{ end -}}
{{- with $values.failureTimeout }}{{ include "holdfast.env" (list $container "HOLDFAST_FAILURE_TIMEOUT" .) }}{{ end -}}

{{- with $values.audit -}}
  {{- if .log.enabled -}}
    {{- /* The volume is far larger than the log, because exceeding it would evict the pod. */ -}}
    {{- $volume := dict "emptyDir" (dict "sizeLimit" (printf "%dMi" (add (mul .log.sizeMib 2) 64))) -}}
    {{- include "holdfast.mount" (list $pod "audit" "/audit" $volume) -}}
    {{- include "holdfast.env" (list $container "HOLDFAST_AUDIT" "/audit/log") -}}
    {{- include "holdfast.env" (list $container "HOLDFAST_AUDIT_MIB" (int .log.sizeMib)) -}}
  {{- end -}}
  {{- if .kafka.brokers }}{{ include "holdfast.env" (list $container "HOLDFAST_KAFKA_COMPRESSION" .kafka.compression) }}{{ end -}}
  {{- if or .log.enabled .kafka.brokers }}{{ include "holdfast.env" (list $container "HOLDFAST_AUDIT_RENEWALS" .renewals) }}{{ end -}}
{{- end -}}

{{- include "holdfast.finishPod" (list . $template $values) -}}
{{ toYaml $base.Deployment }}
---
{{- include "holdfast.copy" (list $base.Service.spec $values.service "type" "loadBalancerClass" "loadBalancerSourceRanges" "externalTrafficPolicy" "ipFamilies" "ipFamilyPolicy") }}
{{- include "holdfast.label" (list . $base.Service.metadata $values.service.labels $values.service.annotations) }}
{{- if and ($values.gateways).enabled ($values.gateways).serveClients }}
  {{- $_ := set $base.Service.spec.selector "app.kubernetes.io/name" "holdfast-gateway" }}
{{- end }}
{{ toYaml $base.Service }}
{{ include "holdfast.policies" (list . $name "holdfast") }}
