# Holdfast's service levels and stretch goals. `holdfast slo` checks them on a running cluster, and `npm run slo` on
# servers that it starts beside the load. `--stretch` checks the goals. docs/reference/load.md and README.md explain this file.

# A profile's figures count all ops of `runs` runs. These settings keep the service levels within ten minutes.
# Profiles with a low rate have a longer warm-up, because V8 compiles only code that has run often enough.
seconds: 10
warmupSeconds: 3
runs: 3

# The defaults for every profile.
targets:
  achieved: 0.99
  errorRate: 0.0001

# Overrides for `--stretch`. Profiles with `stretch: true` always get its seconds and targets.
stretch:
  seconds: 20
  runs: 5
  targets:
    errorRate: 0

# On two cores Holdfast starts one worker by default. Some profiles with high rates ask for two, which
# trades latency at low rates for throughput.
profiles:
  steady:
    about: durable lock ops at the everyday rate
    workload: client-example
    rate: 66667
    sockets: 8
    opsPerFrame: 64
    ceiling: true
    targets:
      p50Ms: 7
      p95Ms: 25
    stretchTargets:
      p50Ms: 2.5
      p95Ms: 6
      p99Ms: 20
      overCeilingP50Ms: 1

  busy:
    about: durable lock ops at three times the rate of steady
    workload: client-example
    rate: 200000
    sockets: 8
    opsPerFrame: 64
    targets:
      p50Ms: 10
      p95Ms: 50

  peak:
    about: durable lock ops at nine times the rate of steady
    workload: acquire-release
    rate: 600000
    sockets: 8
    opsPerFrame: 64
    ceiling: true
    targets:
      p95Ms: 50
    stretchTargets:
      p50Ms: 6
      p95Ms: 16
      p99Ms: 35

  mixed:
    about: four strong reads for each durable lock op
    workload: mixed-80-20
    rate: 600000
    sockets: 8
    workers: 2
    opsPerFrame: 64
    targets:
      p95Ms: 50
    stretchTargets:
      p50Ms: 6
      p95Ms: 16
      p99Ms: 35

  cached-cluster:
    about: three processes with a Redis, where most reads may be slightly stale
    workload: cached-hot
    # The spinning driver takes one of two cores. At this load every lock op is a separate commit, so the workload's
    # 3,000 ops/s would need more than the other core. A third of the names keeps each lock's read rate the same.
    rate: 1000
    names: 333
    warmupSeconds: 20
    servers: 3
    redis: true
    spin: true
    targets:
      cachedP50Ms: 1
      cacheHits: 0.8
    stretchTargets:
      strongOverCached: 3

  production:
    about: the load of steady with TLS, an API key, a rate limit, quotas and the audit trail
    workload: client-example
    rate: 66667
    sockets: 8
    opsPerFrame: 64
    secured: true
    audit: true
    targets:
      p50Ms: 7
      p95Ms: 25
      # A log that keeps up is one or two seconds behind.
      auditLagMs: 3000

  cluster:
    about: the load of steady on three processes, which forward two thirds of the ops
    workload: client-example
    rate: 66667
    sockets: 9
    opsPerFrame: 64
    servers: 3
    # Three processes compile the same code, each with a third of the ops. This warm-up lets V8 finish;
    # `rollout` covers new processes.
    warmupSeconds: 25
    targets:
      p50Ms: 7
      p95Ms: 25

  cluster-direct:
    about: the load of cluster, with each op sent directly to its lock's owner
    # It doesn't fit into the ten minutes of the other service levels.
    stretch: true
    workload: client-example
    rate: 66667
    sockets: 9
    opsPerFrame: 64
    servers: 3
    routing: direct
    warmupSeconds: 25
    targets:
      p50Ms: 7
      p95Ms: 25

  kafka:
    about: the load of steady, with every event in a Kafka broker that has six partitions
    # A backlog shows only in a long run, which doesn't fit into the ten minutes of the other service levels.
    stretch: true
    workload: client-example
    rate: 66667
    sockets: 8
    opsPerFrame: 64
    kafka: true
    seconds: 60
    warmupSeconds: 10
    targets:
      p50Ms: 7
      p95Ms: 25
      auditLagMs: 5000

  summit:
    about: one million durable lock ops per second
    stretch: true
    workload: acquire-release
    rate: 1000000
    sockets: 8
    workers: 2
    opsPerFrame: 64
    ceiling: true
    targets:
      p50Ms: 8
      p95Ms: 25
      p99Ms: 50

  renew:
    about: renewals of held locks
    stretch: true
    workload: renew
    rate: 1000000
    sockets: 8
    workers: 2
    opsPerFrame: 64
    targets:
      p50Ms: 5
      p95Ms: 12
      p99Ms: 27

  reads:
    about: strong reads of held locks
    stretch: true
    workload: get
    rate: 1000000
    sockets: 8
    workers: 2
    opsPerFrame: 64
    targets:
      p50Ms: 5
      p95Ms: 12
      p99Ms: 27

  contended:
    about: clients that wait in the queues of a few locks, where each release becomes the next grant
    stretch: true
    workload: waiters
    rate: 3000
    warmupSeconds: 6
    targets:
      # A hand-off takes one commit, like a lock op at a low rate.
      handOffP50Ms: 4
      handOffP95Ms: 10
      # Covers the ops that do not wait for other clients: releases, and acquires of a free lock.
      p95Ms: 10

  hot:
    about: non-waiting acquires of names with skewed popularity; rejections are expected
    stretch: true
    workload: hot-names
    rate: 20000
    warmupSeconds: 6
    targets:
      p50Ms: 4
      p95Ms: 10
      p99Ms: 30

  small:
    about: lock ops in frames of one op
    stretch: true
    workload: acquire-release
    rate: 66667
    sockets: 8
    opsPerFrame: 1
    targets:
      p50Ms: 6
      p95Ms: 12
      p99Ms: 25

  sockets:
    about: ten thousand clients, each with its own socket and one lock op per second
    stretch: true
    workload: small-clients
    rate: 10000
    warmupSeconds: 6
    targets:
      p50Ms: 5
      p95Ms: 12
      p99Ms: 30

  cached:
    about: reads that may be served from memory, over JSON
    stretch: true
    workload: cached
    rate: 20000
    warmupSeconds: 6
    spin: true
    targets:
      p50Ms: 0.5
      p95Ms: 2
      p99Ms: 10

  rollout:
    about: three processes, two of which are restarted one after the other; an eviction fails the run
    stretch: true
    workload: client-example
    rate: 30000
    sockets: 9
    opsPerFrame: 64
    servers: 3
    rollout: true
    warmupSeconds: 25
    seconds: 45
    targets:
      p95Ms: 25
      p99Ms: 100
