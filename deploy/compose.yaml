# Runs Holdfast and all its dependencies on one machine, for evaluation and development:
#
#   docker compose -f deploy/compose.yaml up --build --wait      http://127.0.0.1:7420
#   docker compose -f deploy/compose.yaml up s0 s1               only the shards of shards.yaml
#
# compose.observe.yaml adds dashboards and alerts.
#
# All containers share the network of `machine` and reach each other on 127.0.0.1. So shards.yaml and
# deploy/haproxy work unchanged, and Holdfast needs no API keys. Each shard has one etcd member, because three
# would only write to the same disk three times. For production, see docs/operating/deploy.md.

x-service: &service
  network_mode: service:machine
  restart: unless-stopped

x-etcd: &etcd
  <<: *service
  image: gcr.io/etcd-development/etcd:v3.6.18

# Only p0 builds the image, because concurrent builds of the same tag fail.
x-holdfast: &holdfast
  <<: *service
  image: holdfast
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  security_opt: ['no-new-privileges:true']
  # 10 s more than --stop-timeout.
  stop_grace_period: 310s

x-settings: &settings
  HOLDFAST_HOST: 127.0.0.1
  HOLDFAST_SHARDS: /etc/holdfast/shards.yaml
  HOLDFAST_REDIS: redis://127.0.0.1:6379
  HOLDFAST_KAFKA: 127.0.0.1:9092

x-process: &process
  <<: *holdfast
  healthcheck: &healthcheck
    test: [CMD, node, /holdfast/deploy/container/health.js, /readyz]
    # Each check starts Node, which is slow on a small machine while all services start.
    interval: 10s
    timeout: 10s
    start_period: 180s

services:
  machine:
    image: registry.k8s.io/pause:3.10
    restart: unless-stopped
    ports:
      - 127.0.0.1:7420:7420
      - 127.0.0.1:2379:2379
      - 127.0.0.1:12379:12379

  s0:
    <<: *etcd
    command:
      - etcd
      - --data-dir=/etcd-data
      - --listen-client-urls=http://0.0.0.0:2379
      - --advertise-client-urls=http://127.0.0.1:2379
      # An 8 GiB quota, and short compaction steps, because commits wait for each step.
      - --quota-backend-bytes=8589934592
      - --compaction-batch-limit=500
      - --compaction-sleep-interval=5ms
      - --log-level=warn
    volumes: ['s0:/etcd-data']
  s1:
    <<: *etcd
    command:
      - etcd
      - --data-dir=/etcd-data
      - --listen-client-urls=http://0.0.0.0:12379
      - --advertise-client-urls=http://127.0.0.1:12379
      - --listen-peer-urls=http://127.0.0.1:12380
      - --initial-advertise-peer-urls=http://127.0.0.1:12380
      - --initial-cluster=default=http://127.0.0.1:12380
      - --quota-backend-bytes=8589934592
      - --compaction-batch-limit=500
      - --compaction-sleep-interval=5ms
      - --log-level=warn
    volumes: ['s1:/etcd-data']

  # Three processes behind HAProxy. To see a failover, run `docker compose -f deploy/compose.yaml kill p1`.
  p0:
    <<: *process
    build: ..
    pull_policy: build
    environment: { <<: *settings, HOLDFAST_PORT: 7421 }
    volumes: ['p0:/data', '../shards.yaml:/etc/holdfast/shards.yaml:ro']
  p1:
    <<: *process
    depends_on: [p0]
    environment: { <<: *settings, HOLDFAST_PORT: 7422 }
    volumes: ['p1:/data', '../shards.yaml:/etc/holdfast/shards.yaml:ro']
  p2:
    <<: *process
    depends_on: [p0]
    environment: { <<: *settings, HOLDFAST_PORT: 7423 }
    volumes: ['p2:/data', '../shards.yaml:/etc/holdfast/shards.yaml:ro']
  haproxy:
    <<: *service
    image: haproxy:3.4
    # Docker forwards connections to the container's address, not to 127.0.0.1.
    command:
      - sh
      - -c
      - sed 's/bind 127.0.0.1:/bind :/' /haproxy.cfg > haproxy.cfg && exec haproxy -W -db -f haproxy.cfg
    working_dir: /run/haproxy
    # Give the folder to the image's user. By default it would belong to root, with mode 755.
    user: '99:99'
    tmpfs: ['/run/haproxy:uid=99,gid=99']
    volumes: ['./haproxy/haproxy.cfg:/haproxy.cfg:ro']
    depends_on:
      p0: { condition: service_healthy }
      p1: { condition: service_healthy }
      p2: { condition: service_healthy }

  # Holds only cached reads, for at most a second.
  redis:
    <<: *service
    image: redis:8
    command:
      [redis-server, --bind, 127.0.0.1, --save, '', --maxmemory, 256mb, --maxmemory-policy, allkeys-lru]

  # The audit trail. The sink copies it from Kafka to PostgreSQL, and moves it to S3 after a week.
  kafka:
    <<: *service
    image: apache/kafka:4.4.0
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_LISTENERS: PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:19093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://127.0.0.1:9092
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@127.0.0.1:19093
      KAFKA_LOG_DIRS: /var/lib/kafka/data
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: 1
      KAFKA_TRANSACTION_STATE_LOG_MIN_ISR: 1
    volumes: ['kafka:/var/lib/kafka/data']
  postgres:
    <<: *service
    # A later major version would not open an existing volume, which holds the audit trail.
    image: postgres:15
    command: [postgres, -c, listen_addresses=127.0.0.1]
    environment: { POSTGRES_USER: holdfast, POSTGRES_PASSWORD: holdfast, POSTGRES_DB: audit }
    volumes: ['postgres:/var/lib/postgresql/data']
  s3:
    <<: *service
    image: ghcr.io/versity/versitygw:v1.12.0
    command: [--port, '127.0.0.1:7070', posix, /buckets]
    environment: { ROOT_ACCESS_KEY: holdfast, ROOT_SECRET_KEY: holdfast }
    # Each folder is served as a bucket.
    volumes: ['s3:/buckets/audit']
  sink:
    <<: *holdfast
    depends_on: [p0]
    command: [audit, sink]
    environment:
      HOLDFAST_KAFKA: 127.0.0.1:9092
      HOLDFAST_POSTGRES: postgres://holdfast:holdfast@127.0.0.1:5432/audit
      HOLDFAST_METRICS: 127.0.0.1:9420
      HOLDFAST_S3: s3://audit
      HOLDFAST_S3_ENDPOINT: http://127.0.0.1:7070
      AWS_ACCESS_KEY_ID: holdfast
      AWS_SECRET_ACCESS_KEY: holdfast
      AWS_REGION: us-east-1
    healthcheck:
      <<: *healthcheck
      test: [CMD, node, /holdfast/deploy/container/health.js, /readyz, '9420']
      # With one broker, the first start creates the topics only after a minute.
      start_period: 300s

volumes:
  s0:
  s1:
  p0:
  p1:
  p2:
  kafka:
  postgres:
  s3:
