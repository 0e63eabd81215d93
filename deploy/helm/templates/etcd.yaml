{{- $values := .Values.etcd -}}
{{- range $i := until (ternary (int $values.shards) 0 $values.enabled) -}}
{{- $name := printf "%s-etcd-s%d" (include "holdfast.fullname" $) $i -}}
{{- $base := include "holdfast.load" (list $ "etcd.yaml" $name) | fromYaml -}}
{{- $spec := $base.StatefulSet.spec -}}
{{- $pod := $spec.template.spec -}}
{{- $container := first $pod.containers -}}

{{- $_ := set $spec "serviceName" $name -}}
{{- $_ = set $container "image" (include "holdfast.image" (list $ $values.image)) -}}
{{- $_ = set (first $container.envFrom).configMapRef "name" (printf "%s-etcd-state" (include "holdfast.fullname" $)) -}}
{{- include "holdfast.copy" (list $base.Service.spec $.Values.service "ipFamilies" "ipFamilyPolicy") -}}

{{- $claim := (first $spec.volumeClaimTemplates).spec -}}
{{- $_ = set $claim.resources.requests "storage" $values.storage.size -}}
{{- with $values.storage.className }}{{ $_ = set $claim "storageClassName" . }}{{ end -}}

{{- $servers := (first (first $base.NetworkPolicy.spec.ingress).from).podSelector -}}
{{- $_ = set $servers "matchLabels" (dict "app.kubernetes.io/instance" (include "holdfast.instance" $)) -}}
{{- $names := first $servers.matchExpressions -}}
{{- if ($.Values.gateways).enabled }}{{ $_ = set $names "values" (append $names.values "holdfast-gateway") }}{{ end -}}
{{- if include "holdfast.createsCluster" $ }}{{ $_ = set $names "values" (append $names.values "holdfast-init") }}{{ end -}}
{{- if or ($.Values.backup).enabled ($.Values.restore).enabled -}}
  {{- $_ = set $names "values" (append $names.values "holdfast-backup") -}}
{{- end -}}

{{- include "holdfast.checkEtcdScheme" (list $ $name) -}}
{{- if ($values.tls).enabled }}{{ include "holdfast.secureEtcd" (list $ $pod) }}{{ end -}}

{{- $command := list -}}
{{- range $container.command -}}
  {{- $command = append $command (regexReplaceAll "^(--quota-backend-bytes)=.*" . (printf "${1}=%d" (int64 $values.quotaBytes))) -}}
{{- end -}}
{{- /* Metrics get their own port, because access to the client port controls every lock. */ -}}
{{- if or $.Values.monitoring.monitors.enabled ($values.tls).enabled -}}
  {{- $command = append $command "--listen-metrics-urls=http://0.0.0.0:2381" -}}
  {{- $_ = set $container "ports" (append $container.ports (dict "name" "metrics" "containerPort" 2381)) -}}
{{- end -}}
{{- if $.Values.monitoring.monitors.enabled -}}
  {{- $clients := (include "holdfast.load" (list $ "network.yaml" $name) | fromYaml).NetworkPolicy.spec.ingress | first -}}
  {{- $rule := dict "from" $clients.from "ports" (list (dict "port" "metrics")) -}}
  {{- $_ = set $base.NetworkPolicy.spec "ingress" (append $base.NetworkPolicy.spec.ingress $rule) -}}
{{- end -}}
{{- $command = toJson $command | replace "0.0.0.0" (include "holdfast.anyAddress" $) | fromJsonArray -}}
{{- $_ = set $container "command" (concat $command ($values.extraArgs | default list)) -}}
{{- if ($.Values.restore).enabled }}{{ include "holdfast.loadSnapshot" (list $ $pod) }}{{ end -}}
{{- include "holdfast.finishPod" (list $ $spec.template $values) -}}

{{- if not $.Values.networkPolicy.enabled }}{{ $_ = unset $base "NetworkPolicy" }}{{ end -}}
{{- if not $.Values.podDisruptionBudget.enabled }}{{ $_ = unset $base "PodDisruptionBudget" }}{{ end -}}
{{- range $base }}
---
{{ toYaml . }}
{{- end }}
{{- end }}
