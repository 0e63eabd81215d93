# What Holdfast promises on a machine of two cores that runs everything: etcd (with fsync), Holdfast with every
# feature on, and the load itself. `npm run slo` measures each profile and fails when one of its targets is missed;
# docs/reference/slo.md explains this file.
#
# Of the targets, those marked [asked] are what the service was asked to reach. The others were chosen with them:
# P99 is the prototype's with a third on top, as the tail belongs to etcd and the scheduler more than to Holdfast.

# Of one run; a profile's figures are the medians of `runs` runs. Before the measured time the same load runs to
# warm everything up, longer where the rate is low: V8 compiles what has run often enough.
seconds: 20
warmupSeconds: 3
runs: 5

# Profiles with `workers: 2` run two lanes in place of the one that Holdfast starts with on two cores: about half as
# fast again at the most, and slower at the rate of `steady`. An operator chooses by what is to come (docs/reference/performance.md).

# For every profile that does not say otherwise.
targets:
  # Answered as expected within the measured time, of what was due in it. [asked]
  achieved: 0.99
  # Failed, lost or unanswered ops, of all ops of all runs. A service in health has none.
  errorRate: 0

# What `--quick` makes of every profile: the machinery is tried, nothing is measured.
quick:
  rate: 4000
  seconds: 1
  warmupSeconds: 0.5
  sockets: 8
  names: 4096
  clients: 256

profiles:
  steady:
    about: durable lock ops at the rate of the published design, which took 300 servers for 10 million
    workload: acquire-release
    rate: 66667
    sockets: 8
    opsPerFrame: 64
    ceiling: true
    targets:
      p50Ms: 2.5 # [asked]
      p95Ms: 6 # [asked]
      p99Ms: 20
      overCeilingP50Ms: 1 # [asked]

  peak:
    about: durable lock ops at nine times the rate of steady
    workload: acquire-release
    rate: 600000
    sockets: 8
    workers: 2
    opsPerFrame: 64
    ceiling: true
    targets:
      p50Ms: 6
      p95Ms: 16 # [asked]
      p99Ms: 35

  summit:
    about: durable lock ops, a million a second
    workload: acquire-release
    rate: 1000000
    sockets: 8
    workers: 2
    opsPerFrame: 64
    ceiling: true
    targets:
      p50Ms: 8
      p95Ms: 25 # [asked]
      p99Ms: 50

  mixed:
    about: four strong reads for each durable lock op
    workload: mixed-80-20
    rate: 600000
    sockets: 8
    workers: 2
    opsPerFrame: 64
    targets:
      p50Ms: 6
      # That of `peak`, which writes five times as much.
      p95Ms: 16
      p99Ms: 35

  renew:
    about: renewals of held locks
    workload: renew
    rate: 1000000
    sockets: 8
    workers: 2
    opsPerFrame: 64
    targets:
      p50Ms: 5
      p95Ms: 12 # [asked]
      p99Ms: 27

  reads:
    about: strong reads of held locks
    workload: get
    rate: 1000000
    sockets: 8
    workers: 2
    opsPerFrame: 64
    targets:
      p50Ms: 5
      p95Ms: 12 # [asked]
      p99Ms: 27

  contended:
    about: clients that wait in the queues of a few locks, where each release becomes the next grant
    workload: waiters
    rate: 3000
    warmupSeconds: 6
    targets:
      # From a release to the next grant: one commit, as a lock op at a low rate.
      handOffP50Ms: 4
      handOffP95Ms: 10
      # Of what does not wait for other clients: releases, and acquires of a free lock.
      p95Ms: 10

  hot:
    about: tries on names of very different popularity; refusals belong to it
    workload: hot-names
    rate: 20000
    warmupSeconds: 6
    targets:
      p50Ms: 4
      p95Ms: 10
      p99Ms: 30

  small:
    about: lock ops in frames of one op
    workload: acquire-release
    rate: 66667
    sockets: 8
    opsPerFrame: 1
    targets:
      p50Ms: 6
      p95Ms: 12 # [asked]
      p99Ms: 25

  sockets:
    about: ten thousand programs with a socket and one lock op a second each
    workload: small-clients
    rate: 10000
    warmupSeconds: 6
    targets:
      p50Ms: 5
      p95Ms: 12
      p99Ms: 30

  cached:
    about: reads that may be answered from memory, as JSON
    workload: cached
    rate: 20000
    warmupSeconds: 6
    spin: true
    targets:
      p50Ms: 0.5 # [asked]
      p95Ms: 2
      p99Ms: 10

  cached-cluster:
    about: three processes with a Redis, where most reads may be a moment old
    workload: cached-hot
    # The driver uses one core of the two. A lock op here is a commit of its own, because each process has few at a time,
    # and 3,000 ops/s cost more than the other core has. A third of the locks keeps the reads of each lock as frequent.
    rate: 1000
    names: 333
    warmupSeconds: 20 # at this rate it takes so long until the code is compiled
    servers: 3
    redis: true
    spin: true
    targets:
      cachedP50Ms: 1 # [asked]
      strongOverCached: 3 # [asked]
      cacheHits: 0.8 # [asked]
