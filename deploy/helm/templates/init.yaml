{{- /*
Creates the cluster, once. The servers never do, because their pods keep nothing that tells a first start from an etcd
that has lost its disk. Helm can't tell either: under Argo CD every sync is an install. So every revision has this Job,
which records the cluster in a ConfigMap that the chart doesn't render, and creates none once that exists.
It is no hook, because `helm install --wait` runs those only after the servers are ready.
*/ -}}
{{- if include "holdfast.createsCluster" . }}
{{- $name := printf "%s-init" (include "holdfast.fullname" .) -}}
{{- $record := printf "%s-cluster" (include "holdfast.fullname" .) -}}
{{- $namespace := include "holdfast.namespace" . -}}
{{- /* Without its record, a finished Job is the only sign of a cluster, and this upgrade may replace that Job. */ -}}
{{- if and .Release.IsUpgrade (not (lookup "v1" "ConfigMap" $namespace $record)) -}}
  {{- range (lookup "batch/v1" "Job" $namespace "").items -}}
    {{- if and (regexMatch (printf "^%s-[0-9a-f]{8}$" $name) .metadata.name) (.status).succeeded -}}
      {{- fail (printf "the ConfigMap %s is missing, so on empty shards this upgrade would create a second cluster. To keep your cluster, first run: kubectl --namespace %s create configmap %s (to start over instead, delete the Job %s)" $record $namespace $record .metadata.name) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- $account := include "holdfast.serviceAccount" . | default $name -}}
{{- $script := printf "trap 'exit 1' TERM; until holdfast shards init --config-map %s; do sleep 2; done" $record -}}
{{- $container := dict "name" "init" "command" (list "sh" "-c" $script) -}}
{{- $template := include "holdfast.commandPod" (list . "holdfast-init" $container) | fromYaml -}}
{{- $pod := set $template.spec "restartPolicy" "OnFailure" -}}
{{- $_ := set $pod "serviceAccountName" $account -}}
{{- $_ = set $pod "automountServiceAccountToken" true -}}
{{- include "holdfast.mountShards" (list . $pod) -}}
{{- $values := pick .Values "nodeSelector" "tolerations" "priorityClassName" "podLabels" "podAnnotations" "extraEnv" "extraVolumes" "extraVolumeMounts" -}}
{{- $_ = set $values "resources" (dict "requests" (dict "cpu" "100m" "memory" "128Mi") "limits" (dict "memory" "512Mi")) -}}
{{- include "holdfast.finishPod" (list . $template $values) -}}
{{- $labels := dict "app.kubernetes.io/name" "holdfast-init" -}}
{{- $metadata := include "holdfast.metadata" (list . $name dict) -}}
{{- if not (include "holdfast.serviceAccount" .) }}
apiVersion: v1
kind: ServiceAccount
metadata: {{- $metadata | nindent 2 }}
---
{{- end }}
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- $metadata | nindent 2 }}
rules:
  - apiGroups: ['']
    resources: [configmaps]
    resourceNames: [{{ quote $record }}]
    verbs: [get, create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- $metadata | nindent 2 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ quote $name }} }
subjects:
  - { kind: ServiceAccount, name: {{ quote $account }}, namespace: {{ quote $namespace }} }
---
{{- /* A Job's pod can't be changed, so another pod needs another name. */}}
apiVersion: batch/v1
kind: Job
metadata: {{- include "holdfast.metadata" (list . (printf "%s-%s" $name (toJson $template | sha256sum | trunc 8)) $labels) | nindent 2 }}
spec:
  template: {{- toYaml $template | nindent 4 }}
{{- end }}
