# Recording rules for the alerts and dashboards. Names follow level:metric:operations.
groups:
  - name: holdfast-recording
    rules:
      - record: job:holdfast_slots:max
        expr: max by (job) (holdfast_slots)
      - record: job:holdfast_ops:rate5m
        expr: sum by (job) (rate(holdfast_ops_total[5m]))
      # Counts only faults of the service. A held lock, an invalid request or an exceeded quota is not a fault, and
      # neither is draining, because clients retry on another process.
      - record: job:holdfast_faults:rate5m
        expr: >-
          sum by (job) (rate(holdfast_ops_total{code=~"internal|shard_unavailable|overloaded|moving|outcome_unknown"}[5m]))
      - record: job:holdfast_faults:ratio_rate5m
        expr: job:holdfast_faults:rate5m / job:holdfast_ops:rate5m
      # Excludes operations that can wait for a lock.
      - record: job:holdfast_op_duration_seconds:p50_5m
        expr: >-
          histogram_quantile(0.5, sum by (job, le) (rate(holdfast_op_duration_seconds_bucket{op=~"renew|release|get|verify"}[5m])))
      - record: job:holdfast_op_duration_seconds:p95_5m
        expr: >-
          histogram_quantile(0.95, sum by (job, le) (rate(holdfast_op_duration_seconds_bucket{op=~"renew|release|get|verify"}[5m])))
      - record: job:holdfast_op_duration_seconds:p99_5m
        expr: >-
          histogram_quantile(0.99, sum by (job, le) (rate(holdfast_op_duration_seconds_bucket{op=~"renew|release|get|verify"}[5m])))
      - record: job_shard:holdfast_commit_duration_seconds:p99_5m
        expr: >-
          histogram_quantile(0.99, sum by (job, shard, le) (rate(holdfast_commit_duration_seconds_bucket[5m])))
      # Acquires that found their lock held: rejected at once, timed out, or granted after a wait.
      - record: job:holdfast_contended:rate5m
        expr: >-
          sum by (job) (rate(holdfast_ops_total{op="acquire",code=~"lock_held|wait_timeout"}[5m]))
          + sum by (job) (rate(holdfast_wait_seconds_count[5m]))
      - record: job:holdfast_contended:ratio_rate5m
        expr: job:holdfast_contended:rate5m / sum by (job) (rate(holdfast_ops_total{op="acquire"}[5m]))
      # Each sink reports the lag of its own partitions.
      - record: job:holdfast_sink_lag:sum
        expr: sum by (job) (holdfast_sink_lag)
