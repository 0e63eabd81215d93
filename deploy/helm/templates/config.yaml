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
