{{/* The parts that the pods have in common. */}}

{{/* Mounts a volume in the pod's first container. Arguments: pod spec, name, path, volume source. */}}
{{- define "holdfast.mount" -}}
{{- $pod := index . 0 -}}
{{- $source := index . 3 -}}
{{- $container := first $pod.containers -}}
{{- $mount := dict "name" (index . 1) "mountPath" (index . 2) "readOnly" (hasKey $source "secret") -}}
{{- $_ := set $container "volumeMounts" (append ($container.volumeMounts | default list) $mount) -}}
{{- $_ = set $pod "volumes" (append ($pod.volumes | default list) (merge (dict "name" (index . 1)) $source)) -}}
{{- end -}}

{{/* Sets an environment variable. Arguments: container, name, and a value or a dict with value or valueFrom. */}}
{{- define "holdfast.env" -}}
{{- $container := index . 0 -}}
{{- $name := index . 1 -}}
{{- $value := index . 2 -}}
{{- $variable := merge (dict "name" $name) (ternary $value (dict "value" (toString $value)) (kindIs "map" $value)) -}}
{{- $all := list -}}
{{- range $container.env }}{{ $all = append $all (ternary $variable . (eq .name $name)) }}{{ end -}}
{{- $_ := set $container "env" (append $all $variable | uniq) -}}
{{- end -}}

{{/* Arguments: root context, the image's values. */}}
{{- define "holdfast.image" -}}
{{- $image := last . -}}
{{ $image.repository }}:{{ $image.tag | default (first .).Chart.AppVersion }}{{ with $image.digest }}@{{ . }}{{ end }}
{{- end -}}

{{/*
Applies the values that every kind of pod has. Call it last.
Arguments: root context, pod template, the values of that kind.
*/}}
{{- define "holdfast.finishPod" -}}
{{- $root := index . 0 -}}
{{- $template := index . 1 -}}
{{- $values := index . 2 -}}
{{- $pod := $template.spec -}}
{{- $container := first $pod.containers -}}
{{- $global := $root.Values.global | default dict -}}
{{- include "holdfast.copy" (list $pod $global "priorityClassName") -}}
{{- include "holdfast.copy" (list $pod $values "nodeSelector" "tolerations" "affinity" "priorityClassName" "serviceAccountName") -}}
{{- with $values.topologySpreadConstraints -}}
  {{- $constraints := deepCopy . -}}
  {{- range $constraints -}}
    {{- $_ := set . "labelSelector" (.labelSelector | default (dict "matchLabels" (deepCopy $template.metadata.labels))) -}}
  {{- end -}}
  {{- $_ := set $pod "topologySpreadConstraints" $constraints -}}
{{- end -}}
{{- include "holdfast.label" (list $root $template.metadata $values.podLabels $values.podAnnotations) -}}

{{- /* Parent charts list their pull secrets either as names or as references. */ -}}
{{- $secrets := $root.Values.imagePullSecrets -}}
{{- range $global.imagePullSecrets }}{{ $secrets = append $secrets (ternary (dict "name" .) . (kindIs "string" .)) }}{{ end -}}
{{- with $secrets }}{{ $_ := set $pod "imagePullSecrets" (uniq .) }}{{ end -}}

{{- $_ := set $container "resources" ($values.resources | default dict) -}}
{{- range $values.extraEnv }}{{ include "holdfast.env" (list $container .name .) }}{{ end -}}
{{- with $values.extraVolumes }}{{ $_ = set $pod "volumes" (concat ($pod.volumes | default list) .) }}{{ end -}}
{{- with $values.extraVolumeMounts }}{{ $_ = set $container "volumeMounts" (concat ($container.volumeMounts | default list) .) }}{{ end -}}

{{- include "holdfast.secure" (list $root $pod $root.Values.podSecurityContext $values.podSecurityContext) -}}
{{- include "holdfast.secure" (list $root $container $root.Values.containerSecurityContext $values.containerSecurityContext) -}}
{{- range $pod.initContainers }}{{ include "holdfast.copy" (list . $container "securityContext" "resources") }}{{ end -}}
{{- end -}}

{{/* Sets a security context. Arguments: root context, pod spec or container, the common context, overrides. */}}
{{- define "holdfast.secure" -}}
{{- $root := index . 0 -}}
{{- $target := index . 1 -}}
{{- $context := dict -}}
{{- range list (index . 2 | default $target.securityContext) (index . 3) -}}
  {{- range $key, $value := . -}}
    {{- if kindIs "invalid" $value }}{{ $_ := unset $context $key }}{{ else }}{{ $_ := set $context $key $value }}{{ end -}}
  {{- end -}}
{{- end -}}
{{- $isOpenShift := $root.Values.openshift -}}
{{- if not (kindIs "bool" $isOpenShift) -}}
  {{- $global := ($root.Values.global).openshift -}}
  {{- if kindIs "map" $global }}{{ $global = $global.enabled }}{{ end -}}
  {{- $isOpenShift = or $global ($root.Capabilities.APIVersions.Has "security.openshift.io/v1") -}}
{{- end -}}
{{- if $isOpenShift }}{{ $context = omit $context "runAsUser" "runAsGroup" "fsGroup" }}{{ end -}}
{{- $_ := set $target "securityContext" $context -}}
{{- end -}}

{{- define "holdfast.serviceAccount" -}}
{{- with .Values.serviceAccount }}{{ if .name }}{{ .name }}{{ else if .create }}{{ include "holdfast.fullname" $ }}{{ end }}{{ end -}}
{{- end -}}

{{/* What the pods with Holdfast's image have in common. Arguments: root context, pod spec. */}}
{{- define "holdfast.pod" -}}
{{- $root := first . -}}
{{- $pod := last . -}}
{{- $container := first $pod.containers -}}
{{- $_ := set $container "image" (include "holdfast.image" (list $root $root.Values.image)) -}}
{{- $_ = set $container "imagePullPolicy" $root.Values.image.pullPolicy -}}
{{- with include "holdfast.serviceAccount" $root }}{{ $_ = set $pod "serviceAccountName" . }}{{ end -}}
{{- with $root.Values.logLevel }}{{ include "holdfast.env" (list $container "HOLDFAST_LOG_LEVEL" .) }}{{ end -}}
{{- include "holdfast.copy" (list $pod $root.Values "nodeSelector" "tolerations") -}}
{{- end -}}

{{/*
A pod template with the server's image and security settings, for another command.
Arguments: root context, the pod's app.kubernetes.io/name, container.
*/}}
{{- define "holdfast.commandPod" -}}
{{- $root := index . 0 -}}
{{- $server := (include "holdfast.load" (list $root "holdfast.yaml" "") | fromYaml).Deployment.spec.template.spec -}}
{{- $pod := pick $server "enableServiceLinks" "automountServiceAccountToken" "securityContext" -}}
{{- $_ := set $pod "containers" (list (merge (pick (first $server.containers) "securityContext") (index . 2))) -}}
{{- include "holdfast.pod" (list $root $pod) -}}
{{- $labels := dict "app.kubernetes.io/name" (index . 1) "app.kubernetes.io/instance" (include "holdfast.instance" $root) -}}
{{- toYaml (dict "metadata" (dict "labels" $labels) "spec" $pod) -}}
{{- end -}}

{{/* Connects a command's pod to the shards. Arguments: root context, pod spec. */}}
{{- define "holdfast.mountShards" -}}
{{- $root := first . -}}
{{- $pod := last . -}}
{{- $name := include "holdfast.fullname" $root -}}
{{- include "holdfast.mount" (list $pod "data" "/data" (dict "emptyDir" (dict "sizeLimit" "64Mi"))) -}}
{{- include "holdfast.mount" (list $pod "shards" "/etc/holdfast/shards" (dict "configMap" (dict "name" (printf "%s-shards" $name)))) -}}
{{- include "holdfast.env" (list (first $pod.containers) "HOLDFAST_SHARDS" "/etc/holdfast/shards/shards.yaml") -}}
{{- include "holdfast.mountEtcdSecret" (list $root $pod) -}}
{{- end -}}

{{/* Not empty if the release has the Job of init.yaml. */}}
{{- define "holdfast.createsCluster" -}}
{{- if and (ne (toString (.Values.initJob).enabled) "false") (not .Values.clusterId) (not (.Values.restore).enabled) }}true{{ end -}}
{{- end -}}

{{/* Connects a pod to Kafka. Arguments: root context, pod spec. */}}
{{- define "holdfast.kafka" -}}
{{- $root := first . -}}
{{- $pod := last . -}}
{{- $container := first $pod.containers -}}
{{- $kafka := $root.Values.audit.kafka -}}
{{- if $kafka.brokers -}}
  {{- include "holdfast.env" (list $container "HOLDFAST_KAFKA" (join "," $kafka.brokers)) -}}
  {{- range $file := list "ca" "login" "cert" "key" -}}
    {{- with get $kafka $file -}}
      {{- include "holdfast.env" (list $container (printf "HOLDFAST_KAFKA_%s" (upper $file)) (printf "/etc/holdfast/kafka/%s" .)) -}}
    {{- end -}}
  {{- end -}}
  {{- with $kafka.existingSecret -}}
    {{- include "holdfast.mount" (list $pod "kafka" "/etc/holdfast/kafka" (dict "secret" (dict "secretName" .))) -}}
  {{- end -}}
{{- end -}}
{{- end -}}
