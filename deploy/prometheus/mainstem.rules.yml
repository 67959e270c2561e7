# Recording rules and alerts of Mainstem. The labels job and namespace identify a cluster. Prometheus serves the
# runbooks if you start it with --web.user-assets; see docs/guides/monitoring.md.
groups:
  - name: mainstem-records
    rules:
      # The targets that are nodes: their job has "mainstem" in its name, or they were nodes within the last day.
      - record: mainstem:up
        expr: >-
          up{job=~".*mainstem.*"} or (up and on (namespace, job, instance) last_over_time(mainstem_build_info[1d]))
      - record: mainstem:append_errors:ratio_rate5m
        expr: >-
          sum by (namespace, job) (rate(mainstem_http_requests_total{operation="append",code=~"5.."}[5m]))
          / sum by (namespace, job) (rate(mainstem_http_requests_total{operation="append"}[5m]))
      - record: mainstem:append_errors:ratio_rate30m
        expr: >-
          sum by (namespace, job) (rate(mainstem_http_requests_total{operation="append",code=~"5.."}[30m]))
          / sum by (namespace, job) (rate(mainstem_http_requests_total{operation="append"}[30m]))
      - record: mainstem:append_errors:ratio_rate1h
        expr: >-
          sum by (namespace, job) (rate(mainstem_http_requests_total{operation="append",code=~"5.."}[1h]))
          / sum by (namespace, job) (rate(mainstem_http_requests_total{operation="append"}[1h]))
      - record: mainstem:append_errors:ratio_rate6h
        expr: >-
          sum by (namespace, job) (rate(mainstem_http_requests_total{operation="append",code=~"5.."}[6h]))
          / sum by (namespace, job) (rate(mainstem_http_requests_total{operation="append"}[6h]))
      - record: mainstem:append_seconds:p99_rate5m
        expr: >-
          histogram_quantile(0.99, sum by (namespace, job, le) (rate(mainstem_http_request_seconds_bucket{operation="append"}[5m])))
      - record: mainstem:appends:rate5m
        expr: >-
          sum by (namespace, job) (rate(mainstem_http_requests_total{operation="append"}[5m]))

  - name: mainstem-alerts
    rules:
      - alert: MainstemAllNodesDown
        expr: >-
          max by (namespace, job) (mainstem:up) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No node of {{ $labels.job }} responds"
          description: "Prometheus cannot read the metrics of any node. The cluster probably serves no requests."
          runbook_url: "{{ $externalURL }}/user/runbooks/AllNodesDown.md"
      - alert: MainstemScrapeFailed
        expr: >-
          mainstem:up == 0 and on (namespace, job) mainstem:up == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} returns no metrics"
          description: "The node is down, or Prometheus cannot reach it. Alerts about its disk and data cannot fire."
          runbook_url: "{{ $externalURL }}/user/runbooks/ScrapeFailed.md"
      - alert: MainstemTargetsAbsent
        expr: >-
          (group by (namespace, job) (last_over_time(mainstem:up[1d])) unless on (namespace, job) mainstem:up)
          or on () absent(mainstem:up)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: 'Prometheus finds no node of {{ or $labels.job "Mainstem" }}'
          description: "All nodes were removed, or the scrape configuration is wrong. No other alert can fire."
          runbook_url: "{{ $externalURL }}/user/runbooks/TargetsAbsent.md"
      - alert: MainstemNoLeader
        expr: >-
          max by (namespace, job) (mainstem_raft_has_leader) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has no leader"
          description: "The cluster rejects all writes, and all reads that must return the latest data."
          runbook_url: "{{ $externalURL }}/user/runbooks/NoLeader.md"
      - alert: MainstemQuorumAtRisk
        expr: >-
          max by (namespace, job) (mainstem_raft_failure_tolerance unless on (namespace, job, instance) mainstem_read_replica == 1) == 0
          and max by (namespace, job) (mainstem_raft_voters) > 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} does not tolerate another failure"
          description: "If one more voter fails, the cluster rejects all writes."
          runbook_url: "{{ $externalURL }}/user/runbooks/QuorumAtRisk.md"
      - alert: MainstemMemberDown
        expr: >-
          max by (namespace, job, member) (mainstem_member_reachable) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Member {{ $labels.member }} of {{ $labels.job }} is unreachable"
          description: "No other member has received a response from it for two minutes."
          runbook_url: "{{ $externalURL }}/user/runbooks/MemberDown.md"
      - alert: MainstemLeaderFlapping
        expr: >-
          max by (namespace, job) (increase(mainstem_raft_leader_changes_total[15m])) > 6
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} changes its leader too often"
          description: "The leader changed {{ $value | humanize }} times in 15 minutes. Each change delays writes."
          runbook_url: "{{ $externalURL }}/user/runbooks/LeaderFlapping.md"
      - alert: MainstemFsyncSlow
        expr: >-
          histogram_quantile(0.99, sum by (namespace, job, instance, le) (rate(mainstem_fsync_seconds_bucket{store="log"}[5m]))) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is slow"
          description: "1 % of the fsync calls for the log take {{ $value | humanizeDuration }} or longer. Every write waits for them."
          runbook_url: "{{ $externalURL }}/user/runbooks/FsyncSlow.md"
      - alert: MainstemApplyLag
        expr: >-
          max by (namespace, job, member) (mainstem_member_lag_entries) > 1000 unless max by (namespace, job, member) (mainstem_member_reachable) == 0
          or on (namespace, job) max by (namespace, job) (mainstem_condition{kind="member_behind"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.member }}Member {{ . }}{{ else }}A member{{ end }} of {{ $labels.job }} is behind"
          description: >-
            {{ if $labels.member }}It is {{ $value | humanize }} log entries behind the other members. It is not ready, so clients use
            the other nodes.{{ else }}It stores no new entries, or is not a voter yet. mainstem cluster status names it.{{ end }}
          runbook_url: "{{ $externalURL }}/user/runbooks/ApplyLag.md"
      - alert: MainstemDiskWillFill
        expr: >-
          predict_linear(mainstem_disk_free_bytes[6h], 24 * 3600) < 0 and mainstem_disk_free_bytes / mainstem_disk_total_bytes < 0.5
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full within a day"
          description: "The forecast uses the last six hours. When the disk of a voter is full, the cluster rejects creates and appends."
          runbook_url: "{{ $externalURL }}/user/runbooks/DiskWillFill.md"
      - alert: MainstemDiskWatermark
        expr: >-
          max by (namespace, job, instance) (mainstem_disk_watermark) == 1
          or max by (namespace, job, instance) (mainstem_disk_watermark == 2 and on (namespace, job, instance) mainstem_read_replica == 1)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is almost full"
          description: "The free space is below the soft limit. If a voter is below the hard limit, the cluster rejects creates and appends."
          runbook_url: "{{ $externalURL }}/user/runbooks/DiskWatermark.md"
      - alert: MainstemDiskWatermark
        expr: >-
          max by (namespace, job, instance) (mainstem_disk_watermark) == 2 unless on (namespace, job, instance) mainstem_read_replica == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is full"
          description: "All nodes of the cluster reject creates and appends with status 507."
          runbook_url: "{{ $externalURL }}/user/runbooks/DiskWatermark.md"
      - alert: MainstemLimitUsage
        expr: >-
          max by (namespace, job, limit) (mainstem_limit_used_ratio >= 0.8 or increase(mainstem_limit_refusals_total[5m]) > 0)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} is near {{ $labels.limit }}"
          description: "A node uses 80 % of this limit, or bursts exceed it. When it is reached, the node refuses all clients."
          runbook_url: "{{ $externalURL }}/user/runbooks/LimitUsage.md"
      - alert: MainstemLimitUsage
        expr: >-
          max by (namespace, job, limit) (mainstem_limit_reached) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has reached {{ $labels.limit }}"
          description: "This limit refuses the requests of all clients. mainstem cluster status names the node."
          runbook_url: "{{ $externalURL }}/user/runbooks/LimitUsage.md"
      - alert: MainstemTaskStuck
        expr: >-
          max by (namespace, job, task) (mainstem_task_stuck) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The task {{ $labels.task }} of {{ $labels.job }} is stuck"
          description: "Its work is overdue. mainstem cluster status says what it waits for."
          runbook_url: "{{ $externalURL }}/user/runbooks/TaskStuck.md"
      - alert: MainstemCondition
        expr: >-
          max by (namespace, job, instance, kind, runbook) (mainstem_condition{alert="MainstemCondition"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has the condition {{ $labels.kind }}"
          description: "mainstem cluster status shows its cause and its remedy. The runbook of this kind is {{ $labels.runbook }}."
          runbook_url: "{{ $externalURL }}/user/runbooks/Condition.md"
      - alert: MainstemCondition
        expr: >-
          max by (namespace, job, instance, kind, runbook) (mainstem_condition{alert="MainstemCondition"}) == 2
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has the critical condition {{ $labels.kind }}"
          description: "mainstem cluster status shows its cause and its remedy. The runbook of this kind is {{ $labels.runbook }}."
          runbook_url: "{{ $externalURL }}/user/runbooks/Condition.md"
      - alert: MainstemReplicaDivergence
        expr: >-
          max by (namespace, job, instance) (mainstem_replica_damaged) == 1 or sum by (namespace, job, instance) (increase(mainstem_scrub_mismatch_total[1h])) > 0
        labels: {severity: critical}
        annotations:
          summary: "The data of {{ $labels.instance }} differs from the other replicas"
          description: "Replicas differ at the same index of the log, or the node has stopped serving reads because its data is damaged."
          runbook_url: "{{ $externalURL }}/user/runbooks/ReplicaDivergence.md"
      - alert: MainstemCorruptionDetected
        expr: >-
          sum by (namespace, job, instance, store) (increase(mainstem_corruption_total[1h])) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has damaged data"
          description: "The node found a wrong checksum in its {{ $labels.store }}."
          runbook_url: "{{ $externalURL }}/user/runbooks/CorruptionDetected.md"
      - alert: MainstemCertificateExpiry
        expr: >-
          min by (namespace, job, instance, use) (mainstem_certificate_expiry_timestamp_seconds) - time() < 14 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires soon"
          description: "The certificate for {{ $labels.use }} expires in {{ $value | humanizeDuration }}."
          runbook_url: "{{ $externalURL }}/user/runbooks/CertificateExpiry.md"
      - alert: MainstemCertificateExpiry
        expr: >-
          min by (namespace, job, instance, use) (mainstem_certificate_expiry_timestamp_seconds) - time() < 2 * 86400
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires within two days"
          description: "The certificate for {{ $labels.use }} expires in {{ $value | humanizeDuration }}."
          runbook_url: "{{ $externalURL }}/user/runbooks/CertificateExpiry.md"
      - alert: MainstemBackupStale
        expr: >-
          time() - (max by (namespace, job) (mainstem_last_backup_timestamp_seconds) > 0) > 26 * 3600
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has no recent backup"
          description: "The last backup was made {{ $value | humanizeDuration }} ago."
          runbook_url: "{{ $externalURL }}/user/runbooks/BackupStale.md"
      - alert: MainstemAppendErrorBudgetBurn
        expr: >-
          mainstem:append_errors:ratio_rate5m > 14.4 * 0.001 and mainstem:append_errors:ratio_rate1h > 14.4 * 0.001
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Many appends to {{ $labels.job }} fail"
          description: "{{ $value | humanizePercentage }} of all appends fail with a 5xx status. At this rate, the error budget of 0.1 % per month lasts two days."
          runbook_url: "{{ $externalURL }}/user/runbooks/AppendErrorBudgetBurn.md"
      - alert: MainstemAppendErrorBudgetBurn
        expr: >-
          mainstem:append_errors:ratio_rate30m > 6 * 0.001 and mainstem:append_errors:ratio_rate6h > 6 * 0.001
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Some appends to {{ $labels.job }} fail"
          description: "{{ $value | humanizePercentage }} of all appends fail with a 5xx status. At this rate, the error budget of 0.1 % per month lasts five days."
          runbook_url: "{{ $externalURL }}/user/runbooks/AppendErrorBudgetBurn.md"
      - alert: MainstemDeliveryLag
        expr: >-
          histogram_quantile(0.99, sum by (namespace, job, instance, le) (rate(mainstem_live_delivery_seconds_bucket[5m]))) > 1
          or max by (namespace, job, instance, subscription) (mainstem_subscription_lag_seconds) > 3600
          or on (namespace, job, instance) max by (namespace, job, instance) (mainstem_subscriptions_oldest_pending_seconds) > 3600
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} delivers data late{{ with $labels.subscription }} to the subscription {{ . }}{{ end }}"
          description: "Live readers or a subscription have waited {{ $value | humanizeDuration }} for data that is available."
          runbook_url: "{{ $externalURL }}/user/runbooks/DeliveryLag.md"
      - alert: MainstemRunsNotTaken
        expr: >-
          max by (namespace, job) (mainstem_runs_not_taken) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "No server takes {{ $value }} runs of {{ $labels.job }}"
          description: "They are lost at their deadline. mainstem cluster status names their folders, and mainstem runs lists them."
          runbook_url: "{{ $externalURL }}/user/runbooks/RunsNotTaken.md"
      - alert: MainstemClockSkew
        expr: >-
          max by (namespace, job, member) (abs(mainstem_member_clock_offset_seconds)) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.member }} is wrong"
          description: "It differs from the clock of another member by {{ $value | humanizeDuration }}."
          runbook_url: "{{ $externalURL }}/user/runbooks/ClockSkew.md"
      - alert: MainstemTierUnavailable
        expr: >-
          max by (namespace, job, instance) (
          (mainstem_tier_ready == 0 and mainstem_tier_local_limit_bytes > 0) or
          rate(mainstem_tier_request_failures_total[3m]) / rate(mainstem_tier_requests_total[3m]) > 0.1)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot use the object store"
          description: "Reads of archived data can fail, and old data can stay on the disks."
          runbook_url: "{{ $externalURL }}/user/runbooks/TierUnavailable.md"
      - alert: MainstemTierBacklog
        expr: >-
          max by (namespace, job) (mainstem_stored_bytes - mainstem_tier_archived_bytes
          > 1.5 * (mainstem_tier_local_limit_bytes > 0) > mainstem_tier_local_limit_bytes + 64 * 1024 * 1024)
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Old data of {{ $labels.job }} stays on the disks"
          description: "{{ $value | humanize1024 }}B of data is local, which is far above tier.local_bytes."
          runbook_url: "{{ $externalURL }}/user/runbooks/TierBacklog.md"
      - alert: MainstemTierDamaged
        expr: >-
          max by (namespace, job, instance) (increase(mainstem_tier_damaged_total[1h])) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has found a damaged or missing object"
          description: "Clients cannot read a part of the archived data."
          runbook_url: "{{ $externalURL }}/user/runbooks/TierDamaged.md"

  # The alerts must be in the group of their recording rule. Otherwise a failover would leave a gap, which resets them.
  - name: mainstem-consumers
    rules:
      # The node whose view of the subscriptions counts. On a node that is behind, healthy workers look dead or hung.
      # There is none during a cluster outage, which has its own alerts.
      - record: mainstem:freshest_node
        expr: >-
          topk by (namespace, job) (1, mainstem_raft_applied_index)
          and on (namespace, job) max_over_time(mainstem_raft_has_leader[2m]) == 1
      - alert: MainstemNoWorkers
        expr: >-
          max by (namespace, job, subscription) (mainstem_subscription_unattended_seconds > 300
          and on (namespace, job, instance) mainstem:freshest_node)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The subscription {{ $labels.subscription }} has a backlog and no workers"
          description: "No worker has taken work for {{ $value | humanizeDuration }}."
          runbook_url: "{{ $externalURL }}/user/runbooks/Consumers.md"
      - alert: MainstemMessagesLost
        expr: >-
          min by (namespace, job, subscription) (mainstem_subscription_last_loss_seconds) < 3600
        labels: {severity: warning}
        annotations:
          summary: "The subscription {{ $labels.subscription }} has lost messages"
          description: "A TTL or retention removed unhandled data {{ $value | humanizeDuration }} ago. mainstem subscription show has the amount."
          runbook_url: "{{ $externalURL }}/user/runbooks/Consumers.md"
      # Retries queue behind the backlog, so in a large one, the workers show a failure long before any stream is stuck.
      - alert: MainstemStreamsStuck
        expr: >-
          max by (namespace, job, subscription) ((mainstem_subscription_failing_streams > 0
          and (mainstem_subscription_stuck_streams > 0 or mainstem_subscription_failing_workers >= (mainstem_subscription_workers > 0))
          unless mainstem_subscription_paused == 1)
          and on (namespace, job, instance) mainstem:freshest_node)
        for: 5m
        labels: {severity: warning, cause: failing}
        annotations:
          summary: "The handler of the subscription {{ $labels.subscription }} keeps failing"
          description: "Failing streams: {{ $value }}. mainstem subscription show lists them with their errors."
          runbook_url: "{{ $externalURL }}/user/runbooks/Consumers.md"
      - alert: MainstemStreamsStuck
        expr: >-
          max by (namespace, job, subscription) ((mainstem_subscription_longest_call_seconds > 300 unless mainstem_subscription_paused == 1)
          and on (namespace, job, instance) mainstem:freshest_node)
        for: 2m
        labels: {severity: warning, cause: hanging}
        annotations:
          summary: "A handler call of the subscription {{ $labels.subscription }} hangs"
          description: "It has been running for {{ $value | humanizeDuration }}. mainstem subscription show names its stream and worker."
          runbook_url: "{{ $externalURL }}/user/runbooks/Consumers.md"
      - alert: MainstemStreamsStuck
        expr: >-
          max by (namespace, job, subscription) ((mainstem_subscription_failed_deliveries > 0 unless mainstem_subscription_paused == 1)
          and on (namespace, job, instance) mainstem:freshest_node)
        for: 5m
        labels: {severity: warning, cause: webhook}
        annotations:
          summary: "The webhook of the subscription {{ $labels.subscription }} keeps failing"
          description: "Consecutive failed deliveries: {{ $value }}. mainstem subscription show prints the last error."
          runbook_url: "{{ $externalURL }}/user/runbooks/Consumers.md"
