{{- /* Rejects combinations of values that values.schema.json could only reject with an unclear message. */ -}}
{{- with .Values -}}
{{- if eq .etcd.enabled (not (empty .externalEtcd.shards)) -}}
  {{- fail "use either the bundled etcd or your own: list externalEtcd.shards and set etcd.enabled=false, or do neither" -}}
{{- end -}}
{{- if and .etcd.enabled (not (kindIs "bool" (.etcd.tls).enabled)) -}}
  {{- fail "set etcd.tls.enabled, because access to etcd controls every lock. true is recommended: it turns on mutual TLS, with a certificate that you create as docs/operating/kubernetes.md shows. An existing installation without TLS must set false, because changing it takes a restore" -}}
{{- end -}}
{{- if not (kindIs "bool" (.tls).enabled) -}}
  {{- fail "set tls.enabled, because clients send their API keys with every request. true is recommended, with a certificate as docs/operating/kubernetes.md shows. false sends the keys in clear, as an existing installation without TLS does" -}}
{{- end -}}
{{- $names := list -}}
{{- range .externalEtcd.shards -}}
  {{- if has .name $names }}{{ fail (printf "externalEtcd.shards lists %s twice" .name) }}{{ end -}}
  {{- $names = append $names .name -}}
  {{- if and (or .tls .auth) (not $.Values.externalEtcd.existingSecret) -}}
    {{- fail (printf "externalEtcd.existingSecret is required: it holds the files that shard %s names" .name) -}}
  {{- end -}}
{{- end -}}
{{- if ne (empty .keys.file) (empty .keys.clusterKey) -}}
  {{- fail "keys.file and keys.clusterKey must be set together" -}}
{{- end -}}
{{- if not (or .keys.file .keys.existingSecret) -}}
  {{- fail "API keys are required: set keys.existingSecret, or keys.file and keys.clusterKey" -}}
{{- end -}}
{{- if and .keys.clusterKey (lt (len (trim .keys.clusterKey)) 16) -}}
  {{- fail "keys.clusterKey must have at least 16 bytes" -}}
{{- end -}}
{{- if and .redis.url .redis.existingSecret -}}
  {{- fail "set either redis.url or redis.existingSecret" -}}
{{- end -}}
{{- with .audit.kafka -}}
  {{- if and (or .ca .login .cert .key) (not (and .existingSecret .brokers)) -}}
    {{- fail "audit.kafka.ca, login, cert and key need audit.kafka.brokers and audit.kafka.existingSecret" -}}
  {{- end -}}
  {{- if ne (empty .cert) (empty .key) }}{{ fail "audit.kafka.cert and audit.kafka.key must be set together" }}{{ end -}}
{{- end -}}
{{- if and .audit.sink.enabled (not .audit.kafka.brokers) -}}
  {{- fail "audit.sink.enabled needs audit.kafka.brokers" -}}
{{- end -}}
{{- if gt (int .autoscaling.minReplicas) (int .autoscaling.maxReplicas) -}}
  {{- fail "autoscaling.minReplicas must not exceed autoscaling.maxReplicas" -}}
{{- end -}}
{{- with (.gateways).autoscaling -}}
  {{- if gt (int .minReplicas) (int .maxReplicas) -}}
    {{- fail "gateways.autoscaling.minReplicas must not exceed gateways.autoscaling.maxReplicas" -}}
  {{- end -}}
{{- end -}}
{{- if and .service.loadBalancerClass (ne .service.type "LoadBalancer") -}}
  {{- fail "service.loadBalancerClass needs service.type=LoadBalancer" -}}
{{- end -}}
{{- if and .tls.enabled .monitoring.monitors.enabled (not .monitoring.monitors.tlsConfig) -}}
  {{- fail "with TLS, monitoring.monitors.tlsConfig is required: give the certificate's serverName, and its CA if that is private" -}}
{{- end -}}
{{- end -}}
