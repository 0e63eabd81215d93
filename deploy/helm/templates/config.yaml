{{- $name := include "holdfast.fullname" . -}}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "holdfast.metadata" (list . (printf "%s-shards" $name) dict) | nindent 2 }}
data:
  shards.yaml: | {{- include "holdfast.shards" . | nindent 4 }}
{{- if .Values.keys.file }}
---
apiVersion: v1
kind: Secret
metadata: {{- include "holdfast.metadata" (list . (printf "%s-keys" $name) dict) | nindent 2 }}
data:
  keys.yaml: {{ b64enc .Values.keys.file | quote }}
  cluster-key: {{ b64enc .Values.keys.clusterKey | quote }}
{{- end }}
{{- if and .Values.etcd.enabled (eq (toString .Values.etcd.initialClusterState) "existing") }}
---
apiVersion: v1
kind: ConfigMap
metadata: {{- include "holdfast.metadata" (list . (printf "%s-etcd-state" $name) dict) | nindent 2 }}
data:
  ETCD_INITIAL_CLUSTER_STATE: existing
{{- end }}
{{- if (.Values.serviceAccount).create }}
{{- $metadata := include "holdfast.metadata" (list . (include "holdfast.serviceAccount" .) dict) | fromYaml }}
{{- include "holdfast.label" (list . $metadata dict .Values.serviceAccount.annotations) }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {{- toYaml $metadata | nindent 2 }}
{{- end }}
