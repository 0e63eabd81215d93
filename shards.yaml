# Two etcd shards: `holdfast serve --shards shards.yaml`.
# `npm run up` starts two local shards and generates a file like this.
# Paths are relative to this file; `~` and `${VAR}` are not expanded in paths or addresses.
slots: 4096 # fixed for the life of a cluster
shards:
  - name: s0
    engine: etcd # etcd | embedded
    endpoints: ['http://127.0.0.1:2379']
    weight: 1 # share of the slots, relative to the other shards
    # tls: { ca: ca.pem, cert: client.pem, key: client-key.pem }
    # auth: { username: holdfast, passwordFile: etcd-password }
    # quotaBytes: 8589934592 # etcd's --quota-backend-bytes, for versions that do not report it
  - name: s1
    engine: etcd
    endpoints: ['http://127.0.0.1:12379']
    weight: 1
