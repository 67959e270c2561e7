# Tests when each alert fires and when it does not. Run them with: promtool test rules FILE
rule_files: [mainstem.rules.yml]
evaluation_interval: 1m
group_eval_order: [mainstem-records, mainstem-alerts]
tests:
  - name: "NoLeader: no node knows one"
    interval: 1m
    input_series:
      - {series: 'mainstem_raft_has_leader{job="m",instance="n1"}', values: '1 1 0x10'}
      - {series: 'mainstem_raft_has_leader{job="m",instance="n2"}', values: '1 1 0x10'}
      - {series: 'mainstem_raft_has_leader{job="m",instance="n3"}', values: '1 1 0x10'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemNoLeader",alertstate="firing"}'
        eval_time: 4m
        exp_samples:
          - {labels: 'ALERTS{alertname="MainstemNoLeader",alertstate="firing",job="m",severity="critical"}', value: 1}
  - name: "NoLeader: one that is cut off does not know the leader of the others"
    interval: 1m
    input_series:
      - {series: 'mainstem_raft_has_leader{job="m",instance="n1"}', values: '0x10'}
      - {series: 'mainstem_raft_has_leader{job="m",instance="n2"}', values: '1x10'}
      - {series: 'mainstem_raft_has_leader{job="m",instance="n3"}', values: '1x10'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemNoLeader",alertstate="firing"}'
        eval_time: 8m
        exp_samples: []
  - name: "NoLeader: an election"
    interval: 1m
    input_series:
      - {series: 'mainstem_raft_has_leader{job="m",instance="n1"}', values: '1 0 1x10'}
      - {series: 'mainstem_raft_has_leader{job="m",instance="n2"}', values: '1 0 1x10'}
      - {series: 'mainstem_raft_has_leader{job="m",instance="n3"}', values: '1 0 1x10'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemNoLeader",alertstate="firing"}'
        eval_time: 1m
        exp_samples: []
  - name: "QuorumAtRisk: two of three are left"
    interval: 1m
    input_series:
      - {series: 'mainstem_raft_failure_tolerance{job="m",instance="n1"}', values: '0x10'}
      - {series: 'mainstem_raft_failure_tolerance{job="m",instance="n2"}', values: '0x10'}
      - {series: 'mainstem_raft_failure_tolerance{job="m",instance="n3"}', values: '_x10'}
      - {series: 'mainstem_raft_voters{job="m",instance="n1"}', values: '3x10'}
      - {series: 'mainstem_raft_voters{job="m",instance="n2"}', values: '3x10'}
      - {series: 'mainstem_raft_voters{job="m",instance="n3"}', values: '_x10'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemQuorumAtRisk",alertstate="firing"}'
        eval_time: 6m
        exp_samples:
          - {labels: 'ALERTS{alertname="MainstemQuorumAtRisk",alertstate="firing",job="m",severity="critical"}', value: 1}
  - name: "QuorumAtRisk: a restart"
    interval: 1m
    input_series:
      - {series: 'mainstem_raft_failure_tolerance{job="m",instance="n1"}', values: '1 0 0 1x10'}
      - {series: 'mainstem_raft_failure_tolerance{job="m",instance="n2"}', values: '1 0 0 1x10'}
      - {series: 'mainstem_raft_failure_tolerance{job="m",instance="n3"}', values: '1x12'}
      - {series: 'mainstem_raft_voters{job="m",instance="n1"}', values: '3x12'}
      - {series: 'mainstem_raft_voters{job="m",instance="n2"}', values: '3x12'}
      - {series: 'mainstem_raft_voters{job="m",instance="n3"}', values: '3x12'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemQuorumAtRisk",alertstate="firing"}'
        eval_time: 8m
        exp_samples: []
  - name: "QuorumAtRisk: a cluster of one bears no loss by choice"
    interval: 1m
    input_series:
      - {series: 'mainstem_raft_failure_tolerance{job="m",instance="n1"}', values: '0x10'}
      - {series: 'mainstem_raft_voters{job="m",instance="n1"}', values: '1x10'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemQuorumAtRisk",alertstate="firing"}'
        eval_time: 9m
        exp_samples: []
  - name: "MemberDown: no member reaches it"
    interval: 1m
    input_series:
      - {series: 'mainstem_member_reachable{job="m",instance="n1",member="n3"}', values: '1 0x10'}
      - {series: 'mainstem_member_reachable{job="m",instance="n2",member="n3"}', values: '1 0x10'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemMemberDown",alertstate="firing"}'
        eval_time: 5m
        exp_samples:
          - {labels: 'ALERTS{alertname="MainstemMemberDown",alertstate="firing",job="m",member="n3",severity="warning"}', value: 1}
  - name: "MemberDown: one member reaches it"
    interval: 1m
    input_series:
      - {series: 'mainstem_member_reachable{job="m",instance="n1",member="n3"}', values: '0x10'}
      - {series: 'mainstem_member_reachable{job="m",instance="n2",member="n3"}', values: '1x10'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemMemberDown",alertstate="firing"}'
        eval_time: 5m
        exp_samples: []
  - name: "LeaderFlapping: a change a minute"
    interval: 1m
    input_series:
      - {series: 'mainstem_raft_leader_changes_total{job="m",instance="n1"}', values: '0+1x20'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemLeaderFlapping",alertstate="firing"}'
        eval_time: 16m
        exp_samples:
          - {labels: 'ALERTS{alertname="MainstemLeaderFlapping",alertstate="firing",job="m",severity="warning"}', value: 1}
  - name: "LeaderFlapping: a rolling restart"
    interval: 1m
    input_series:
      - {series: 'mainstem_raft_leader_changes_total{job="m",instance="n1"}', values: '1 1 2 2 3 3 4x20'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemLeaderFlapping",alertstate="firing"}'
        eval_time: 16m
        exp_samples: []
  - name: "FsyncSlow: one in ten takes half a second"
    interval: 1m
    input_series:
      - {series: 'mainstem_fsync_seconds_bucket{job="m",instance="n1",le="0.05",store="log"}', values: '0+90x30'}
      - {series: 'mainstem_fsync_seconds_bucket{job="m",instance="n1",le="0.8",store="log"}', values: '0+100x30'}
      - {series: 'mainstem_fsync_seconds_bucket{job="m",instance="n1",le="+Inf",store="log"}', values: '0+100x30'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemFsyncSlow",alertstate="firing"}'
        eval_time: 20m
        exp_samples:
          - {labels: 'ALERTS{alertname="MainstemFsyncSlow",alertstate="firing",instance="n1",job="m",severity="warning"}', value: 1}
  - name: "FsyncSlow: one in a thousand does"
    interval: 1m
    input_series:
      - {series: 'mainstem_fsync_seconds_bucket{job="m",instance="n1",le="0.05",store="log"}', values: '0+999x30'}
      - {series: 'mainstem_fsync_seconds_bucket{job="m",instance="n1",le="0.8",store="log"}', values: '0+1000x30'}
      - {series: 'mainstem_fsync_seconds_bucket{job="m",instance="n1",le="+Inf",store="log"}', values: '0+1000x30'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemFsyncSlow",alertstate="firing"}'
        eval_time: 20m
        exp_samples: []
  - name: "FsyncSlow: a snapshot's file may be slow"
    interval: 1m
    input_series:
      - {series: 'mainstem_fsync_seconds_bucket{job="m",instance="n1",le="0.05",store="snapshots"}', values: '0+90x30'}
      - {series: 'mainstem_fsync_seconds_bucket{job="m",instance="n1",le="0.8",store="snapshots"}', values: '0+100x30'}
      - {series: 'mainstem_fsync_seconds_bucket{job="m",instance="n1",le="+Inf",store="snapshots"}', values: '0+100x30'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemFsyncSlow",alertstate="firing"}'
        eval_time: 20m
        exp_samples: []
  - name: "ApplyLag: a member does not catch up"
    interval: 1m
    input_series:
      - {series: 'mainstem_member_lag_entries{job="m",instance="n1",member="n3"}', values: '5000x20'}
      - {series: 'mainstem_member_lag_entries{job="m",instance="n1",member="n1"}', values: '0x20'}
      - {series: 'mainstem_member_reachable{job="m",instance="n1",member="n3"}', values: '1x20'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemApplyLag",alertstate="firing"}'
        eval_time: 8m
        exp_samples:
          - {labels: 'ALERTS{alertname="MainstemApplyLag",alertstate="firing",job="m",member="n3",severity="warning"}', value: 1}
  - name: "ApplyLag: it does"
    interval: 1m
    input_series:
      - {series: 'mainstem_member_lag_entries{job="m",instance="n1",member="n3"}', values: '5000 3000 900 0x20'}
      - {series: 'mainstem_member_lag_entries{job="m",instance="n1",member="n1"}', values: '0x20'}
      - {series: 'mainstem_member_reachable{job="m",instance="n1",member="n3"}', values: '1x20'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemApplyLag",alertstate="firing"}'
        eval_time: 8m
        exp_samples: []
  - name: "ApplyLag: one that is away has an alert of its own"
    interval: 1m
    input_series:
      - {series: 'mainstem_member_lag_entries{job="m",instance="n1",member="n3"}', values: '0+500x20'}
      - {series: 'mainstem_member_lag_entries{job="m",instance="n1",member="n1"}', values: '0x20'}
      - {series: 'mainstem_member_reachable{job="m",instance="n1",member="n3"}', values: '0x20'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemApplyLag",alertstate="firing"}'
        eval_time: 12m
        exp_samples: []
  - name: "DiskWatermark: below the soft mark"
    interval: 1m
    input_series:
      - {series: 'mainstem_disk_watermark{job="m",instance="n1"}', values: '0 1x10'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemDiskWatermark",alertstate="firing"}'
        eval_time: 8m
        exp_samples:
          - {labels: 'ALERTS{alertname="MainstemDiskWatermark",alertstate="firing",instance="n1",job="m",severity="warning"}', value: 1}
  - name: "DiskWatermark: below the hard mark"
    interval: 1m
    input_series:
      - {series: 'mainstem_disk_watermark{job="m",instance="n1"}', values: '0 1 2x10'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemDiskWatermark",alertstate="firing"}'
        eval_time: 4m
        exp_samples:
          - {labels: 'ALERTS{alertname="MainstemDiskWatermark",alertstate="firing",instance="n1",job="m",severity="critical"}', value: 1}
  - name: "A read replica neither raises nor hides an alert about the voters"
    interval: 1m
    input_series:
      - {series: 'mainstem_read_replica{job="m",instance="r1"}', values: '1x10'}
      - {series: 'mainstem_disk_watermark{job="m",instance="r1"}', values: '2x10'}
      - {series: 'mainstem_raft_failure_tolerance{job="m",instance="r1"}', values: '1x10'}
      - {series: 'mainstem_raft_failure_tolerance{job="m",instance="n1"}', values: '0x10'}
      - {series: 'mainstem_raft_voters{job="m",instance="n1"}', values: '3x10'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemDiskWatermark",alertstate="firing"}'
        eval_time: 8m
        exp_samples:
          - {labels: 'ALERTS{alertname="MainstemDiskWatermark",alertstate="firing",instance="r1",job="m",severity="warning"}', value: 1}
      - expr: 'ALERTS{alertname="MainstemQuorumAtRisk",alertstate="firing"}'
        eval_time: 8m
        exp_samples:
          - {labels: 'ALERTS{alertname="MainstemQuorumAtRisk",alertstate="firing",job="m",severity="critical"}', value: 1}
  - name: "DiskWatermark: there is room"
    interval: 1m
    input_series:
      - {series: 'mainstem_disk_watermark{job="m",instance="n1"}', values: '0 1 0x10'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemDiskWatermark",alertstate="firing"}'
        eval_time: 8m
        exp_samples: []
  - name: "ReplicaDivergence: a node has taken itself out"
    interval: 1m
    input_series:
      - {series: 'mainstem_replica_damaged{job="m",instance="n1"}', values: '0 0 1x10'}
      - {series: 'mainstem_scrub_mismatch_total{job="m",instance="n1"}', values: '0x12'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemReplicaDivergence",alertstate="firing"}'
        eval_time: 5m
        exp_samples:
          - {labels: 'ALERTS{alertname="MainstemReplicaDivergence",alertstate="firing",instance="n1",job="m",severity="critical"}', value: 1}
  - name: "ReplicaDivergence: copies differ and none has a majority"
    interval: 1m
    input_series:
      - {series: 'mainstem_replica_damaged{job="m",instance="n1"}', values: '0x12'}
      - {series: 'mainstem_scrub_mismatch_total{job="m",instance="n1"}', values: '0 0 1x10'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemReplicaDivergence",alertstate="firing"}'
        eval_time: 5m
        exp_samples:
          - {labels: 'ALERTS{alertname="MainstemReplicaDivergence",alertstate="firing",instance="n1",job="m",severity="critical"}', value: 1}
  - name: "ReplicaDivergence: a difference of last week"
    interval: 1m
    input_series:
      - {series: 'mainstem_replica_damaged{job="m",instance="n1"}', values: '0x12'}
      - {series: 'mainstem_scrub_mismatch_total{job="m",instance="n1"}', values: '7x12'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemReplicaDivergence",alertstate="firing"}'
        eval_time: 5m
        exp_samples: []
  - name: "CorruptionDetected: a checksum is wrong"
    interval: 1m
    input_series:
      - {series: 'mainstem_corruption_total{job="m",instance="n1",store="database"}', values: '0 0 1x10'}
      - {series: 'mainstem_corruption_total{job="m",instance="n1",store="log"}', values: '0x12'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemCorruptionDetected",alertstate="firing"}'
        eval_time: 5m
        exp_samples:
          - {labels: 'ALERTS{alertname="MainstemCorruptionDetected",alertstate="firing",instance="n1",job="m",severity="critical",store="database"}', value: 1}
  - name: "CorruptionDetected: none is"
    interval: 1m
    input_series:
      - {series: 'mainstem_corruption_total{job="m",instance="n1",store="database"}', values: '0x12'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemCorruptionDetected",alertstate="firing"}'
        eval_time: 5m
        exp_samples: []
  - name: "CertificateExpiry: ten days are left"
    interval: 1m
    input_series:
      - {series: 'mainstem_certificate_expiry_timestamp_seconds{job="m",instance="n1",use="peers"}', values: '864000x120'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemCertificateExpiry",alertstate="firing"}'
        eval_time: 90m
        exp_samples:
          - {labels: 'ALERTS{alertname="MainstemCertificateExpiry",alertstate="firing",instance="n1",job="m",severity="warning",use="peers"}', value: 1}
  - name: "CertificateExpiry: one day is left"
    interval: 1m
    input_series:
      - {series: 'mainstem_certificate_expiry_timestamp_seconds{job="m",instance="n1",use="clients"}', values: '86400x120'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemCertificateExpiry",alertstate="firing"}'
        eval_time: 90m
        exp_samples:
          - {labels: 'ALERTS{alertname="MainstemCertificateExpiry",alertstate="firing",instance="n1",job="m",severity="critical",use="clients"}', value: 1}
          - {labels: 'ALERTS{alertname="MainstemCertificateExpiry",alertstate="firing",instance="n1",job="m",severity="warning",use="clients"}', value: 1}
  - name: "CertificateExpiry: a month is left"
    interval: 1m
    input_series:
      - {series: 'mainstem_certificate_expiry_timestamp_seconds{job="m",instance="n1",use="clients"}', values: '2592000x120'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemCertificateExpiry",alertstate="firing"}'
        eval_time: 90m
        exp_samples: []
  - name: "AppendErrorBudgetBurn: one in twenty fails"
    interval: 1m
    input_series:
      - {series: 'mainstem_http_requests_total{job="m",instance="n1",operation="append",code="204"}', values: '0+95x400'}
      - {series: 'mainstem_http_requests_total{job="m",instance="n1",operation="append",code="503"}', values: '0+5x400'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemAppendErrorBudgetBurn",alertstate="firing"}'
        eval_time: 70m
        exp_samples:
          - {labels: 'ALERTS{alertname="MainstemAppendErrorBudgetBurn",alertstate="firing",job="m",severity="critical"}', value: 1}
          - {labels: 'ALERTS{alertname="MainstemAppendErrorBudgetBurn",alertstate="firing",job="m",severity="warning"}', value: 1}
  - name: "AppendErrorBudgetBurn: a refusal of bad input is none of ours"
    interval: 1m
    input_series:
      - {series: 'mainstem_http_requests_total{job="m",instance="n1",operation="append",code="204"}', values: '0+50x400'}
      - {series: 'mainstem_http_requests_total{job="m",instance="n1",operation="append",code="409"}', values: '0+50x400'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemAppendErrorBudgetBurn",alertstate="firing"}'
        eval_time: 70m
        exp_samples: []
  - name: "DeliveryLag: one in ten is late"
    interval: 1m
    input_series:
      - {series: 'mainstem_live_delivery_seconds_bucket{job="m",instance="n1",le="0.2"}', values: '0+90x30'}
      - {series: 'mainstem_live_delivery_seconds_bucket{job="m",instance="n1",le="13.1"}', values: '0+100x30'}
      - {series: 'mainstem_live_delivery_seconds_bucket{job="m",instance="n1",le="+Inf"}', values: '0+100x30'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemDeliveryLag",alertstate="firing"}'
        eval_time: 20m
        exp_samples:
          - {labels: 'ALERTS{alertname="MainstemDeliveryLag",alertstate="firing",instance="n1",job="m",severity="warning"}', value: 1}
  - name: "DeliveryLag: a subscriber has waited for hours"
    interval: 1m
    input_series:
      - {series: 'mainstem_subscriptions_oldest_pending_seconds{job="m",instance="n1"}', values: '7200x30'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemDeliveryLag",alertstate="firing"}'
        eval_time: 20m
        exp_samples:
          - {labels: 'ALERTS{alertname="MainstemDeliveryLag",alertstate="firing",instance="n1",job="m",severity="warning"}', value: 1}
  - name: "DeliveryLag: the alert names the subscription"
    interval: 1m
    input_series:
      - {series: 'mainstem_subscriptions_oldest_pending_seconds{job="m",instance="n1"}', values: '7200x30'}
      - {series: 'mainstem_subscription_lag_seconds{job="m",instance="n1",subscription="mailer"}', values: '7200x30'}
      - {series: 'mainstem_subscription_lag_seconds{job="m",instance="n1",subscription="quick"}', values: '60x30'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemDeliveryLag",alertstate="firing"}'
        eval_time: 20m
        exp_samples:
          - {labels: 'ALERTS{alertname="MainstemDeliveryLag",alertstate="firing",instance="n1",job="m",severity="warning",subscription="mailer"}', value: 1}
  - name: "DeliveryLag: all are quick"
    interval: 1m
    input_series:
      - {series: 'mainstem_live_delivery_seconds_bucket{job="m",instance="n1",le="0.2"}', values: '0+100x30'}
      - {series: 'mainstem_live_delivery_seconds_bucket{job="m",instance="n1",le="13.1"}', values: '0+100x30'}
      - {series: 'mainstem_live_delivery_seconds_bucket{job="m",instance="n1",le="+Inf"}', values: '0+100x30'}
      - {series: 'mainstem_subscriptions_oldest_pending_seconds{job="m",instance="n1"}', values: '60x30'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemDeliveryLag",alertstate="firing"}'
        eval_time: 20m
        exp_samples: []
  - name: "RunsNotTaken: five runs wait, and the leader changes"
    interval: 1m
    input_series:
      - {series: 'mainstem_runs_not_taken{job="m",instance="n1"}', values: '0 5 5 0 0'}
      - {series: 'mainstem_runs_not_taken{job="m",instance="n2"}', values: '0 0 0 5 5'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemRunsNotTaken",alertstate="firing"}'
        eval_time: 3m
        exp_samples:
          - {labels: 'ALERTS{alertname="MainstemRunsNotTaken",alertstate="firing",job="m",severity="warning"}', value: 1}
  - name: "RunsNotTaken: a server is late once"
    interval: 1m
    input_series:
      - {series: 'mainstem_runs_not_taken{job="m",instance="n1"}', values: '0 0 5 0'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemRunsNotTaken",alertstate="firing"}'
        eval_time: 2m
        exp_samples: []
  - name: "ClockSkew: a clock goes two seconds before"
    interval: 1m
    input_series:
      - {series: 'mainstem_member_clock_offset_seconds{job="m",instance="n1",member="n3"}', values: '2x20'}
      - {series: 'mainstem_member_clock_offset_seconds{job="m",instance="n3",member="n1"}', values: '-2x20'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemClockSkew",alertstate="firing"}'
        eval_time: 10m
        exp_samples:
          - {labels: 'ALERTS{alertname="MainstemClockSkew",alertstate="firing",job="m",member="n3",severity="warning"}', value: 1}
          - {labels: 'ALERTS{alertname="MainstemClockSkew",alertstate="firing",job="m",member="n1",severity="warning"}', value: 1}
  - name: "ClockSkew: some milliseconds"
    interval: 1m
    input_series:
      - {series: 'mainstem_member_clock_offset_seconds{job="m",instance="n1",member="n3"}', values: '0.02x20'}
      - {series: 'mainstem_member_clock_offset_seconds{job="m",instance="n3",member="n1"}', values: '-0.02x20'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemClockSkew",alertstate="firing"}'
        eval_time: 10m
        exp_samples: []
  - name: "AllNodesDown: the job has another name"
    interval: 1m
    input_series:
      - {series: 'up{job="m",instance="n1"}', values: '1 1 0x30'}
      - {series: 'mainstem_build_info{job="m",instance="n1"}', values: '1 1 stale'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemAllNodesDown",alertstate="firing"}'
        eval_time: 25m
        exp_samples:
          - labels: 'ALERTS{alertname="MainstemAllNodesDown",alertstate="firing",job="m",severity="critical"}'
            value: 1
  - name: "AllNodesDown: no node has ever started"
    interval: 1m
    input_series:
      - {series: 'up{job="mainstem",instance="n1"}', values: '0x10'}
      - {series: 'up{job="mainstem",instance="n2"}', values: '0x10'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemAllNodesDown",alertstate="firing"}'
        eval_time: 4m
        exp_samples:
          - labels: 'ALERTS{alertname="MainstemAllNodesDown",alertstate="firing",job="mainstem",severity="critical"}'
            value: 1
    external_url: http://prometheus.example:9090
    alert_rule_test:
      - alertname: MainstemAllNodesDown
        eval_time: 4m
        exp_alerts:
          - exp_labels: {job: mainstem, severity: critical}
            exp_annotations:
              summary: No node of mainstem responds
              description: Prometheus cannot read the metrics of any node. The cluster probably serves no requests.
              runbook_url: http://prometheus.example:9090/user/runbooks/AllNodesDown.md
  - name: "AllNodesDown: one node runs, and another program is down"
    interval: 1m
    input_series:
      - {series: 'up{job="mainstem",instance="n1"}', values: '0x10'}
      - {series: 'up{job="mainstem",instance="n2"}', values: '1x10'}
      - {series: 'up{job="web",instance="w"}', values: '0x10'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemAllNodesDown",alertstate="firing"}'
        eval_time: 8m
        exp_samples: []
  - name: "ScrapeFailed: one node is down"
    interval: 1m
    input_series:
      - {series: 'up{job="mainstem",instance="n1"}', values: '0x10'}
      - {series: 'up{job="mainstem",instance="n2"}', values: '1x10'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemScrapeFailed",alertstate="firing"}'
        eval_time: 8m
        exp_samples:
          - labels: 'ALERTS{alertname="MainstemScrapeFailed",alertstate="firing",job="mainstem",instance="n1",severity="warning"}'
            value: 1
  - name: "ScrapeFailed: AllNodesDown fires instead"
    interval: 1m
    input_series:
      - {series: 'up{job="mainstem",instance="n1"}', values: '0x10'}
      - {series: 'up{job="mainstem",instance="n2"}', values: '0x10'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemScrapeFailed",alertstate="firing"}'
        eval_time: 8m
        exp_samples: []
  - name: "TargetsAbsent: there never was a target"
    interval: 1m
    input_series:
      - {series: 'up{job="web",instance="w"}', values: '1x10'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemTargetsAbsent",alertstate="firing"}'
        eval_time: 5m
        exp_samples:
          - labels: 'ALERTS{alertname="MainstemTargetsAbsent",alertstate="firing",severity="critical"}'
            value: 1
  - name: "TargetsAbsent: the only cluster disappears"
    interval: 1m
    input_series:
      - {series: 'up{job="m",instance="n1"}', values: '1 1 stale'}
      - {series: 'mainstem_build_info{job="m",instance="n1"}', values: '1 1 stale'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemTargetsAbsent",alertstate="firing"}'
        eval_time: 8m
        exp_samples:
          - labels: 'ALERTS{alertname="MainstemTargetsAbsent",alertstate="firing",job="m",severity="critical"}'
            value: 1
  - name: "TargetsAbsent: one of two clusters disappears"
    interval: 1m
    input_series:
      - {series: 'up{job="mainstem",instance="n1"}', values: '0x10'}
      - {series: 'up{job="mainstem",instance="n2"}', values: '1x10'}
      - {series: 'up{job="m",instance="n1"}', values: '1 1 stale'}
      - {series: 'mainstem_build_info{job="m",instance="n1"}', values: '1 1 stale'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemTargetsAbsent",alertstate="firing"}'
        eval_time: 8m
        exp_samples:
          - labels: 'ALERTS{alertname="MainstemTargetsAbsent",alertstate="firing",job="m",severity="critical"}'
            value: 1
  - name: "TargetsAbsent: a pod gets a new address"
    interval: 1m
    input_series:
      - {series: 'up{job="mainstem",instance="n1"}', values: '1 1 stale'}
      - {series: 'up{job="mainstem",instance="n2"}', values: '_ _ _ 1x10'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemTargetsAbsent",alertstate="firing"}'
        eval_time: 8m
        exp_samples: []
  - name: "TierUnavailable: the marker is missing"
    interval: 1m
    input_series:
      - {series: 'mainstem_tier_ready{job="m",instance="n1"}', values: '0x10'}
      - {series: 'mainstem_tier_local_limit_bytes{job="m",instance="n1"}', values: '1x10'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemTierUnavailable",alertstate="firing"}'
        eval_time: 8m
        exp_samples:
          - labels: 'ALERTS{alertname="MainstemTierUnavailable",alertstate="firing",instance="n1",job="m",severity="critical"}'
            value: 1
  - name: "TierUnavailable: there is no tier"
    interval: 1m
    input_series:
      - {series: 'mainstem_tier_ready{job="m",instance="n1"}', values: '0x10'}
      - {series: 'mainstem_tier_local_limit_bytes{job="m",instance="n1"}', values: '0x10'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemTierUnavailable",alertstate="firing"}'
        eval_time: 8m
        exp_samples: []
  - name: "TierUnavailable: only uploads fail"
    interval: 1m
    input_series:
      - {series: 'mainstem_tier_ready{job="m",instance="n1"}', values: '1x10'}
      - {series: 'mainstem_tier_requests_total{job="m",instance="n1",operation="put"}', values: '0+9x10'}
      - {series: 'mainstem_tier_request_failures_total{job="m",instance="n1",operation="put"}', values: '0+9x10'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemTierUnavailable",alertstate="firing"}'
        eval_time: 8m
        exp_samples:
          - labels: 'ALERTS{alertname="MainstemTierUnavailable",alertstate="firing",instance="n1",job="m",severity="critical"}'
            value: 1
  - name: "TierUnavailable: one request fails"
    interval: 1m
    input_series:
      - {series: 'mainstem_tier_requests_total{job="m",instance="n1",operation="put"}', values: '0 1x10'}
      - {series: 'mainstem_tier_request_failures_total{job="m",instance="n1",operation="put"}', values: '0 1x10'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemTierUnavailable",alertstate="firing"}'
        eval_time: 6m
        exp_samples: []
  - name: "TierBacklog: uploads are behind"
    interval: 1m
    input_series:
      - {series: 'mainstem_stored_bytes{job="m",instance="n1"}', values: '9e9x40'}
      - {series: 'mainstem_tier_archived_bytes{job="m",instance="n1"}', values: '7e9+0x40'}
      - {series: 'mainstem_tier_local_limit_bytes{job="m",instance="n1"}', values: '1e9+0x40'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemTierBacklog",alertstate="firing"}'
        eval_time: 35m
        exp_samples:
          - labels: 'ALERTS{alertname="MainstemTierBacklog",alertstate="firing",job="m",severity="warning"}'
            value: 1
  - name: "TierBacklog: uploads keep up"
    interval: 1m
    input_series:
      - {series: 'mainstem_stored_bytes{job="m",instance="n1"}', values: '9e9x40'}
      - {series: 'mainstem_tier_archived_bytes{job="m",instance="n1"}', values: '8e9+0x40'}
      - {series: 'mainstem_tier_local_limit_bytes{job="m",instance="n1"}', values: '1e9+0x40'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemTierBacklog",alertstate="firing"}'
        eval_time: 35m
        exp_samples: []
  - name: "TierBacklog: there is no tier"
    interval: 1m
    input_series:
      - {series: 'mainstem_stored_bytes{job="m",instance="n1"}', values: '9e9x40'}
      - {series: 'mainstem_tier_archived_bytes{job="m",instance="n1"}', values: '0+0x40'}
      - {series: 'mainstem_tier_local_limit_bytes{job="m",instance="n1"}', values: '0+0x40'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemTierBacklog",alertstate="firing"}'
        eval_time: 35m
        exp_samples: []
  - name: "TierDamaged: a read finds damage"
    interval: 1m
    input_series:
      - {series: 'mainstem_tier_damaged_total{job="m",instance="n1"}', values: '0 0 1x10'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemTierDamaged",alertstate="firing"}'
        eval_time: 5m
        exp_samples:
          - labels: 'ALERTS{alertname="MainstemTierDamaged",alertstate="firing",instance="n1",job="m",severity="critical"}'
            value: 1
  - name: "TierDamaged: the object was repaired"
    interval: 1m
    input_series:
      - {series: 'mainstem_tier_damaged_total{job="m",instance="n1"}', values: '0 1x70'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemTierDamaged",alertstate="firing"}'
        eval_time: 65m
        exp_samples: []
  - name: "LimitUsage: a store fills, and gets room"
    interval: 1m
    input_series:
      - {series: 'mainstem_limit_used_ratio{job="m",instance="n1",limit="limits.max_total_bytes"}', values: '0.79x14 0.85x14 1x4 0.1x5'}
      - {series: 'mainstem_limit_used_ratio{job="m",instance="n2",limit="limits.max_total_bytes"}', values: '0.79x14 0.85x14 1x4 0.1x5'}
      - {series: 'mainstem_limit_reached{job="m",instance="n1",limit="limits.max_total_bytes"}', values: '0x29 1x4 0x5'}
      - {series: 'mainstem_limit_reached{job="m",instance="n2",limit="limits.max_total_bytes"}', values: '0x40'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemLimitUsage",alertstate="firing"}'
        eval_time: 14m
        exp_samples: []
      - expr: 'ALERTS{alertname="MainstemLimitUsage",alertstate="firing"}'
        eval_time: 27m
        exp_samples:
          - {labels: 'ALERTS{alertname="MainstemLimitUsage",alertstate="firing",job="m",limit="limits.max_total_bytes",severity="warning"}', value: 1}
      - expr: 'ALERTS{alertname="MainstemLimitUsage",alertstate="firing"}'
        eval_time: 32m
        exp_samples:
          - {labels: 'ALERTS{alertname="MainstemLimitUsage",alertstate="firing",job="m",limit="limits.max_total_bytes",severity="warning"}', value: 1}
          - {labels: 'ALERTS{alertname="MainstemLimitUsage",alertstate="firing",job="m",limit="limits.max_total_bytes",severity="critical"}', value: 1}
      - expr: 'ALERTS{alertname="MainstemLimitUsage",alertstate="firing"}'
        eval_time: 37m
        exp_samples: []
  - name: "LimitUsage: bursts between the scrapes"
    interval: 1m
    input_series:
      - {series: 'mainstem_limit_used_ratio{job="m",instance="n1",limit="limits.max_in_flight_bytes"}', values: '0.1x20'}
      - {series: 'mainstem_limit_refusals_total{job="m",instance="n1",limit="limits.max_in_flight_bytes"}', values: '0+50x20'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemLimitUsage",alertstate="firing"}'
        eval_time: 15m
        exp_samples:
          - {labels: 'ALERTS{alertname="MainstemLimitUsage",alertstate="firing",job="m",limit="limits.max_in_flight_bytes",severity="warning"}', value: 1}
  - name: "LimitUsage: a single burst"
    interval: 1m
    input_series:
      - {series: 'mainstem_limit_used_ratio{job="m",instance="n1",limit="limits.max_in_flight_bytes"}', values: '0.1 0.9 0.1x20'}
      - {series: 'mainstem_limit_reached{job="m",instance="n1",limit="limits.max_in_flight_bytes"}', values: '0 1 0x20'}
      - {series: 'mainstem_limit_refusals_total{job="m",instance="n1",limit="limits.max_in_flight_bytes"}', values: '0 50x21'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemLimitUsage",alertstate="firing"}'
        eval_time: 2m
        exp_samples: []
      - expr: 'ALERTS{alertname="MainstemLimitUsage",alertstate="firing"}'
        eval_time: 12m
        exp_samples: []
  - name: "ApplyLag: a stalled member of a quiet cluster, and only one alert for a large lag"
    interval: 1m
    input_series:
      - {series: 'mainstem_condition{job="quiet",instance="n1",kind="member_behind"}', values: '1x7 0x5'}
      - {series: 'mainstem_condition{job="quiet",instance="n2",kind="member_behind"}', values: '1x7 0x5'}
      - {series: 'mainstem_condition{job="busy",instance="n1",kind="member_behind"}', values: '1x7 0x5'}
      - {series: 'mainstem_member_lag_entries{job="busy",instance="n1",member="n3"}', values: '2000x7 0x5'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemApplyLag",alertstate="firing"}'
        eval_time: 6m
        exp_samples:
          - {labels: 'ALERTS{alertname="MainstemApplyLag",alertstate="firing",job="quiet",severity="warning"}', value: 1}
          - {labels: 'ALERTS{alertname="MainstemApplyLag",alertstate="firing",job="busy",member="n3",severity="warning"}', value: 1}
      - expr: 'ALERTS{alertname="MainstemApplyLag",alertstate="firing"}'
        eval_time: 10m
        exp_samples: []
  - name: "Condition: a warning and a critical one start and end, and one has its own alert"
    interval: 1m
    input_series:
      - {series: 'mainstem_condition{job="m",instance="n1",kind="node_refused",runbook="Membership",alert="MainstemCondition"}', values: '0 1x7 0x5'}
      - {series: 'mainstem_condition{job="m",instance="n1",kind="join_token_differs",runbook="Membership",alert="MainstemCondition"}', values: '0 2x2 0x10'}
      - {series: 'mainstem_condition{job="m",instance="n1",kind="task_stuck",runbook="TaskStuck",alert="MainstemTaskStuck"}', values: '1x14'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemCondition",alertstate="firing"}'
        eval_time: 1m
        exp_samples: []
      - expr: 'ALERTS{alertname="MainstemCondition",alertstate="firing"}'
        eval_time: 3m
        exp_samples:
          - {labels: 'ALERTS{alertname="MainstemCondition",alertstate="firing",job="m",instance="n1",kind="join_token_differs",runbook="Membership",severity="critical"}', value: 1}
      - expr: 'ALERTS{alertname="MainstemCondition",alertstate="firing"}'
        eval_time: 7m
        exp_samples:
          - {labels: 'ALERTS{alertname="MainstemCondition",alertstate="firing",job="m",instance="n1",kind="node_refused",runbook="Membership",severity="warning"}', value: 1}
      - expr: 'ALERTS{alertname="MainstemCondition",alertstate="firing"}'
        eval_time: 10m
        exp_samples: []
  - name: "TaskStuck: an erase waits through an election, and ends"
    interval: 1m
    input_series:
      - {series: 'mainstem_task_stuck{job="m",instance="n1",task="erase"}', values: '0 1x2 0x12'}
      - {series: 'mainstem_task_stuck{job="m",instance="n2",task="erase"}', values: '0x3 1x6 0x5'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemTaskStuck",alertstate="firing"}'
        eval_time: 3m
        exp_samples: []
      - expr: 'ALERTS{alertname="MainstemTaskStuck",alertstate="firing"}'
        eval_time: 7m
        exp_samples:
          - {labels: 'ALERTS{alertname="MainstemTaskStuck",alertstate="firing",job="m",task="erase",severity="warning"}', value: 1}
      - expr: 'ALERTS{alertname="MainstemTaskStuck",alertstate="firing"}'
        eval_time: 13m
        exp_samples: []
