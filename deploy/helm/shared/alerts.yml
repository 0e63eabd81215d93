# Generated from deploy/prometheus/alerts.yml by tools/sync-chart.js. Do not edit.
# Needs recording.yml and Prometheus 2.42 or newer. Critical alerts page someone, and warnings can wait until the
# morning (see ../alertmanager). The job names come from prometheus.yml, which also gives each etcd target the
# label `shard`.
groups:
  - name: holdfast-critical
    rules:
      - alert: HoldfastDown
        expr: up{job="holdfast"} == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: Holdfast at {{ $labels.instance }} is not responding
          description: Another process on the same shards takes over within seconds. Without one, every request fails.
          runbook: docs/operating/alerts.md#holdfastdown
      - alert: HoldfastShardDown
        expr: holdfast_shard_up == 0
        # Fires earlier and clears later than the five-minute alerts that a shard outage causes, so that it
        # inhibits them and the outage pages only once.
        for: 15s
        keep_firing_for: 6m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} cannot reach shard {{ $labels.shard }}'
          description: Requests for locks of this shard fail with shard_unavailable or outcome_unknown until it is back. The other shards keep working.
          runbook: docs/operating/alerts.md#holdfastsharddown
      - alert: HoldfastShardWithoutOwner
        expr: >-
          sum by (job, shard) (holdfast_slots_owned) == 0
          and on (job) sum by (job) (holdfast_slots_owned) < job:holdfast_slots:max
        for: 30s
        keep_firing_for: 6m
        labels: { severity: critical }
        annotations:
          summary: No process owns the slots of shard {{ $labels.shard }}
          description: Requests for its locks wait until they time out, then fail with moving.
          runbook: docs/operating/alerts.md#holdfastshardwithoutowner
      - alert: HoldfastSlotsWithoutOwner
        # The processes report unowned slots. Comparing the sums also finds slots whose owner can't be scraped.
        expr: >-
          max by (job) (holdfast_slots_unowned) > 0
          or job:holdfast_slots:max - sum by (job) (holdfast_slots_owned) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $value }} slots have no owner'
          description: Requests for their locks wait until they time out, then fail with moving.
          runbook: docs/operating/alerts.md#holdfastslotswithoutowner
      - alert: HoldfastErrors
        # The second condition prevents a page for a single error during a quiet hour.
        expr: job:holdfast_faults:ratio_rate5m > 0.01 and job:holdfast_faults:rate5m > 1 / 60
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: '{{ $value | humanizePercentage }} of the requests fail'
          description: Clients get internal, shard_unavailable, overloaded, moving or outcome_unknown.
          runbook: docs/operating/alerts.md#holdfasterrors
      - alert: HoldfastSlow
        expr: job:holdfast_op_duration_seconds:p95_5m > 0.05
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: P95 latency is {{ $value | humanizeDuration }}
          description: This excludes waits for locks. Look for slow commits or a lack of CPU.
          runbook: docs/operating/alerts.md#holdfastslow
      - alert: EtcdMemberDown
        expr: up{job="etcd"} == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: etcd {{ $labels.instance }} of shard {{ $labels.shard }} is not responding
          description: A shard of three members works with two. If one more fails, it stops.
          runbook: docs/operating/alerts.md#etcdmemberdown
      - alert: HoldfastProblem
        # The codes that are left out have alerts of their own.
        expr: >-
          max by (job, code) (holdfast_problems{severity="bad",
          code!~"owner_lost|owner_isolated|cut_off|shard_down|shard_degraded|slots_.*"}) > 0
        for: 1m
        keep_firing_for: 1m
        labels: { severity: critical }
        annotations:
          summary: The cluster has the problem {{ $labels.code }}
          description: holdfast status names its subject and the next step. One more failure may stop the locks.
          runbook: docs/operating/alerts.md#holdfastproblem

  - name: holdfast-warning
    rules:
      - alert: HoldfastCutOff
        # The window keeps a process that returns for a few seconds from resetting the alert.
        expr: max_over_time(holdfast_cut_off[1m]) == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is cut off, and sends its clients elsewhere'
          description: It cannot reach an owner or a shard. Its /readyz gives the reason.
          runbook: docs/operating/alerts.md#holdfastcutoff
      - alert: HoldfastYielded
        expr: max_over_time(holdfast_yielded[1m]) == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has yielded its slots'
          description: The other owners do its work, so the cluster has less capacity and redundancy.
          runbook: docs/operating/alerts.md#holdfastyielded
      - alert: HoldfastEvictions
        expr: sum by (job, cause) (increase(holdfast_evictions_total[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: An owner was evicted as {{ $labels.cause }}
          description: It crashed, paused or lost its network, and others took over its slots. Their logs name it.
          runbook: docs/operating/alerts.md#holdfastevictions
      - alert: HoldfastOutdatedProcess
        expr: max by (job) (holdfast_outdated_processes) > 0
        labels: { severity: critical }
        annotations:
          summary: A process runs that is older than the previous release
          description: It can't share a cluster with this version. Stop it. The logs of the other processes name it.
          runbook: docs/operating/alerts.md#holdfastoutdatedprocess
      - alert: HoldfastStandbyBehind
        expr: holdfast_standby_lag_seconds > 10
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The standby copy of shard {{ $labels.shard }} in {{ $labels.instance }} is missing or behind
          description: A failover would have to load the locks from the shard, which takes longer.
          runbook: docs/operating/alerts.md#holdfaststandbybehind
      - alert: HoldfastCommitsSlow
        expr: job_shard:holdfast_commit_duration_seconds:p99_5m > 0.25
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: P99 commit latency of shard {{ $labels.shard }} is {{ $value | humanizeDuration }}
          description: Every response waits for a commit. Check the disk (fsync) and the CPU of the shard.
          runbook: docs/operating/alerts.md#holdfastcommitsslow
      - alert: HoldfastLeaderAway
        expr: max by (job, shard, region) (holdfast_shard_leader_away) == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: The etcd leader of shard {{ $labels.shard }} is in {{ $labels.region }}, away from the slot owners
          description: Each commit takes a second round trip between regions. Holdfast has failed to move the leader.
          runbook: docs/operating/alerts.md#holdfastleaderaway
      - alert: HoldfastBackgroundTaskFailing
        expr: max by (job, shard, task) (holdfast_background_task_failing) == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The task {{ $labels.task }} keeps failing on shard {{ $labels.shard }}
          description: Requests are not affected yet. The log has the cause.
          runbook: docs/operating/alerts.md#holdfastbackgroundtaskfailing
      - alert: HoldfastCommitsTooLarge
        expr: sum by (job, shard) (increase(holdfast_commits_too_large_total[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: Shard {{ $labels.shard }} rejects commits for their size
          description: etcd and every proxy in front of it must accept requests of 1.5 MiB.
          runbook: docs/operating/alerts.md#holdfastcommitstoolarge
      - alert: HoldfastOutcomeUnknown
        expr: sum by (job) (rate(holdfast_ops_total{code="outcome_unknown"}[5m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Requests end with outcome_unknown
          description: A shard did not respond in time. Clients must retry with the lock token from the response.
          runbook: docs/operating/alerts.md#holdfastoutcomeunknown
      - alert: HoldfastOverloaded
        expr: sum by (job) (rate(holdfast_ops_total{code="overloaded"}[5m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Operations are rejected because of overload
          description: Clients send more operations than the shards can commit. A rejected operation has no effect.
          runbook: docs/operating/alerts.md#holdfastoverloaded
      - alert: HoldfastQueueing
        expr: holdfast_queued_ops > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Operations keep waiting for admission in {{ $labels.instance }}
          description: The cluster is at its capacity. With more load, it rejects its heaviest callers.
          runbook: docs/operating/alerts.md#holdfastqueueing
      - alert: HoldfastContention
        expr: job:holdfast_contended:ratio_rate5m > 0.5 and job:holdfast_contended:rate5m > 0.1
        for: 30s
        labels: { severity: warning }
        annotations:
          summary: '{{ $value | humanizePercentage }} of the acquires find their lock held'
          description: Clients compete for few locks. They wait or keep retrying.
          runbook: docs/operating/alerts.md#holdfastcontention
      - alert: HoldfastLongWait
        expr: max by (job) (holdfast_oldest_wait_seconds) > 60
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: A client has waited {{ $value | humanizeDuration }} for a lock
          description: Its holder may hang, or be part of a deadlock. Run holdfast blocked.
          runbook: docs/operating/alerts.md#holdfastlongwait
      - alert: HoldfastCacheDown
        expr: holdfast_cache_up == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} cannot use its Redis'
          description: Cached reads go to the owners of the locks, as strong reads do. Nothing else is affected.
          runbook: docs/operating/alerts.md#holdfastcachedown
      - alert: HoldfastCacheWrong
        expr: sum by (job) (increase(holdfast_cache_checks_total{result=~"different|old"}[5m])) > 0
        labels: { severity: warning }
        annotations:
          summary: Cached reads returned a wrong state
          description: The log has the slot and the revisions. Run without --redis until this is fixed; cached reads then become strong reads.
          runbook: docs/operating/alerts.md#holdfastcachewrong
      - alert: HoldfastAuditStuck
        # The stage `refusals` sends only when requests were rejected, so its last attempt can be long ago.
        expr: holdfast_audit_stuck_seconds{stage!="refusals"} > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The audit trail of {{ $labels.instance }} is stuck in the stage {{ $labels.stage }}
          description: Its log says why. Locks are not affected, but the shards buffer only a limited number of events.
          runbook: docs/operating/alerts.md#holdfastauditstuck
      - alert: HoldfastAuditBehind
        expr: holdfast_audit_lag_seconds > 15
        for: 15s
        labels: { severity: warning }
        annotations:
          summary: The audit trail of {{ $labels.instance }} is {{ $value | humanizeDuration }} behind in the stage {{ $labels.stage }}
          description: The shards buffer only a limited number of events, and then drop the oldest.
          runbook: docs/operating/alerts.md#holdfastauditbehind
      - alert: HoldfastAuditDropped
        expr: sum by (job, shard) (increase(holdfast_audit_dropped_bytes_total[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: Shard {{ $labels.shard }} has dropped audit events that were not read yet
          description: The log names the readers that have lost them.
          runbook: docs/operating/alerts.md#holdfastauditdropped
      - alert: HoldfastSinkBehind
        # A busy sink always lags by a few thousand events, so alert only if the lag keeps growing.
        expr: job:holdfast_sink_lag:sum > 1000 and deriv(job:holdfast_sink_lag:sum[5m]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} audit events are waiting in Kafka, and the backlog is growing'
          description: Nothing is lost as long as Kafka keeps them, but queries return outdated results.
          runbook: docs/operating/alerts.md#holdfastsinkbehind
      - alert: HoldfastSinkFailing
        expr: up{job="sink"} == 0 or holdfast_sink_stuck_seconds > 0 or changes(holdfast_sink_last_error_timestamp_seconds[2m]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The audit sink {{ $labels.instance }} is down or keeps failing
          description: Its log says why. Locks are not affected.
          runbook: docs/operating/alerts.md#holdfastsinkfailing
      - alert: HoldfastSinkLostMessages
        # A sink detects lost messages right after it starts, so Prometheus may never have seen the counter at 0.
        expr: holdfast_sink_lost_messages_total > 0 unless holdfast_sink_lost_messages_total == holdfast_sink_lost_messages_total offset 1h
        labels: { severity: warning }
        annotations:
          summary: Kafka deleted {{ $value }} messages of {{ $labels.topic }} before the audit sink had read them
          description: The archive lacks them. Raise the retention of the topic.
          runbook: docs/operating/alerts.md#holdfastsinklostmessages
      - alert: HoldfastArchiveOverdue
        expr: max by (job) (holdfast_sink_overdue_days) > 0
        for: 6h
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} days of the audit trail should have left PostgreSQL'
          description: Nothing is lost, but the database grows. The log of the sink says why.
          runbook: docs/operating/alerts.md#holdfastarchiveoverdue
      - alert: HoldfastCertificateExpiring
        expr: min by (job, certificate) (holdfast_certificate_expiry_timestamp_seconds) - time() < 14 * 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The certificate {{ $labels.certificate }} expires in {{ $value | humanizeDuration }}
          description: New connections fail once it has expired.
          runbook: docs/operating/alerts.md#holdfastcertificateexpiring
      - alert: HoldfastSecretNotReloaded
        expr: rate(holdfast_secret_reload_errors_total[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} cannot load the changed secret {{ $labels.secret }}'
          description: Its log says why. The process may not start again with these files.
          runbook: docs/operating/alerts.md#holdfastsecretnotreloaded
      - alert: HoldfastFillingUp
        expr: max by (job, resource, shard) (holdfast_space_used_ratio) > 0.8
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Locks use {{ $value | humanizePercentage }} of the {{ $labels.resource }} that they may use
          description: At 100%, requests that add state are rejected. An application may be leaking locks.
          runbook: docs/operating/alerts.md#holdfastfillingup
      - alert: HoldfastJobFailed
        # The second part is for failing jobs that have no series of their own.
        expr: >-
          max by (job, lock_namespace, name) (holdfast_job_failing) > 0
          or sum by (job) (holdfast_jobs_failing) > sum by (job) (holdfast_job_failing or 0 * holdfast_jobs)
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The latest firing of {{ or $labels.name "a job" }} has failed
          description: Nobody runs it again by itself. holdfast jobs ls shows the last firing of each job.
          runbook: docs/operating/alerts.md#holdfastjobfailed
      - alert: HoldfastFiringsFillingUp
        expr: max by (job) (holdfast_firing_room_used_ratio) > 0.65
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Records of firings use {{ $value | humanizePercentage }} of their room
          description: From 75% on, some firings are rejected before they run. Locks are not affected.
          runbook: docs/operating/alerts.md#holdfastfiringsfillingup
      - alert: EtcdDatabaseLarge
        # The forecast must hold for longer than its window, so a single jump in size does not count as growth.
        expr: >-
          etcd_mvcc_db_total_size_in_use_in_bytes / etcd_server_quota_backend_bytes > 0.4
          or etcd_mvcc_db_total_size_in_use_in_bytes / etcd_server_quota_backend_bytes
          and min_over_time(predict_linear(etcd_mvcc_db_total_size_in_use_in_bytes[5m], 2 * 3600)[5m:1m])
          / etcd_server_quota_backend_bytes > 0.5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: etcd {{ $labels.instance }} uses {{ $value | humanizePercentage }} of its quota
          description: It is near half of its quota, or grows fast enough to get there within two hours. Holdfast then rejects acquires.
          runbook: docs/operating/alerts.md#etcddatabaselarge
      - alert: DiskFull
        expr: 1 - node_filesystem_avail_bytes{fstype!~"tmpfs|ramfs|squashfs"} / node_filesystem_size_bytes > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.mountpoint }} of {{ $labels.instance }} is {{ $value | humanizePercentage }} full'
          description: An etcd member stops when its disk is full, which can stop the shard.
          runbook: docs/operating/alerts.md#diskfull
      - alert: MemoryFull
        expr: >
          holdfast_memory_used_bytes / holdfast_memory_limit_bytes > 0.85
          or 1 - node_memory_MemAvailable_bytes / node_memory_MemTotal_bytes > 0.85
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value | humanizePercentage }} of the memory of {{ $labels.instance }} is in use'
          description: When memory runs out, the kernel kills a process.
          runbook: docs/operating/alerts.md#memoryfull
