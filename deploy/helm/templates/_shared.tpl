{{/*
The templates don't repeat the manifests in deploy/kubernetes. They load them through the links in shared/,
change what the values say, and print the result.
*/}}

{{/* At most 40 characters, so that the names of the etcd pods stay valid labels. */}}
{{- define "holdfast.fullname" -}}
{{- $name := ternary .Release.Name (printf "%s-holdfast" .Release.Name) (contains "holdfast" .Release.Name) -}}
{{- .Values.fullnameOverride | default $name | replace "." "-" | trunc 40 | trimAll "-" -}}
{{- end -}}

{{/* The text of a file in shared/. Arguments: root context, path. */}}
{{- define "holdfast.file" -}}
{{- $path := printf "shared/%s" (last .) -}}
{{- $message := printf "%s is missing. Use the chart from a Git clone or from helm package: a copy of deploy/helm alone lacks the linked files" $path -}}
{{- (first .).Files.Get $path | required $message -}}
{{- end -}}

{{/*
The resources of a manifest in shared/, as YAML keyed by kind. Their labels and selectors are
narrowed to this release, and those of etcd also to the shard.
Arguments: root context, path, the name for all resources.
*/}}
{{- define "holdfast.load" -}}
{{- $root := index . 0 -}}
{{- $name := index . 2 -}}
{{- $instance := printf "app.kubernetes.io/instance: %q" $root.Release.Name -}}
{{- $text := include "holdfast.file" (list $root (index . 1))
  | replace "{ app.kubernetes.io/name: holdfast }" (printf "{ app.kubernetes.io/name: holdfast, %s }" $instance)
  | replace "{ app.kubernetes.io/name: etcd }" (printf "{ app.kubernetes.io/name: etcd, %s, holdfast-shard: %q }" $instance $name) -}}
{{- $resources := dict -}}
{{- range regexSplit "(?m)^---\\s*$" $text -1 -}}
  {{- $resource := fromYaml . -}}
  {{- $_ := set $resource "metadata" (include "holdfast.metadata" (list $root $name $resource.metadata.labels) | fromYaml) -}}
  {{- $_ = set $resources $resource.kind $resource -}}
{{- end -}}
{{- toYaml $resources -}}
{{- end -}}

{{/* Arguments: root context, name, further labels. */}}
{{- define "holdfast.metadata" -}}
{{- $root := index . 0 -}}
{{- $labels := dict
  "app.kubernetes.io/instance" $root.Release.Name
  "app.kubernetes.io/managed-by" $root.Release.Service
  "app.kubernetes.io/part-of" "holdfast"
  "helm.sh/chart" (printf "%s-%s" $root.Chart.Name $root.Chart.Version | replace "+" "_") -}}
{{- toYaml (dict "name" (index . 1) "namespace" $root.Release.Namespace "labels" (merge $labels (index . 2 | default dict))) -}}
{{- end -}}

{{/* Copies the fields that are not empty. Arguments: target, source, field names. */}}
{{- define "holdfast.copy" -}}
{{- $target := index . 0 -}}
{{- $source := index . 1 -}}
{{- range $field := slice . 2 -}}
  {{- with get $source $field }}{{ $_ := set $target $field . }}{{ end -}}
{{- end -}}
{{- end -}}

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

{{/* What the pods of the server and of the sink have in common. Arguments: root context, pod spec. */}}
{{- define "holdfast.pod" -}}
{{- $root := first . -}}
{{- $pod := last . -}}
{{- $container := first $pod.containers -}}
{{- with $root.Values.image -}}
  {{- $_ := set $container "image" (printf "%s:%s" .repository (.tag | default $root.Chart.AppVersion)) -}}
  {{- $_ = set $container "imagePullPolicy" .pullPolicy -}}
{{- end -}}
{{- include "holdfast.copy" (list $pod $root.Values "imagePullSecrets" "nodeSelector" "tolerations") -}}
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

{{/* The shards file. */}}
{{- define "holdfast.shards" -}}
{{- $shards := list -}}
{{- range $i := until (ternary (int .Values.etcd.shards) 0 .Values.etcd.enabled) -}}
  {{- $name := printf "%s-etcd-s%d" (include "holdfast.fullname" $) $i -}}
  {{- $endpoints := list -}}
  {{- range until 3 }}{{ $endpoints = append $endpoints (printf "http://%s-%d.%s:2379" $name . $name) }}{{ end -}}
  {{- $shards = append $shards (dict "name" (printf "s%d" $i) "engine" "etcd" "endpoints" $endpoints) -}}
{{- end -}}
{{- range $shard := deepCopy .Values.externalEtcd.shards -}}
  {{- range $field, $file := $shard.tls }}{{ $_ := set $shard.tls $field (printf "/etc/holdfast/etcd/%s" $file) }}{{ end -}}
  {{- with $shard.auth }}{{ $_ := set . "passwordFile" (printf "/etc/holdfast/etcd/%s" .passwordFile) }}{{ end -}}
  {{- $shards = append $shards (set $shard "engine" "etcd") -}}
{{- end -}}
{{- toYaml (dict "slots" 4096 "shards" $shards) -}}
{{- end -}}
