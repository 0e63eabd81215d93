# docs/operating/kubernetes.md has examples. Whatever has no value here comes from deploy/kubernetes.
# Helm rejects unknown and contradictory values. Each existingSecret names a secret in the release's namespace.

# For `condition: holdfast.enabled` in a parent chart. This chart ignores it.
enabled: true
# Of a parent chart's globals, this chart reads commonLabels, imagePullSecrets, priorityClassName and openshift.
global: {}

# Replaces "holdfast" in resource names. Set the names only at the first install: etcd's volumes depend on them.
# If a parent chart has several aliases of this one, give each its own.
nameOverride: ''
# The prefix of all resource names. Default: the release's name, with "-holdfast" unless it contains that.
fullnameOverride: ''
namespaceOverride: ''
# For all resources and pods.
commonLabels: {}
commonAnnotations: {}

# The id of an existing cluster, in quotes. The pods then serve no other, and there is no init Job.
clusterId: ''
# Creates the cluster, once, and records its id in a ConfigMap. It creates none while that exists or can't be read.
# If you may not create the Job's Role, turn the Job off, and run `holdfast shards init` in a server's pod.
initJob:
  enabled: true
# The family of the pods' primary addresses: IPv4 or IPv6. Default: the first of service.ipFamilies, or IPv4.
# For dual stack, also set service.ipFamilyPolicy to PreferDualStack.
ipFamily: ''
# true leaves the user and group ids to OpenShift. auto does so if the cluster has OpenShift's API, which
# `helm template` can't see.
openshift: auto
# For the pods with Holdfast's image. Only the init Job calls the Kubernetes API. By default it has its own account.
serviceAccount:
  create: false
  name: ''
  annotations: {}

image:
  # There is no public image: build the Dockerfile and push it to your registry.
  repository: registry.example/holdfast
  # Default: the chart's appVersion.
  tag: ''
  digest: ''
  pullPolicy: IfNotPresent
imagePullSecrets: []

keys:
  # A secret with the entries keys.yaml (API keys) and cluster-key (shared by the processes).
  existingSecret: holdfast
  # The contents of these two files. If they are set, the chart creates the secret instead.
  file: ''
  clusterKey: ''

# TLS for clients, probes and peers.
tls:
  # Required: true, which is recommended, or false, which sends API keys in clear.
  enabled: null
  # A secret of type kubernetes.io/tls, from cert-manager or `kubectl create secret tls`. A renewal needs no restart.
  existingSecret: holdfast-tls

# The bundled etcd: one cluster of three members for each shard.
etcd:
  enabled: true
  # One is enough for most loads. Before you lower this, follow "Operate" in docs/operating/kubernetes.md.
  shards: 2
  # Mutual TLS between the members, and for Holdfast.
  tls:
    # Required: true, which is recommended, or false. With false, only a network policy protects etcd, and some
    # network plugins ignore policies. To change it later, take a backup, and set it in step 1 of a restore.
    enabled: null
    # Has ca.crt, tls.crt and tls.key. The certificate is for servers and clients, and names every member.
    existingSecret: holdfast-etcd-tls
  image:
    repository: gcr.io/etcd-development/etcd
    tag: v3.6.18
    digest: ''
  # With `existing`, a member with an empty volume joins the others. A new shard needs `new`.
  initialClusterState: new
  extraArgs: []
  quotaBytes: 8589934592
  storage:
    # At least twice the quota, because defragmentation makes a copy.
    size: 20Gi
    # Choose a class with fast fsync. Default: the cluster's default class.
    className: ''
  resources:
    requests: { cpu: '1', memory: 1Gi }
    limits: { memory: 8Gi }
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ''

# Your own etcd clusters, with etcd.enabled=false.
externalEtcd:
  # As in a shards file: name, endpoints, weight, quotaBytes, tls and auth. File names in tls and auth are
  # entries of existingSecret.
  shards: []
  existingSecret: ''

# Redis for cached reads. Set either the URL, or a secret if the URL has a password.
redis:
  url: ''
  existingSecret: ''
  # The secret's entry that has the URL.
  secretKey: url

audit:
  # changes or all.
  renewals: changes
  # An audit log in each pod, for the console's lock history. It is lost with the pod.
  log:
    enabled: false
    sizeMib: 1024
  kafka:
    brokers: []
    compression: lz4
    # ca, login, cert and key name entries of this secret.
    existingSecret: ''
    ca: ''
    login: ''
    cert: ''
    key: ''
  # Copies the trail from Kafka to PostgreSQL and S3.
  sink:
    enabled: false
    replicas: 1
    # Its entries become environment variables: HOLDFAST_POSTGRES, and AWS credentials if needed.
    existingSecret: holdfast-sink
    s3: ''
    s3Endpoint: ''
    # For S3 access through a workload identity.
    serviceAccountName: ''
    resources:
      requests: { cpu: 250m, memory: 256Mi }
      limits: { memory: 1Gi }

# A CronJob that runs `holdfast shards backup`, into a timestamped folder of a volume. Backups contain lock tokens.
# Many storage classes bind the volume only for the first job, and `helm --wait` waits for that.
backup:
  enabled: false
  schedule: '17 3 * * *'
  timeZone: Etc/UTC
  # Older backups are deleted.
  keep: 7
  deadlineSeconds: 3600
  # Default: a claim that the chart creates, and that `helm uninstall` keeps. Deleting the namespace removes it.
  existingClaim: ''
  storage:
    size: 20Gi
    className: ''
  resources:
    requests: { cpu: 100m, memory: 256Mi }
    limits: { memory: 2Gi }

# Stops the bundled etcd until it is sent a backup. Follow "Restore" in docs/operating/kubernetes.md.
restore:
  enabled: false

# Used only without autoscaling. Fewer owners than this, or than minReplicas, are reported as a problem. The pods
# get that number at their start, so changing it replaces them one by one.
replicas: 3
autoscaling:
  enabled: true
  minReplicas: 3
  maxReplicas: 12
  # Needs metrics-server.
  cpuPercent: 80
  # Also scale to this many ops/s per process. 0 turns it off. Needs prometheus-adapter, with the values in
  # deploy/kubernetes/prometheus-adapter.yaml.
  opsPerSecond: 0

# Processes that hold the clients' connections, and forward to the owners above. They scale without moving slots.
# They also get the owners' extraEnv, extra volumes, pod labels and annotations, and priority class.
gateways:
  enabled: false
  # Points the Service at the gateways instead of the owners.
  serveClients: true
  # Used only without autoscaling.
  replicas: 2
  autoscaling:
    enabled: true
    minReplicas: 2
    maxReplicas: 50
    # A gateway has one busy thread, so this is also the load of that thread.
    cpuPercent: 60
  resources:
    requests: { cpu: '1', memory: 256Mi }
    limits: { memory: 1Gi }

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

service:
  type: ClusterIP
  annotations: {}
  labels: {}
  loadBalancerClass: ''
  loadBalancerSourceRanges: []
  externalTrafficPolicy: ''
  # These two also apply to the Services of etcd.
  ipFamilies: []
  ipFamilyPolicy: ''
# How long a terminating pod keeps serving, until nodes and load balancers have stopped routing to it.
preStopSeconds: 5
# How long it may then take to hand its locks over, such as 90s or 10m. The grace period follows. Default: 300s.
# With millions of locks, don't shorten that time with `kubectl drain --grace-period`.
stopTimeout: ''
# How long a rollout waits after a new owner is ready, before it replaces the next one.
minReadySeconds: 10

# Admits this namespace, and namespaces with the label holdfast-clients=true.
networkPolicy:
  enabled: true
  # Further NetworkPolicy peers that may connect to Holdfast.
  extraFrom: []

monitoring:
  # PodMonitors of prometheus-operator for Holdfast, the bundled etcd and the audit sink. The network policy admits
  # Prometheus only if its namespace has the label holdfast-clients=true.
  monitors:
    enabled: false
    labels: {}
    # A secret whose entry "key" is an API key with the read right.
    existingSecret: holdfast-metrics
    # Required with TLS, because Prometheus connects to the pods' IP addresses.
    tlsConfig: {}
  # A PrometheusRule with the alerts and recording rules.
  alerts:
    enabled: false
    labels: {}
    # Names of alerts to leave out.
    disabled: []
  # A ConfigMap for the dashboard sidecar of Grafana.
  dashboards:
    enabled: false
    labels: { grafana_dashboard: '1' }
    # The uids of the data sources in Grafana: Prometheus, and the Infinity plugin that queries Holdfast.
    prometheusUid: prometheus
    holdfastUid: holdfast-service

workers: 1
# Each owner keeps a copy of another's locks, for a fast failover. off saves that memory.
standby: 'on'
# How long a pod may pause before the others take over its locks, such as 5s. Default: 1.4s.
failureTimeout: ''
# debug, info, warn, error or fatal. Default: info.
logLevel: ''
# Origins that may use the API from a browser, such as the console's public address.
allowOrigins: []

# The remaining values are for the owners' pods. gateways, etcd, audit.sink and backup accept each of them too,
# and serviceAccountName. All inherit the security contexts; all but etcd also nodeSelector and tolerations.

# Further environment variables, such as HOLDFAST_RATE_LIMIT. They replace the chart's own of the same name.
extraEnv: []
# Don't set a CPU limit: a throttled process can't renew its leases.
resources:
  requests: { cpu: '1', memory: 512Mi }
  limits: { memory: 2Gi }
extraVolumes: []
extraVolumeMounts: []
podLabels: {}
podAnnotations: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ''
# They replace the default spread over nodes and zones. labelSelector defaults to the pods' own labels.
topologySpreadConstraints: []
# Set a field to null to remove it.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  seccompProfile: { type: RuntimeDefault }
containerSecurityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
