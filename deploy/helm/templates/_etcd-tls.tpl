{{/* TLS to etcd. */}}

{{/* The scheme of the bundled etcd. */}}
{{- define "holdfast.etcdScheme" -}}
{{- if and .Values.etcd.enabled (.Values.etcd.tls).enabled }}https{{ else }}http{{ end -}}
{{- end -}}

{{/* Mounts the files that the shards file names. Arguments: root context, pod spec. */}}
{{- define "holdfast.mountEtcdSecret" -}}
{{- $root := first . -}}
{{- $secret := $root.Values.externalEtcd.existingSecret -}}
{{- if eq (include "holdfast.etcdScheme" $root) "https" }}{{ $secret = $root.Values.etcd.tls.existingSecret }}{{ end -}}
{{- if $secret -}}
  {{- include "holdfast.mount" (list (last .) "etcd" "/etc/holdfast/etcd" (dict "secret" (dict "secretName" $secret))) -}}
{{- end -}}
{{- end -}}

{{/* Makes a member require certificates from its clients and peers. Arguments: root context, pod spec. */}}
{{- define "holdfast.secureEtcd" -}}
{{- $container := first (last .).containers -}}
{{- include "holdfast.mountEtcdSecret" . -}}
{{- range list "command" "env" -}}
  {{- $_ := set $container . (get $container . | toJson | replace "http://" "https://" | fromJsonArray) -}}
{{- end -}}
{{- range $file, $variables := dict
  "ca.crt" (list "ETCD_TRUSTED_CA_FILE" "ETCD_PEER_TRUSTED_CA_FILE" "ETCDCTL_CACERT")
  "tls.crt" (list "ETCD_CERT_FILE" "ETCD_PEER_CERT_FILE" "ETCDCTL_CERT")
  "tls.key" (list "ETCD_KEY_FILE" "ETCD_PEER_KEY_FILE" "ETCDCTL_KEY") -}}
  {{- range $variables }}{{ include "holdfast.env" (list $container . (printf "/etc/holdfast/etcd/%s" $file)) }}{{ end -}}
{{- end -}}
{{- $_ := set $container "command" (concat $container.command (list "--client-cert-auth" "--peer-client-cert-auth")) -}}
{{- /* The kubelet has no client certificate. */ -}}
{{- range list $container.startupProbe $container.livenessProbe $container.readinessProbe -}}
  {{- $_ = set .httpGet "port" "metrics" -}}
{{- end -}}
{{- end -}}

{{/*
Members store each other's URLs, so a rolling change of the scheme would cost the quorum.
Arguments: root context, the StatefulSet's name.
*/}}
{{- define "holdfast.checkEtcdScheme" -}}
{{- $root := first . -}}
{{- with lookup "apps/v1" "StatefulSet" (include "holdfast.namespace" $root) (last .) -}}
  {{- $flag := printf "--listen-peer-urls=%s://" (include "holdfast.etcdScheme" $root) -}}
  {{- if not (or (contains $flag (toJson .spec.template.spec.containers)) ($root.Values.restore).enabled) -}}
    {{- fail "etcd.tls.enabled can change only during a restore: see docs/operating/kubernetes.md" -}}
  {{- end -}}
{{- end -}}
{{- end -}}
