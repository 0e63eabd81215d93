# `promtool test rules` runs this file: which alerts fire, when, and what they say.
rule_files:
  - ../../../../deploy/prometheus/recording.yml
  - ../../../../deploy/prometheus/alerts.yml
evaluation_interval: 10s
group_eval_order: [holdfast-recording, holdfast-critical, holdfast-warning]

tests:
  - name: a busy service in good health raises nothing
    interval: 10s
    input_series:
      - { series: 'up{job="holdfast", instance="p0"}', values: '1x60' }
      - { series: 'up{job="etcd", instance="m0", shard="s0"}', values: '1x60' }
      - { series: 'holdfast_shard_up{job="holdfast", instance="p0", shard="s0"}', values: '1x60' }
      # The third shard is new: it has no slots yet.
      - { series: 'holdfast_slots_owned{job="holdfast", instance="p0", shard="s0"}', values: '2000x60' }
      - { series: 'holdfast_slots_owned{job="holdfast", instance="p1", shard="s1"}', values: '2096x60' }
      - { series: 'holdfast_slots_owned{job="holdfast", instance="p1", shard="s2"}', values: '0x60' }
      - { series: 'holdfast_ops_total{job="holdfast", op="acquire", code="ok"}', values: '0+9000x60' }
      - { series: 'holdfast_ops_total{job="holdfast", op="acquire", code="lock_held"}', values: '0+900x60' }
      - { series: 'holdfast_ops_total{job="holdfast", op="acquire", code="moving"}', values: '0+90x60' }
      - { series: 'holdfast_wait_seconds_count{job="holdfast"}', values: '0+900x60' }
      - {
          series: 'holdfast_op_duration_seconds_bucket{job="holdfast", op="release", le="0.05"}',
          values: '0+96x60',
        }
      - {
          series: 'holdfast_op_duration_seconds_bucket{job="holdfast", op="release", le="+Inf"}',
          values: '0+100x60',
        }
      # Waits for a lock are no reason to call the service slow.
      - {
          series: 'holdfast_op_duration_seconds_bucket{job="holdfast", op="acquire", le="0.05"}',
          values: '0+1x60',
        }
      - {
          series: 'holdfast_op_duration_seconds_bucket{job="holdfast", op="acquire", le="+Inf"}',
          values: '0+1000x60',
        }
      - { series: 'node_filesystem_avail_bytes{job="node", mountpoint="/", fstype="ext4"}', values: '21x60' }
      - { series: 'node_filesystem_size_bytes{job="node", mountpoint="/", fstype="ext4"}', values: '100x60' }
      - { series: 'node_memory_MemAvailable_bytes{job="node"}', values: '16x60' }
      - { series: 'node_memory_MemTotal_bytes{job="node"}', values: '100x60' }
      # Two sinks share the partitions. One of them had to retry once.
      - { series: 'up{job="sink", instance="a0"}', values: '1x60' }
      - {
          series: 'holdfast_sink_lag{job="sink", instance="a0", partition="0"}',
          values: '9000-99x30 6030x30',
        }
      - {
          series: 'holdfast_sink_lag{job="sink", instance="a1", partition="1"}',
          values: '1000+99x30 3970x30',
        }
      - {
          series: 'holdfast_sink_last_error_timestamp_seconds{job="sink", instance="a0", what="PostgreSQL"}',
          values: '100x20 300x40',
        }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 10m, exp_samples: [] }
      - expr: job:holdfast_contended:ratio_rate5m
        eval_time: 10m
        exp_samples:
          - { labels: 'job:holdfast_contended:ratio_rate5m{job="holdfast"}', value: 0.18018018018018017 }

  - name: one fault in a quiet hour raises nothing
    interval: 10s
    input_series:
      - { series: 'holdfast_ops_total{job="holdfast", op="acquire", code="ok"}', values: '0x30 1x30' }
      - { series: 'holdfast_ops_total{job="holdfast", op="acquire", code="moving"}', values: '0x30 1x30' }
      - { series: 'holdfast_ops_total{job="holdfast", op="acquire", code="lock_held"}', values: '0x30 9x30' }
      - { series: 'holdfast_wait_seconds_count{job="holdfast"}', values: '0x60' }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 6m, exp_samples: [] }

  - name: a shard without etcd is reported within a minute, and clears
    interval: 10s
    input_series:
      - { series: 'up{job="etcd", instance="m0", shard="s0"}', values: '1x5 0x20 1x60' }
      - { series: 'holdfast_shard_up{job="holdfast", instance="p0", shard="s0"}', values: '1x5 0x20 1x60' }
      - { series: 'holdfast_shard_up{job="holdfast", instance="p0", shard="s1"}', values: '1x85' }
    promql_expr_test:
      - expr: group by (alertname, severity, shard, instance) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - {
              labels: '{alertname="HoldfastShardDown", severity="critical", shard="s0", instance="p0"}',
              value: 1,
            }
          - {
              labels: '{alertname="EtcdMemberDown", severity="critical", shard="s0", instance="m0"}',
              value: 1,
            }
      # The alert keeps firing while the recent errors are still in its window.
      - expr: group by (alertname) (ALERTS)
        eval_time: 5m
        exp_samples: [{ labels: '{alertname="HoldfastShardDown"}', value: 1 }]
      - { expr: ALERTS, eval_time: 11m, exp_samples: [] }

  - name: slots without an owner
    interval: 10s
    input_series:
      - { series: 'holdfast_slots{job="holdfast", instance="p0"}', values: '4096x60' }
      - { series: 'holdfast_slots_owned{job="holdfast", instance="p0", shard="s0"}', values: '0x60' }
      - { series: 'holdfast_slots_owned{job="holdfast", instance="p1", shard="s0"}', values: '0x60' }
      - { series: 'holdfast_slots_owned{job="holdfast", instance="p1", shard="s1"}', values: '2048x60' }
    alert_rule_test:
      - alertname: HoldfastShardWithoutOwner
        eval_time: 40s
        exp_alerts:
          - exp_labels: { job: holdfast, shard: s0, severity: critical }
            exp_annotations:
              summary: No process owns the slots of shard s0
              description: Requests for its locks wait until they time out, then fail with moving.
              runbook: docs/operating/alerts.md#holdfastshardwithoutowner
      - alertname: HoldfastSlotsWithoutOwner
        eval_time: 70s
        exp_alerts:
          - exp_labels: { job: holdfast, severity: critical }
            exp_annotations:
              summary: 2048 slots have no owner
              description: Requests for their locks wait until they time out, then fail with moving.
              runbook: docs/operating/alerts.md#holdfastslotswithoutowner

  - name: slots that a process reports as unowned
    interval: 10s
    input_series:
      - { series: 'holdfast_slots_unowned{job="holdfast", instance="p0"}', values: '0x6 7x30' }
      - { series: 'holdfast_slots_unowned{job="holdfast", instance="p1"}', values: '0x36' }
    alert_rule_test:
      - { alertname: HoldfastSlotsWithoutOwner, eval_time: 100s, exp_alerts: [] }
      - alertname: HoldfastSlotsWithoutOwner
        eval_time: 3m
        exp_alerts:
          - exp_labels: { job: holdfast, severity: critical }
            exp_annotations:
              summary: 7 slots have no owner
              description: Requests for their locks wait until they time out, then fail with moving.
              runbook: docs/operating/alerts.md#holdfastslotswithoutowner

  - name: a process that is too old
    interval: 10s
    input_series:
      - { series: 'holdfast_outdated_processes{job="holdfast", instance="p0"}', values: '0x6 1x30' }
    alert_rule_test:
      - { alertname: HoldfastOutdatedProcess, eval_time: 1m, exp_alerts: [] }
      - alertname: HoldfastOutdatedProcess
        eval_time: 3m
        exp_alerts:
          - exp_labels: { job: holdfast, severity: critical }
            exp_annotations:
              summary: A process runs that is older than the previous release
              description: It can't share a cluster with this version. Stop it. The logs of the other processes name it.
              runbook: docs/operating/alerts.md#holdfastoutdatedprocess

  - name: places
    interval: 10s
    input_series:
      - { series: 'holdfast_slots{job="holdfast", instance="p0"}', values: '4608x60' }
      - { series: 'holdfast_slots_owned{job="holdfast", instance="p0", shard="g0"}', values: '512x60' }
      - {
          series: 'holdfast_slots_owned{job="holdfast", instance="p0", shard="e0"}',
          values: '4096x12 4000x48',
        }
      - {
          series: 'holdfast_shard_leader_away{job="holdfast", instance="p0", shard="g0", region="eu"}',
          values: '0x12 1x20 0x28',
        }
    alert_rule_test:
      - { alertname: HoldfastSlotsWithoutOwner, eval_time: 2m, exp_alerts: [] }
      - { alertname: HoldfastLeaderAway, eval_time: 3m, exp_alerts: [] }
      - alertname: HoldfastLeaderAway
        eval_time: 5m
        exp_alerts:
          - exp_labels: { job: holdfast, shard: g0, region: eu, severity: warning }
            exp_annotations:
              summary: The etcd leader of shard g0 is in eu, away from the slot owners
              description: Each commit takes a second round trip between regions. Holdfast has failed to move the leader.
              runbook: docs/operating/alerts.md#holdfastleaderaway
      - { alertname: HoldfastLeaderAway, eval_time: 6m, exp_alerts: [] }
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples: [{ labels: '{alertname="HoldfastSlotsWithoutOwner"}', value: 1 }]

  - name: a background task that fails, and a commit that is too large
    interval: 1m
    input_series:
      - series: 'holdfast_background_task_failing{job="holdfast", instance="p0", shard="s0", task="compaction"}'
        values: '1x12 0x8'
      - series: 'holdfast_commits_too_large_total{job="holdfast", instance="p0", shard="s0"}'
        values: '0 0 1x18'
    alert_rule_test:
      - { alertname: HoldfastBackgroundTaskFailing, eval_time: 9m, exp_alerts: [] }
      - alertname: HoldfastBackgroundTaskFailing
        eval_time: 11m
        exp_alerts:
          - exp_labels: { job: holdfast, shard: s0, task: compaction, severity: warning }
            exp_annotations:
              summary: The task compaction keeps failing on shard s0
              description: Requests are not affected yet. The log has the cause.
              runbook: docs/operating/alerts.md#holdfastbackgroundtaskfailing
      - alertname: HoldfastCommitsTooLarge
        eval_time: 3m
        exp_alerts:
          - exp_labels: { job: holdfast, shard: s0, severity: warning }
            exp_annotations:
              summary: Shard s0 rejects commits for their size
              description: etcd and every proxy in front of it must accept requests of 1.5 MiB.
              runbook: docs/operating/alerts.md#holdfastcommitstoolarge
      - { alertname: HoldfastCommitsTooLarge, eval_time: 19m, exp_alerts: [] }

  - name: errors, slow operations and contention
    interval: 10s
    input_series:
      - { series: 'up{job="holdfast", instance="p0"}', values: '0x30' }
      - { series: 'holdfast_ops_total{job="holdfast", op="acquire", code="ok"}', values: '0+97x30' }
      - {
          series: 'holdfast_ops_total{job="holdfast", op="acquire", code="outcome_unknown"}',
          values: '0+2x30',
        }
      - { series: 'holdfast_ops_total{job="holdfast", op="acquire", code="overloaded"}', values: '0+1x30' }
      - { series: 'holdfast_ops_total{job="holdfast", op="acquire", code="lock_held"}', values: '0+100x30' }
      - { series: 'holdfast_wait_seconds_count{job="holdfast"}', values: '0+10x30' }
      - {
          series: 'holdfast_op_duration_seconds_bucket{job="holdfast", op="release", le="0.05"}',
          values: '0+94x30',
        }
      - {
          series: 'holdfast_op_duration_seconds_bucket{job="holdfast", op="release", le="0.1"}',
          values: '0+100x30',
        }
      - {
          series: 'holdfast_op_duration_seconds_bucket{job="holdfast", op="release", le="+Inf"}',
          values: '0+100x30',
        }
    promql_expr_test:
      - expr: group by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 50s
        exp_samples:
          - { labels: '{alertname="HoldfastDown", severity="critical"}', value: 1 }
          - { labels: '{alertname="HoldfastErrors", severity="critical"}', value: 1 }
          - { labels: '{alertname="HoldfastContention", severity="warning"}', value: 1 }
      - expr: group by (alertname, severity) (ALERTS{alertstate="firing", alertname="HoldfastSlow"})
        eval_time: 80s
        exp_samples:
          - { labels: '{alertname="HoldfastSlow", severity="critical"}', value: 1 }
    alert_rule_test:
      - alertname: HoldfastErrors
        eval_time: 50s
        exp_alerts:
          - exp_labels: { job: holdfast, severity: critical }
            exp_annotations:
              summary: 1.5% of the requests fail
              description: Clients get internal, shard_unavailable, overloaded, moving or outcome_unknown.
              runbook: docs/operating/alerts.md#holdfasterrors

  - name: warnings that can wait until morning
    interval: 10s
    input_series:
      - { series: 'holdfast_ops_total{job="holdfast", op="renew", code="outcome_unknown"}', values: '0+1x60' }
      - { series: 'holdfast_ops_total{job="holdfast", op="renew", code="overloaded"}', values: '0+1x60' }
      - { series: 'holdfast_ops_total{job="holdfast", op="renew", code="ok"}', values: '0+1000x60' }
      - {
          series: 'holdfast_commit_duration_seconds_bucket{job="holdfast", shard="s1", le="0.25"}',
          values: '0+98x60',
        }
      - {
          series: 'holdfast_commit_duration_seconds_bucket{job="holdfast", shard="s1", le="0.5"}',
          values: '0+100x60',
        }
      - {
          series: 'holdfast_commit_duration_seconds_bucket{job="holdfast", shard="s1", le="+Inf"}',
          values: '0+100x60',
        }
      - { series: 'holdfast_cache_up{job="holdfast", instance="p0"}', values: '0x60' }
      - { series: 'holdfast_cache_checks_total{job="holdfast", result="old"}', values: '0+1x60' }
      - { series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="etcd", instance="m0"}', values: '41x60' }
      - { series: 'etcd_server_quota_backend_bytes{job="etcd", instance="m0"}', values: '100x60' }
      - { series: 'node_filesystem_avail_bytes{job="node", mountpoint="/", fstype="ext4"}', values: '19x60' }
      - { series: 'node_filesystem_size_bytes{job="node", mountpoint="/", fstype="ext4"}', values: '100x60' }
      - { series: 'node_memory_MemAvailable_bytes{job="node"}', values: '14x60' }
      - { series: 'node_memory_MemTotal_bytes{job="node"}', values: '100x60' }
      - { series: 'holdfast_sink_lag{job="sink", instance="a0", partition="0"}', values: '0+100x60' }
      - {
          series: 'holdfast_sink_last_error_timestamp_seconds{job="sink", instance="a0", what="PostgreSQL"}',
          values: '0+10x60',
        }
    promql_expr_test:
      - expr: group by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="HoldfastCommitsSlow", severity="warning"}', value: 1 }
          - { labels: '{alertname="HoldfastOutcomeUnknown", severity="warning"}', value: 1 }
          - { labels: '{alertname="HoldfastOverloaded", severity="warning"}', value: 1 }
          - { labels: '{alertname="HoldfastCacheDown", severity="warning"}', value: 1 }
          - { labels: '{alertname="HoldfastCacheWrong", severity="warning"}', value: 1 }
          - { labels: '{alertname="EtcdDatabaseLarge", severity="warning"}', value: 1 }
          - { labels: '{alertname="DiskFull", severity="warning"}', value: 1 }
          - { labels: '{alertname="MemoryFull", severity="warning"}', value: 1 }
          - { labels: '{alertname="HoldfastSinkBehind", severity="warning"}', value: 1 }
          - { labels: '{alertname="HoldfastSinkFailing", severity="warning"}', value: 1 }

  - name: a database that outgrows its compactions, one that jumps to a larger size, and one that grows slowly
    interval: 1m
    input_series:
      - { series: 'etcd_mvcc_db_total_size_in_use_in_bytes{instance="behind"}', values: '10x9 10+40x30' }
      - { series: 'etcd_mvcc_db_total_size_in_use_in_bytes{instance="jump"}', values: '10x9 2000x30' }
      - { series: 'etcd_mvcc_db_total_size_in_use_in_bytes{instance="slow"}', values: '10x9 10+20x30' }
      - { series: 'etcd_server_quota_backend_bytes{instance="behind"}', values: '8000x40' }
      - { series: 'etcd_server_quota_backend_bytes{instance="jump"}', values: '8000x40' }
      - { series: 'etcd_server_quota_backend_bytes{instance="slow"}', values: '8000x40' }
    promql_expr_test:
      # The first one is then at 8 % of its quota.
      - expr: group by (alertname, instance) (last_over_time(ALERTS{alertstate="firing"}[25m]))
        eval_time: 25m
        exp_samples:
          - { labels: '{alertname="EtcdDatabaseLarge", instance="behind"}', value: 1 }

  - name: a wait of two minutes, and one that ends after 100 s
    interval: 10s
    input_series:
      - { series: 'holdfast_oldest_wait_seconds{job="stuck", instance="p0"}', values: '0+10x30' }
      - { series: 'holdfast_oldest_wait_seconds{job="stuck", instance="p1"}', values: '0x30' }
      - { series: 'holdfast_oldest_wait_seconds{job="slow", instance="p0"}', values: '0+10x10 0x20' }
    promql_expr_test:
      - expr: group by (alertname, job) (last_over_time(ALERTS{alertstate="firing"}[5m]))
        eval_time: 3m
        exp_samples:
          - { labels: '{alertname="HoldfastLongWait", job="stuck"}', value: 1 }

  - name: a container fills up on a machine with free memory
    interval: 1m
    input_series:
      - { series: 'holdfast_space_used_ratio{job="holdfast", resource="memory"}', values: '0.81x10' }
      - { series: 'holdfast_space_used_ratio{job="holdfast", resource="disk"}', values: '0.79x10' }
      - { series: 'holdfast_memory_used_bytes{job="holdfast"}', values: '86x10' }
      - { series: 'holdfast_memory_limit_bytes{job="holdfast"}', values: '100x10' }
    promql_expr_test:
      - expr: group by (alertname, resource) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="HoldfastFillingUp", resource="memory"}', value: 1 }
          - { labels: '{alertname="MemoryFull"}', value: 1 }

  - name: a job that keeps failing, one that recovers, and one without series
    interval: 1m
    input_series:
      - { series: 'holdfast_job_failing{job="holdfast", name="report"}', values: '1x10' }
      - { series: 'holdfast_job_failing{job="holdfast", name="backup"}', values: '1x2 0x8' }
      - { series: 'holdfast_jobs{job="holdfast"}', values: '2x10' }
      - { series: 'holdfast_jobs_failing{job="holdfast"}', values: '2x2 1x8' }
      - { series: 'holdfast_jobs{job="other"}', values: '1x10' }
      - { series: 'holdfast_jobs_failing{job="other"}', values: '1x10' }
      - { series: 'holdfast_firing_room_used_ratio{job="holdfast"}', values: '0.5x10' }
      - { series: 'holdfast_firing_room_used_ratio{job="other"}', values: '0.7x10' }
    promql_expr_test:
      - expr: group by (alertname, job, name) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="HoldfastJobFailed", job="holdfast", name="report"}', value: 1 }
          - { labels: '{alertname="HoldfastJobFailed", job="other"}', value: 1 }
          - { labels: '{alertname="HoldfastFiringsFillingUp", job="other"}', value: 1 }

  - name: a queue that stays, and one that comes and goes
    interval: 1m
    input_series:
      - { series: 'holdfast_queued_ops{job="holdfast", instance="p0"}', values: '500x10' }
      - { series: 'holdfast_queued_ops{job="holdfast", instance="p1"}', values: '500x3 0 500x3 0 500' }
    promql_expr_test:
      - expr: group by (instance) (ALERTS{alertstate="firing", alertname="HoldfastQueueing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{instance="p0"}', value: 1 }

  - name: stages of the audit trail that are stuck, and what is lost or overdue
    interval: 1m
    input_series:
      - { series: 'holdfast_audit_stuck_seconds{job="holdfast", stage="kafka"}', values: '0+60x20 0x400' }
      - { series: 'holdfast_audit_stuck_seconds{job="holdfast", stage="refusals"}', values: '0+60x420' }
      - { series: 'holdfast_audit_lag_seconds{job="holdfast", stage="kafka"}', values: '0+60x20 1x400' }
      - { series: 'holdfast_audit_dropped_bytes_total{job="holdfast", shard="s0"}', values: '0x5 9x415' }
      - { series: 'holdfast_sink_stuck_seconds{job="sink", what="Kafka"}', values: '0+60x20 0x400' }
      - { series: 'holdfast_sink_lost_messages_total{job="sink", topic="holdfast.audit"}', values: '5x420' }
      - { series: 'holdfast_sink_overdue_days{job="sink"}', values: '1x420' }
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing", alertname=~"Holdfast(Audit|Sink|Archive).*"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="HoldfastAuditStuck"}', value: 1 }
          - { labels: '{alertname="HoldfastAuditBehind"}', value: 1 }
          - { labels: '{alertname="HoldfastAuditDropped"}', value: 1 }
          - { labels: '{alertname="HoldfastSinkFailing"}', value: 1 }
          - { labels: '{alertname="HoldfastSinkLostMessages"}', value: 1 }
      - expr: group by (alertname) (ALERTS{alertstate="firing", alertname=~"Holdfast(Audit|Sink|Archive).*"})
        eval_time: 400m
        exp_samples:
          - { labels: '{alertname="HoldfastArchiveOverdue"}', value: 1 }

  - name: a certificate with three days left, whose renewal is unusable for 20 minutes
    interval: 1m
    input_series:
      - {
          series: 'holdfast_certificate_expiry_timestamp_seconds{certificate="server"}',
          values: '259200x20 7776000x20',
        }
      - { series: 'holdfast_secret_reload_errors_total{secret="server"}', values: '0+60x20 1200x20' }
    promql_expr_test:
      - expr: &secrets group by (alertname) (ALERTS{alertstate="firing", alertname=~"Holdfast(Certificate|Secret).*"})
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="HoldfastCertificateExpiring"}', value: 1 }
          - { labels: '{alertname="HoldfastSecretNotReloaded"}', value: 1 }
      - { expr: *secrets, eval_time: 30m, exp_samples: [] }

  - name: a lasting bad problem fires once for all processes, unless it has an alert of its own
    interval: 10s
    input_series:
      - {
          series: 'holdfast_problems{instance="p0", code="member_down", severity="bad"}',
          values: '1x30 0x30',
        }
      - {
          series: 'holdfast_problems{instance="p1", code="member_down", severity="bad"}',
          values: '1x30 0x30',
        }
      - { series: 'holdfast_problems{code="owner_unreachable", severity="bad"}', values: '0x15 1x3 0x40' }
      - { series: 'holdfast_problems{code="too_few_owners", severity="notice"}', values: '1x60' }
      - { series: 'holdfast_problems{code="slots_unowned", severity="bad"}', values: '1x60' }
    promql_expr_test:
      - expr: &problems count by (alertname, code) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples: [{ labels: '{alertname="HoldfastProblem", code="member_down"}', value: 1 }]
      - { expr: *problems, eval_time: 9m, exp_samples: [] }

  - name: redundancy is lost for ten minutes, and a short fault of another process raises nothing
    interval: 10s
    input_series:
      - { series: 'holdfast_cut_off{instance="flapping"}', values: '1x5 0 1x5 0 1x46 0x120' }
      - { series: 'holdfast_cut_off{instance="short"}', values: '0x10 1x3 0x170' }
      - { series: 'holdfast_yielded{instance="p1"}', values: '1x60 0x120' }
      - { series: 'holdfast_evictions_total{cause="silent"}', values: '0x5 1x175' }
      - { series: 'holdfast_standby_lag_seconds{instance="p2"}', values: '0+10x60 0x120' }
      - { series: 'holdfast_standby_lag_seconds{instance="short"}', values: '0+10x20 0x160' }
    promql_expr_test:
      - expr: &redundancy group by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - &cutOff { labels: '{alertname="HoldfastCutOff", instance="flapping"}', value: 1 }
          - &yielded { labels: '{alertname="HoldfastYielded", instance="p1"}', value: 1 }
          - &evictions { labels: '{alertname="HoldfastEvictions"}', value: 1 }
      - expr: *redundancy
        eval_time: 8m
        exp_samples:
          - *cutOff
          - *yielded
          - *evictions
          - { labels: '{alertname="HoldfastStandbyBehind", instance="p2"}', value: 1 }
      - { expr: *redundancy, eval_time: 20m, exp_samples: [] }
