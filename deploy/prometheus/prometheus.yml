# Scrapes one local Holdfast process and the two shards of shards.yaml. Add further processes and etcd members as
# targets of the same jobs, and remove the jobs that you don't need.
global:
  scrape_interval: 10s
  evaluation_interval: 10s
rule_files:
  - recording.yml
  - alerts.yml
alerting:
  alertmanagers:
    - static_configs:
        - targets: ['127.0.0.1:9093']
scrape_configs:
  - job_name: holdfast
    # With API keys, name a file that contains a key with the `read` right:
    # authorization: { credentials_file: /etc/prometheus/holdfast-key }
    # With TLS and a private CA, such as ca.crt of holdfast cluster:
    # scheme: https
    # tls_config: { ca_file: /etc/prometheus/ca.pem }
    static_configs:
      - targets: ['127.0.0.1:7420']
  # Alertmanager groups the alerts of one shard by the label `shard`.
  # The members of holdfast cluster have their metrics on port 2381.
  - job_name: etcd
    static_configs:
      - targets: ['127.0.0.1:2379']
        labels: { shard: s0 }
      - targets: ['127.0.0.1:12379']
        labels: { shard: s1 }
  # Disk and memory of the machines: node_exporter.
  - job_name: node
    static_configs:
      - targets: ['127.0.0.1:9100']
  # The Redis for cached reads: redis_exporter.
  - job_name: redis
    static_configs:
      - targets: ['127.0.0.1:9121']
  # The audit sink, started with `holdfast audit sink --metrics 127.0.0.1:9420`.
  - job_name: sink
    static_configs:
      - targets: ['127.0.0.1:9420']
