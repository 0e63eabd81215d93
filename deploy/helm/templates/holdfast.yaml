{{- $name := include "holdfast.fullname" . -}}
{{- $values := .Values -}}
{{- $base := include "holdfast.load" (list . "holdfast.yaml" $name) | fromYaml -}}
{{- $template := $base.Deployment.spec.template -}}
{{- $pod := $template.spec -}}
{{- $container := first $pod.containers -}}

{{- include "holdfast.pod" (list . $pod) -}}
{{- include "holdfast.kafka" (list . $pod) -}}
{{- if not $values.autoscaling.enabled -}}
  {{- $_ := set $base.Deployment.spec "replicas" (ternary $values.replicas 0 (empty ($values.restore).enabled)) -}}
{{- end -}}

{{- /* A longer pause must not shorten the time for the handover. */ -}}
{{- $sleep := $container.lifecycle.preStop.sleep -}}
{{- $_ := set $pod "terminationGracePeriodSeconds" (add (sub $pod.terminationGracePeriodSeconds $sleep.seconds) $values.preStopSeconds) -}}
{{- $_ = set $sleep "seconds" $values.preStopSeconds -}}

{{- /* The processes read their shards at startup, and keep the links that an old cluster key has opened. */ -}}
{{- $checksum := list (include "holdfast.shards" .) $values.keys | toJson | sha256sum -}}
{{- $_ = set $template.metadata "annotations" (dict "checksum/config" $checksum) -}}
{{- range $pod.volumes -}}
  {{- if eq .name "shards" }}{{ $_ = set .configMap "name" (printf "%s-shards" $name) }}{{ end -}}
  {{- if eq .name "secrets" -}}
    {{- $_ = set .secret "secretName" (ternary $values.keys.existingSecret (printf "%s-keys" $name) (empty $values.keys.file)) -}}
  {{- end -}}
{{- end -}}

{{- include "holdfast.env" (list $container "HOLDFAST_WORKERS" (int $values.workers)) -}}
{{- with $values.failureTimeout }}{{ include "holdfast.env" (list $container "HOLDFAST_FAILURE_TIMEOUT" .) }}{{ end -}}
{{- with $values.clusterId }}{{ include "holdfast.env" (list $container "HOLDFAST_CLUSTER_ID" .) }}{{ end -}}
{{- if eq (include "holdfast.anyAddress" .) "[::]" }}{{ include "holdfast.env" (list $container "HOLDFAST_HOST" "::") }}{{ end -}}
{{- if eq (include "holdfast.ipFamily" .) "IPv6" }}{{ include "holdfast.env" (list $container "HOLDFAST_ADVERTISE" "[$(POD_IP)]:7420") }}{{ end -}}
{{- with $values.allowOrigins }}{{ include "holdfast.env" (list $container "HOLDFAST_ALLOW_ORIGIN" (join "," .)) }}{{ end -}}

{{- if $values.tls.enabled -}}
  {{- include "holdfast.mount" (list $pod "tls" "/etc/holdfast/tls" (dict "secret" (dict "secretName" $values.tls.existingSecret))) -}}
  {{- include "holdfast.env" (list $container "HOLDFAST_TLS_CERT" "/etc/holdfast/tls/tls.crt") -}}
  {{- include "holdfast.env" (list $container "HOLDFAST_TLS_KEY" "/etc/holdfast/tls/tls.key") -}}
  {{- range list $container.startupProbe $container.livenessProbe $container.readinessProbe -}}
    {{- $_ = set .httpGet "scheme" "HTTPS" -}}
  {{- end -}}
{{- end -}}

{{- include "holdfast.mountEtcdSecret" (list . $pod) -}}

{{- with $values.redis.url }}{{ include "holdfast.env" (list $container "HOLDFAST_REDIS" .) }}{{ end -}}
{{- with $values.redis.existingSecret -}}
  {{- $source := dict "secretKeyRef" (dict "name" . "key" $values.redis.secretKey) -}}
  {{- include "holdfast.env" (list $container "HOLDFAST_REDIS" (dict "valueFrom" $source)) -}}
{{- end -}}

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
{{ toYaml $base.Service }}

{{- if $values.podDisruptionBudget.enabled }}
---
{{- $_ = set $base.PodDisruptionBudget.spec "maxUnavailable" $values.podDisruptionBudget.maxUnavailable }}
{{ toYaml $base.PodDisruptionBudget }}
{{- end }}

{{- if $values.networkPolicy.enabled }}
---
{{- $policy := (include "holdfast.load" (list . "network.yaml" $name) | fromYaml).NetworkPolicy }}
{{- $rule := first $policy.spec.ingress }}
{{- $_ = set $rule "from" (concat $rule.from $values.networkPolicy.extraFrom) }}
{{ toYaml $policy }}
{{- end }}
