{{- $name := include "holdfast.fullname" . -}}
{{- $values := .Values.backup | default dict -}}
{{- $isRestoring := not (empty (.Values.restore).enabled) -}}

{{- if and (or $values.enabled $isRestoring) (not $values.existingClaim) }}
{{- $metadata := include "holdfast.metadata" (list . (printf "%s-backups" $name) dict) | fromYaml }}
{{- include "holdfast.label" (list . $metadata dict (dict "helm.sh/resource-policy" "keep")) }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {{- toYaml $metadata | nindent 2 }}
spec:
  accessModes: [ReadWriteOnce]
  resources: { requests: { storage: {{ quote $values.storage.size }} } }
  {{- with $values.storage.className }}
  storageClassName: {{ quote . }}
  {{- end }}
{{- end }}

{{- if $values.enabled }}
---
apiVersion: batch/v1
kind: CronJob
metadata: {{- include "holdfast.metadata" (list . (printf "%s-backup" $name) dict) | nindent 2 }}
spec:
  schedule: {{ quote $values.schedule }}
  timeZone: {{ quote $values.timeZone }}
  concurrencyPolicy: Forbid
  suspend: {{ $isRestoring }}
  jobTemplate:
    spec:
      backoffLimit: 2
      # A job that hangs would block all later ones.
      activeDeadlineSeconds: {{ int $values.deadlineSeconds }}
      template: {{- include "holdfast.backupPod" (list . (list "sh" "-ec" (include "holdfast.backupScript" $values.keep))) | nindent 8 }}
{{- end }}

{{- if $isRestoring }}
{{- $template := include "holdfast.backupPod" (list . (list "sleep" "infinity")) | fromYaml }}
{{- $metadata := include "holdfast.metadata" (list . (printf "%s-restore" $name) dict) | fromYaml }}
---
apiVersion: v1
kind: Pod
metadata: {{- merge $template.metadata $metadata | toYaml | nindent 2 }}
spec: {{- set $template.spec "terminationGracePeriodSeconds" 1 | toYaml | nindent 2 }}
{{- end }}
