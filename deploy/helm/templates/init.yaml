{{- /*
Creates the cluster, once. The servers never do, because their pods keep nothing that tells a first start from an etcd
that has lost its disk. It is no hook, because `helm install --wait` runs those only after the servers are ready.
*/ -}}
{{- if include "holdfast.createsCluster" . }}
{{- $script := "trap 'exit 1' TERM; until holdfast shards init; do sleep 2; done" -}}
{{- $container := dict "name" "init" "command" (list "sh" "-c" $script) -}}
{{- $template := include "holdfast.commandPod" (list . "holdfast-init" $container) | fromYaml -}}
{{- $pod := set $template.spec "restartPolicy" "OnFailure" -}}
{{- include "holdfast.mountShards" (list . $pod) -}}
{{- $values := pick .Values "nodeSelector" "tolerations" "priorityClassName" "podLabels" "podAnnotations" "extraEnv" "extraVolumes" "extraVolumeMounts" -}}
{{- $_ := set $values "resources" (dict "requests" (dict "cpu" "100m" "memory" "128Mi") "limits" (dict "memory" "512Mi")) -}}
{{- include "holdfast.finishPod" (list . $template $values) -}}
{{- /* Under `helm template` every run is an install, and a Job's pod can't be changed. */ -}}
{{- $name := printf "%s-init-%s" (include "holdfast.fullname" .) (toJson $template | sha256sum | trunc 8) }}
apiVersion: batch/v1
kind: Job
metadata: {{- include "holdfast.metadata" (list . $name dict) | nindent 2 }}
spec:
  template: {{- toYaml $template | nindent 4 }}
{{- end }}
