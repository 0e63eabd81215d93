{{/* What owners and gateways have in common. */}}

{{/* Connects a server to its cluster and its clients. Arguments: root context, pod template. */}}
{{- define "holdfast.server" -}}
{{- $root := first . -}}
{{- $template := last . -}}
{{- $name := include "holdfast.fullname" $root -}}
{{- $values := $root.Values -}}
{{- $pod := $template.spec -}}
{{- $container := first $pod.containers -}}
{{- include "holdfast.pod" (list $root $pod) -}}

{{- /* The grace period covers the pause and the stop. */ -}}
{{- $stopTimeout := $values.stopTimeout | default 300 | toString -}}
{{- $stopSeconds := mul (trimAll "sm" $stopTimeout | atoi) (ternary 60 1 (hasSuffix "m" $stopTimeout)) -}}
{{- if gt $stopSeconds 3600 }}{{ fail "stopTimeout must be at most 60m" }}{{ end -}}
{{- include "holdfast.env" (list $container "HOLDFAST_STOP_TIMEOUT" (printf "%ds" $stopSeconds)) -}}
{{- $_ := set $pod "terminationGracePeriodSeconds" (add $values.preStopSeconds $stopSeconds 10) -}}
{{- $_ = set $container.lifecycle.preStop.sleep "seconds" $values.preStopSeconds -}}

{{- /* The processes read their shards at startup, and keep the links that an old cluster key has opened. */ -}}
{{- $checksum := list (include "holdfast.shards" $root) $values.keys | toJson | sha256sum -}}
{{- $_ = set $template.metadata "annotations" (dict "checksum/config" $checksum) -}}
{{- range $pod.volumes -}}
  {{- if eq .name "shards" }}{{ $_ = set .configMap "name" (printf "%s-shards" $name) }}{{ end -}}
  {{- if eq .name "secrets" -}}
    {{- $_ = set .secret "secretName" (ternary $values.keys.existingSecret (printf "%s-keys" $name) (empty $values.keys.file)) -}}
  {{- end -}}
{{- end -}}

{{- $owners := ternary $values.autoscaling.minReplicas $values.replicas $values.autoscaling.enabled -}}
{{- include "holdfast.env" (list $container "HOLDFAST_EXPECT_OWNERS" (int $owners)) -}}
{{- with $values.clusterId }}{{ include "holdfast.env" (list $container "HOLDFAST_CLUSTER_ID" .) }}{{ end -}}
{{- if eq (include "holdfast.anyAddress" $root) "[::]" }}{{ include "holdfast.env" (list $container "HOLDFAST_HOST" "::") }}{{ end -}}
{{- if eq (include "holdfast.ipFamily" $root) "IPv6" }}{{ include "holdfast.env" (list $container "HOLDFAST_ADVERTISE" "[$(POD_IP)]:7420") }}{{ end -}}
{{- with $values.allowOrigins }}{{ include "holdfast.env" (list $container "HOLDFAST_ALLOW_ORIGIN" (join "," .)) }}{{ end -}}

{{- if $values.tls.enabled -}}
  {{- include "holdfast.mount" (list $pod "tls" "/etc/holdfast/tls" (dict "secret" (dict "secretName" $values.tls.existingSecret))) -}}
  {{- include "holdfast.env" (list $container "HOLDFAST_TLS_CERT" "/etc/holdfast/tls/tls.crt") -}}
  {{- include "holdfast.env" (list $container "HOLDFAST_TLS_KEY" "/etc/holdfast/tls/tls.key") -}}
  {{- range list $container.startupProbe $container.livenessProbe $container.readinessProbe -}}
    {{- $_ = set .httpGet "scheme" "HTTPS" -}}
  {{- end -}}
{{- end -}}

{{- include "holdfast.mountEtcdSecret" (list $root $pod) -}}

{{- with $values.redis.url }}{{ include "holdfast.env" (list $container "HOLDFAST_REDIS" .) }}{{ end -}}
{{- with $values.redis.existingSecret -}}
  {{- $source := dict "secretKeyRef" (dict "name" . "key" $values.redis.secretKey) -}}
  {{- include "holdfast.env" (list $container "HOLDFAST_REDIS" (dict "valueFrom" $source)) -}}
{{- end -}}
{{- end -}}

{{/* The disruption budget and the network policy. Arguments: root context, name, the pods' app.kubernetes.io/name. */}}
{{- define "holdfast.policies" -}}
{{- $root := index . 0 -}}
{{- $values := $root.Values -}}
{{- if $values.podDisruptionBudget.enabled }}
---
{{- $budget := (include "holdfast.load" (concat (list $root "holdfast.yaml") (rest .)) | fromYaml).PodDisruptionBudget }}
{{- $_ := set $budget.spec "maxUnavailable" $values.podDisruptionBudget.maxUnavailable }}
{{ toYaml $budget }}
{{- end }}

{{- if $values.networkPolicy.enabled }}
---
{{- $policy := (include "holdfast.load" (concat (list $root "network.yaml") (rest .)) | fromYaml).NetworkPolicy }}
{{- $rule := first $policy.spec.ingress }}
{{- $_ := set $rule "from" (concat $rule.from $values.networkPolicy.extraFrom) }}
{{ toYaml $policy }}
{{- end }}
{{- end -}}

{{/* An autoscaler that follows the CPU load. Arguments: root context, the Deployment's name, the values. */}}
{{- define "holdfast.autoscaler" -}}
{{- $name := index . 1 -}}
{{- $values := index . 2 -}}
{{- $autoscaler := (include "holdfast.load" (list (first .) "autoscaler.yaml" $name) | fromYaml).HorizontalPodAutoscaler -}}
{{- $spec := $autoscaler.spec -}}
{{- include "holdfast.copy" (list $spec $values "minReplicas" "maxReplicas") -}}
{{- $_ := set $spec.scaleTargetRef "name" $name -}}
{{- $_ = set (first $spec.metrics).resource.target "averageUtilization" $values.cpuPercent -}}
{{- toYaml $autoscaler -}}
{{- end -}}
