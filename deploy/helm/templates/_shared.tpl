{{/*
The templates don't repeat the manifests in deploy/kubernetes. They load their copies in shared/,
change what the values say, and print the result.

A value that values.schema.json does not require may be missing, because `helm upgrade --reuse-values` keeps
the defaults of the older chart.
*/}}

{{/* At most 40 characters, so that the names of the etcd pods stay valid labels. */}}
{{- define "holdfast.fullname" -}}
{{- $own := .Values.nameOverride | default "holdfast" -}}
{{- $name := ternary .Release.Name (printf "%s-%s" .Release.Name $own) (contains $own .Release.Name) -}}
{{- .Values.fullnameOverride | default $name | replace "." "-" | trunc 40 | trimAll "-" -}}
{{- end -}}

{{/* The label that selects this installation's pods. A parent chart may have several, with different names. */}}
{{- define "holdfast.instance" -}}
{{- ternary .Release.Name (include "holdfast.fullname" .) (empty .Values.nameOverride) -}}
{{- end -}}

{{- define "holdfast.namespace" -}}
{{- .Values.namespaceOverride | default .Release.Namespace -}}
{{- end -}}

{{/* The family of the pods' primary addresses. */}}
{{- define "holdfast.ipFamily" -}}
{{- .Values.ipFamily | default (first (.Values.service.ipFamilies | default (list "IPv4"))) -}}
{{- end -}}

{{/* The address to listen on. [::] accepts both families, but fails on a node without IPv6. */}}
{{- define "holdfast.anyAddress" -}}
{{- $families := toJson (list .Values.ipFamily .Values.service.ipFamilies .Values.service.ipFamilyPolicy) -}}
{{- ternary "[::]" "0.0.0.0" (regexMatch "IPv6|DualStack" $families) -}}
{{- end -}}

{{/* The text of a file in shared/. Arguments: root context, path. */}}
{{- define "holdfast.file" -}}
{{- (first .).Files.Get (printf "shared/%s" (last .)) -}}
{{- end -}}

{{/*
The resources of a manifest in shared/, as YAML keyed by kind. Their labels and selectors are
narrowed to this release, and those of etcd also to the shard.
Arguments: root context, path, the name for all resources, and optionally the servers' app.kubernetes.io/name.
*/}}
{{- define "holdfast.load" -}}
{{- $root := index . 0 -}}
{{- $name := index . 2 -}}
{{- $app := ternary (last .) "holdfast" (gt (len .) 3) -}}
{{- $instance := printf "app.kubernetes.io/instance: %q" (include "holdfast.instance" $root) -}}
{{- $text := include "holdfast.file" (list $root (index . 1))
  | replace "{ app.kubernetes.io/name: holdfast }" (printf "{ app.kubernetes.io/name: %s, %s }" $app $instance)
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
  "app.kubernetes.io/instance" (include "holdfast.instance" $root)
  "app.kubernetes.io/managed-by" $root.Release.Service
  "app.kubernetes.io/part-of" "holdfast"
  "helm.sh/chart" (printf "%s-%s" $root.Chart.Name $root.Chart.Version | replace "+" "_") -}}
{{- $metadata := dict "name" (index . 1) "namespace" (include "holdfast.namespace" $root) "labels" $labels -}}
{{- include "holdfast.label" (list $root $metadata (index . 2) dict) -}}
{{- toYaml $metadata -}}
{{- end -}}

{{/*
Adds labels and annotations, and the common ones. Existing keys win, because selectors depend on them.
Arguments: root context, metadata, labels, annotations.
*/}}
{{- define "holdfast.label" -}}
{{- $values := (index . 0).Values -}}
{{- $metadata := index . 1 -}}
{{- range $field, $sources := dict
  "labels" (list $metadata.labels (index . 2) $values.commonLabels ($values.global).commonLabels)
  "annotations" (list $metadata.annotations (index . 3) $values.commonAnnotations) -}}
  {{- $all := dict -}}
  {{- range compact $sources }}{{ $all = merge $all . }}{{ end -}}
  {{- with $all }}{{ $_ := set $metadata $field . }}{{ end -}}
{{- end -}}
{{- end -}}

{{/* Copies the fields that are not empty. Arguments: target, source, field names. */}}
{{- define "holdfast.copy" -}}
{{- $target := index . 0 -}}
{{- $source := index . 1 -}}
{{- range $field := slice . 2 -}}
  {{- with get $source $field }}{{ $_ := set $target $field . }}{{ end -}}
{{- end -}}
{{- end -}}

{{/* The shards file. */}}
{{- define "holdfast.shards" -}}
{{- $shards := list -}}
{{- $scheme := include "holdfast.etcdScheme" . -}}
{{- range $i := until (ternary (int .Values.etcd.shards) 0 .Values.etcd.enabled) -}}
  {{- $name := printf "%s-etcd-s%d" (include "holdfast.fullname" $) $i -}}
  {{- $endpoints := list -}}
  {{- range until 3 }}{{ $endpoints = append $endpoints (printf "%s://%s-%d.%s:2379" $scheme $name . $name) }}{{ end -}}
  {{- $shard := dict "name" (printf "s%d" $i) "endpoints" $endpoints -}}
  {{- if eq $scheme "https" }}{{ $_ := set $shard "tls" (dict "ca" "ca.crt" "cert" "tls.crt" "key" "tls.key") }}{{ end -}}
  {{- $shards = append $shards $shard -}}
{{- end -}}
{{- range deepCopy .Values.externalEtcd.shards }}{{ $shards = append $shards . }}{{ end -}}
{{- range $shard := $shards -}}
  {{- range $field, $file := $shard.tls }}{{ $_ := set $shard.tls $field (printf "/etc/holdfast/etcd/%s" $file) }}{{ end -}}
  {{- with $shard.auth }}{{ $_ := set . "passwordFile" (printf "/etc/holdfast/etcd/%s" .passwordFile) }}{{ end -}}
  {{- $_ := set $shard "engine" "etcd" -}}
{{- end -}}
{{- toYaml (dict "slots" 4096 "shards" $shards) -}}
{{- end -}}
