{{/* A pod template with access to the shards and the backups. Arguments: root context, command. */}}
{{- define "holdfast.backupPod" -}}
{{- $root := first . -}}
{{- $name := include "holdfast.fullname" $root -}}
{{- $values := $root.Values.backup -}}
{{- $container := dict "name" "backup" "command" (last .) "workingDir" "/backups" -}}
{{- $template := include "holdfast.commandPod" (list $root "holdfast-backup" $container) | fromYaml -}}
{{- $pod := set $template.spec "restartPolicy" "Never" -}}
{{- $claim := $values.existingClaim | default (printf "%s-backups" $name) -}}
{{- include "holdfast.mount" (list $pod "backups" "/backups" (dict "persistentVolumeClaim" (dict "claimName" $claim))) -}}
{{- include "holdfast.mountShards" (list $root $pod) -}}
{{- include "holdfast.finishPod" (list $root $template $values) -}}
{{- toYaml $template -}}
{{- end -}}

{{/* Deletes old backups only after a new one has succeeded. Argument: how many to keep. */}}
{{- define "holdfast.backupScript" -}}
holdfast shards backup "$(date -u +%Y%m%dT%H%M%SZ)"
# Only complete backups count. A killed job leaves a folder without checksums.
oldest=$(ls -r ????????T??????Z/SHA256SUMS | head -n {{ int . }} | tail -n 1)
for folder in ????????T??????Z; do
  [ "$folder/SHA256SUMS" != "$oldest" ] || break
  rm -r "$folder"
done
{{- end -}}

{{- define "holdfast.receiveScript" -}}
trap 'exit 1' TERM
echo 'waiting for a snapshot: see "Restore" in docs/operating/kubernetes.md'
while true; do
  until [ -e /snapshot/complete ]; do sleep 1; done
  rm /snapshot/complete
  # A snapshot ends with the SHA-256 of the bytes before it.
  checksum=$(tail -c 32 /snapshot/db | od -An -v -tx1 | tr -d ' \n')
  [ "$(head -c -32 /snapshot/db | sha256sum)" != "$checksum  -" ] || break
  echo "the snapshot is incomplete or damaged, so this member's data is unchanged: send it again" >&2
  rm -f /snapshot/db
done
if [ -d /data/etcd/member/wal ]; then
  # After an earlier restore, `replaced` may have the only copy of the original data.
  kept=/data/replaced
  [ ! -e "$kept" ] || kept=$kept.$(date -u +%Y%m%dT%H%M%SZ)
  mv /data/etcd "$kept"
fi
rm -rf /data/etcd
{{- end -}}

{{/*
Makes an etcd pod wait for a snapshot, and start from it. The snapshot is sent with `kubectl exec`, because
members in several zones can't mount one volume. Holdfast's image receives it, because etcd's has no shell.
Arguments: root context, pod spec.
*/}}
{{- define "holdfast.loadSnapshot" -}}
{{- $root := first . -}}
{{- $pod := last . -}}
{{- $etcd := first $pod.containers -}}
{{- include "holdfast.mount" (list $pod "snapshot" "/snapshot" (dict "emptyDir" dict)) -}}
{{- $receive := dict
  "name" "receive"
  "image" (include "holdfast.image" (list $root $root.Values.image))
  "command" (list "sh" "-ec" (include "holdfast.receiveScript" $root))
  "volumeMounts" $etcd.volumeMounts -}}
{{- $command := list "etcdutl" "snapshot" "restore" "/snapshot/db" -}}
{{- range $etcd.command -}}
  {{- if regexMatch "^--(name|data-dir|initial-(advertise-peer-urls|cluster|cluster-token))=" . }}{{ $command = append $command . }}{{ end -}}
{{- end -}}
{{- $load := merge (dict "name" "load" "command" $command) (pick $etcd "image" "env" "volumeMounts") -}}
{{- $_ := set $pod "initContainers" (list $receive $load) -}}
{{- end -}}
