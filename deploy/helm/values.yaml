# docs/operating/kubernetes.md has examples. Whatever has no value here comes from deploy/kubernetes.

# The prefix of all resource names. Default: the release's name, with "-holdfast" unless it contains that.
fullnameOverride: ''

image:
  # There is no public image: build the Dockerfile and push it to your registry.
  repository: registry.example/holdfast
  # Default: the chart's appVersion.
  tag: ''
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
  enabled: false
  # A secret of type kubernetes.io/tls.
  existingSecret: holdfast-tls

# The bundled etcd: one cluster of three members for each shard.
etcd:
  enabled: true
  shards: 2
  image:
    repository: gcr.io/etcd-development/etcd
    tag: v3.6.16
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

# Used only without autoscaling.
replicas: 3
autoscaling:
  enabled: true
  minReplicas: 3
  maxReplicas: 12
  cpuPercent: 80
  # Also scale to this many ops/s per process. Needs prometheus-adapter; 0 turns it off.
  opsPerSecond: 0

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

service:
  type: ClusterIP
  annotations: {}
  loadBalancerClass: ''
# How long a terminating pod keeps serving, until nodes and load balancers have stopped routing to it.
preStopSeconds: 5

# Admits this namespace, and namespaces with the label holdfast-clients=true.
networkPolicy:
  enabled: true
  # Further NetworkPolicy peers that may connect to Holdfast.
  extraFrom: []

monitoring:
  # PodMonitors of prometheus-operator for Holdfast, the bundled etcd and the audit sink.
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
# Origins that may use the API from a browser, such as the console's public address.
allowOrigins: []
# Further environment variables, such as HOLDFAST_RATE_LIMIT. They replace the chart's own of the same name.
extraEnv: []
# Don't set a CPU limit: a throttled process can't renew its leases.
resources:
  requests: { cpu: '1', memory: 512Mi }
  limits: { memory: 2Gi }
podAnnotations: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ''
