{{- $values := .Values.etcd -}}
{{- range $i := until (ternary (int $values.shards) 0 $values.enabled) -}}
{{- $name := printf "%s-etcd-s%d" (include "holdfast.fullname" $) $i -}}
{{- $base := include "holdfast.load" (list $ "etcd.yaml" $name) | fromYaml -}}
{{- $spec := $base.StatefulSet.spec -}}
{{- $pod := $spec.template.spec -}}
{{- $container := first $pod.containers -}}

{{- $_ := set $spec "serviceName" $name -}}
{{- include "holdfast.copy" (list $pod $values "nodeSelector" "tolerations" "affinity" "priorityClassName") -}}
{{- include "holdfast.copy" (list $pod $.Values "imagePullSecrets") -}}
{{- $_ = set $container "image" (printf "%s:%s" $values.image.repository $values.image.tag) -}}
{{- $_ = set $container "resources" ($values.resources | default dict) -}}

{{- $claim := (first $spec.volumeClaimTemplates).spec -}}
{{- $_ = set $claim.resources.requests "storage" $values.storage.size -}}
{{- with $values.storage.className }}{{ $_ = set $claim "storageClassName" . }}{{ end -}}

{{- $servers := (first (first $base.NetworkPolicy.spec.ingress).from).podSelector -}}
{{- $_ = set $servers "matchLabels" (dict "app.kubernetes.io/instance" $.Release.Name) -}}

{{- $command := list -}}
{{- range $container.command -}}
  {{- $command = append $command (regexReplaceAll "^(--quota-backend-bytes)=.*" . (printf "${1}=%d" (int64 $values.quotaBytes))) -}}
{{- end -}}
{{- /* Metrics get their own port, because access to the client port controls every lock. */ -}}
{{- if $.Values.monitoring.monitors.enabled -}}
  {{- $command = append $command "--listen-metrics-urls=http://0.0.0.0:2381" -}}
  {{- $_ = set $container "ports" (append $container.ports (dict "name" "metrics" "containerPort" 2381)) -}}
  {{- $clients := (include "holdfast.load" (list $ "network.yaml" $name) | fromYaml).NetworkPolicy.spec.ingress | first -}}
  {{- $rule := dict "from" $clients.from "ports" (list (dict "port" "metrics")) -}}
  {{- $_ = set $base.NetworkPolicy.spec "ingress" (append $base.NetworkPolicy.spec.ingress $rule) -}}
{{- end -}}
{{- $_ = set $container "command" $command -}}

{{- if not $.Values.networkPolicy.enabled }}{{ $_ = unset $base "NetworkPolicy" }}{{ end -}}
{{- if not $.Values.podDisruptionBudget.enabled }}{{ $_ = unset $base "PodDisruptionBudget" }}{{ end -}}
{{- range $base }}
---
{{ toYaml . }}
{{- end }}
{{- end }}
