# One place that spans three regions, and one in a single region. See docs/operating/regions.md.
places:
  - { name: global, regions: [us-east, us-west, eu-west] }
  - { name: eu-west, regions: [eu-west] }
shards:
  - name: g0
    place: global
    engine: etcd
    endpoints:
      us-east: ['http://10.1.0.1:2379']
      us-west: ['http://10.2.0.1:2379']
      eu-west: ['http://10.3.0.1:2379']
  - name: e0
    place: eu-west
    engine: etcd
    endpoints:
      eu-west: ['http://10.3.0.2:2379']
