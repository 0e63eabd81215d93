slots: 4096
shards:
  - name: s0
    engine: etcd
    endpoints:
      - https://etcd-s0-0.etcd-s0:2379
      - https://etcd-s0-1.etcd-s0:2379
      - https://etcd-s0-2.etcd-s0:2379
    tls: { ca: /etc/holdfast/etcd/ca.crt, cert: /etc/holdfast/etcd/tls.crt, key: /etc/holdfast/etcd/tls.key }
  - name: s1
    engine: etcd
    endpoints:
      - https://etcd-s1-0.etcd-s1:2379
      - https://etcd-s1-1.etcd-s1:2379
      - https://etcd-s1-2.etcd-s1:2379
    tls: { ca: /etc/holdfast/etcd/ca.crt, cert: /etc/holdfast/etcd/tls.crt, key: /etc/holdfast/etcd/tls.key }
