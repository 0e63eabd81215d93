# Members store each other's URLs, so a rolling change of the scheme would cost the quorum. A selector can't be changed,
# so with this label Kubernetes rejects the change instead.
- { op: add, path: /spec/selector/matchLabels/holdfast-etcd-scheme, value: https }
- { op: add, path: /spec/template/metadata/labels/holdfast-etcd-scheme, value: https }

# The URLs of ../etcd/etcd.yaml, by their positions.
- op: replace
  path: /spec/template/spec/containers/0/command/3
  value: --listen-client-urls=https://0.0.0.0:2379
- op: replace
  path: /spec/template/spec/containers/0/command/4
  value: --advertise-client-urls=https://$(NAME).$(SHARD):2379
- op: replace
  path: /spec/template/spec/containers/0/command/5
  value: --listen-peer-urls=https://0.0.0.0:2380
- op: replace
  path: /spec/template/spec/containers/0/command/6
  value: --initial-advertise-peer-urls=https://$(NAME).$(SHARD):2380
- op: replace
  path: /spec/template/spec/containers/0/command/7
  value: --initial-cluster=$(SHARD)-0=https://$(SHARD)-0.$(SHARD):2380,$(SHARD)-1=https://$(SHARD)-1.$(SHARD):2380,$(SHARD)-2=https://$(SHARD)-2.$(SHARD):2380
- op: replace
  path: /spec/template/spec/containers/0/env/2/value
  value: https://$(SHARD)-0.$(SHARD):2379,https://$(SHARD)-1.$(SHARD):2379,https://$(SHARD)-2.$(SHARD):2379

# Clients and peers must present a certificate. Members, etcdctl and Holdfast all use the same one.
- op: add
  path: /spec/template/spec/volumes
  value: [{ name: etcd, secret: { secretName: holdfast-etcd-tls } }]
- op: add
  path: /spec/template/spec/containers/0/volumeMounts/-
  value: { name: etcd, mountPath: /etc/holdfast/etcd, readOnly: true }
- { op: add, path: /spec/template/spec/containers/0/command/-, value: --client-cert-auth }
- { op: add, path: /spec/template/spec/containers/0/command/-, value: --peer-client-cert-auth }
- op: add
  path: /spec/template/spec/containers/0/env/-
  value: { name: ETCD_TRUSTED_CA_FILE, value: /etc/holdfast/etcd/ca.crt }
- op: add
  path: /spec/template/spec/containers/0/env/-
  value: { name: ETCD_PEER_TRUSTED_CA_FILE, value: /etc/holdfast/etcd/ca.crt }
- op: add
  path: /spec/template/spec/containers/0/env/-
  value: { name: ETCDCTL_CACERT, value: /etc/holdfast/etcd/ca.crt }
- op: add
  path: /spec/template/spec/containers/0/env/-
  value: { name: ETCD_CERT_FILE, value: /etc/holdfast/etcd/tls.crt }
- op: add
  path: /spec/template/spec/containers/0/env/-
  value: { name: ETCD_PEER_CERT_FILE, value: /etc/holdfast/etcd/tls.crt }
- op: add
  path: /spec/template/spec/containers/0/env/-
  value: { name: ETCDCTL_CERT, value: /etc/holdfast/etcd/tls.crt }
- op: add
  path: /spec/template/spec/containers/0/env/-
  value: { name: ETCD_KEY_FILE, value: /etc/holdfast/etcd/tls.key }
- op: add
  path: /spec/template/spec/containers/0/env/-
  value: { name: ETCD_PEER_KEY_FILE, value: /etc/holdfast/etcd/tls.key }
- op: add
  path: /spec/template/spec/containers/0/env/-
  value: { name: ETCDCTL_KEY, value: /etc/holdfast/etcd/tls.key }

# The kubelet has no certificate, so it probes a port that serves only health and metrics.
- op: add
  path: /spec/template/spec/containers/0/command/-
  value: --listen-metrics-urls=http://0.0.0.0:2381
- op: add
  path: /spec/template/spec/containers/0/ports/-
  value: { name: metrics, containerPort: 2381 }
- { op: replace, path: /spec/template/spec/containers/0/startupProbe/httpGet/port, value: metrics }
- { op: replace, path: /spec/template/spec/containers/0/livenessProbe/httpGet/port, value: metrics }
- { op: replace, path: /spec/template/spec/containers/0/readinessProbe/httpGet/port, value: metrics }
