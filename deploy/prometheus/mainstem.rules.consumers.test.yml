# Tests of the alerts for consumers. Run them with: promtool test rules FILE
rule_files: [mainstem.rules.yml]
evaluation_interval: 1m
tests:
  - name: "MessagesLost: from the first sample, for an hour"
    interval: 1m
    input_series:
      - {series: 'mainstem_subscription_last_loss_seconds{job="m",instance="n1",subscription="mail"}', values: '_x5 10+60x70'}
      - {series: 'mainstem_subscription_last_loss_seconds{job="m",instance="n1",subscription="old"}', values: '90000+60x75'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemMessagesLost",alertstate="firing"}'
        eval_time: 5m
        exp_samples:
          - {labels: 'ALERTS{alertname="MainstemMessagesLost",alertstate="firing",job="m",severity="warning",subscription="mail"}', value: 1}
      - expr: 'ALERTS{alertname="MainstemMessagesLost",alertstate="firing"}'
        eval_time: 66m
        exp_samples: []
  - name: "NoWorkers: all workers have died"
    interval: 1m
    input_series:
      - {series: 'mainstem_raft_applied_index{job="m",instance="n1"}', values: '10+1x20'}
      - {series: 'mainstem_raft_has_leader{job="m",instance="n1"}', values: '1x20'}
      - {series: 'mainstem_subscription_unattended_seconds{job="m",instance="n1",subscription="mail"}', values: '0+60x20'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemNoWorkers",alertstate="firing"}'
        eval_time: 6m
        exp_samples: []
      - expr: 'ALERTS{alertname="MainstemNoWorkers",alertstate="firing"}'
        eval_time: 7m
        exp_samples:
          - {labels: 'ALERTS{alertname="MainstemNoWorkers",alertstate="firing",job="m",severity="warning",subscription="mail"}', value: 1}
  - name: "NoWorkers: a deploy takes five minutes"
    interval: 1m
    input_series:
      - {series: 'mainstem_raft_applied_index{job="m",instance="n1"}', values: '10+1x20'}
      - {series: 'mainstem_raft_has_leader{job="m",instance="n1"}', values: '1x20'}
      - {series: 'mainstem_subscription_unattended_seconds{job="m",instance="n1",subscription="mail"}', values: '0+60x5 0x10'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemNoWorkers",alertstate="firing"}'
        eval_time: 5m
        exp_samples: []
      - expr: 'ALERTS{alertname="MainstemNoWorkers",alertstate="firing"}'
        eval_time: 7m
        exp_samples: []
  - name: "NoWorkers: only a node that is behind sees none"
    interval: 1m
    input_series:
      - {series: 'mainstem_raft_applied_index{job="m",instance="n1"}', values: '10x20'}
      - {series: 'mainstem_raft_applied_index{job="m",instance="n2"}', values: '10+1x20'}
      - {series: 'mainstem_raft_has_leader{job="m",instance="n1"}', values: '1x20'}
      - {series: 'mainstem_raft_has_leader{job="m",instance="n2"}', values: '1x20'}
      - {series: 'mainstem_subscription_unattended_seconds{job="m",instance="n1",subscription="mail"}', values: '0+60x20'}
      - {series: 'mainstem_subscription_unattended_seconds{job="m",instance="n2",subscription="mail"}', values: '0x20'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemNoWorkers",alertstate="firing"}'
        eval_time: 15m
        exp_samples: []
  - name: "NoWorkers: only a node that is behind sees some"
    interval: 1m
    input_series:
      - {series: 'mainstem_raft_applied_index{job="m",instance="n1"}', values: '10x20'}
      - {series: 'mainstem_raft_applied_index{job="m",instance="n2"}', values: '10+1x20'}
      - {series: 'mainstem_raft_has_leader{job="m",instance="n1"}', values: '1x20'}
      - {series: 'mainstem_raft_has_leader{job="m",instance="n2"}', values: '1x20'}
      - {series: 'mainstem_subscription_unattended_seconds{job="m",instance="n1",subscription="mail"}', values: '0x20'}
      - {series: 'mainstem_subscription_unattended_seconds{job="m",instance="n2",subscription="mail"}', values: '0+60x20'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemNoWorkers",alertstate="firing"}'
        eval_time: 7m
        exp_samples:
          - {labels: 'ALERTS{alertname="MainstemNoWorkers",alertstate="firing",job="m",severity="warning",subscription="mail"}', value: 1}
  - name: "NoWorkers: the cluster has no leader"
    interval: 1m
    input_series:
      - {series: 'mainstem_raft_applied_index{job="m",instance="n1"}', values: '10x20'}
      - {series: 'mainstem_raft_has_leader{job="m",instance="n1"}', values: '1 0x19'}
      - {series: 'mainstem_subscription_unattended_seconds{job="m",instance="n1",subscription="mail"}', values: '0+60x20'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemNoWorkers",alertstate="firing"}'
        eval_time: 10m
        exp_samples: []
  - name: "StreamsStuck: one message keeps failing"
    interval: 1m
    input_series:
      - {series: 'mainstem_raft_applied_index{job="m",instance="n1"}', values: '10+1x20'}
      - {series: 'mainstem_raft_has_leader{job="m",instance="n1"}', values: '1x20'}
      - {series: 'mainstem_subscription_failing_streams{job="m",instance="n1",subscription="mail"}', values: '0 2x19'}
      - {series: 'mainstem_subscription_stuck_streams{job="m",instance="n1",subscription="mail"}', values: '0 1x19'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemStreamsStuck",alertstate="firing"}'
        eval_time: 5m
        exp_samples: []
      - expr: 'ALERTS{alertname="MainstemStreamsStuck",alertstate="firing"}'
        eval_time: 6m
        exp_samples:
          - {labels: 'ALERTS{alertname="MainstemStreamsStuck",alertstate="firing",cause="failing",job="m",severity="warning",subscription="mail"}', value: 1}
  - name: "StreamsStuck: the leader dies meanwhile"
    interval: 1m
    input_series:
      - {series: 'mainstem_raft_applied_index{job="m",instance="n1"}', values: '11 12 13 stale'}
      - {series: 'mainstem_raft_applied_index{job="m",instance="n2"}', values: '10+1x20'}
      - {series: 'mainstem_raft_has_leader{job="m",instance="n1"}', values: '1 1 1 stale'}
      - {series: 'mainstem_raft_has_leader{job="m",instance="n2"}', values: '1 1 1 0 1x16'}
      - {series: 'mainstem_subscription_failing_streams{job="m",instance="n1",subscription="mail"}', values: '0 1 1 stale'}
      - {series: 'mainstem_subscription_stuck_streams{job="m",instance="n1",subscription="mail"}', values: '0 1 1 stale'}
      - {series: 'mainstem_subscription_failing_streams{job="m",instance="n2",subscription="mail"}', values: '0 1x19'}
      - {series: 'mainstem_subscription_stuck_streams{job="m",instance="n2",subscription="mail"}', values: '0 1x19'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemStreamsStuck",alertstate="firing"}'
        eval_time: 6m
        exp_samples:
          - {labels: 'ALERTS{alertname="MainstemStreamsStuck",alertstate="firing",cause="failing",job="m",severity="warning",subscription="mail"}', value: 1}
  - name: "StreamsStuck: a failure lasts three minutes"
    interval: 1m
    input_series:
      - {series: 'mainstem_raft_applied_index{job="m",instance="n1"}', values: '10+1x20'}
      - {series: 'mainstem_raft_has_leader{job="m",instance="n1"}', values: '1x20'}
      - {series: 'mainstem_subscription_failing_streams{job="m",instance="n1",subscription="mail"}', values: '0 2 2 2 0x10'}
      - {series: 'mainstem_subscription_stuck_streams{job="m",instance="n1",subscription="mail"}', values: '0 2 2 2 0x10'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemStreamsStuck",alertstate="firing"}'
        eval_time: 3m
        exp_samples: []
      - expr: 'ALERTS{alertname="MainstemStreamsStuck",alertstate="firing"}'
        eval_time: 6m
        exp_samples: []
  - name: "StreamsStuck: all workers fail in a large backlog"
    interval: 1m
    input_series:
      - {series: 'mainstem_raft_applied_index{job="m",instance="n1"}', values: '10+1x20'}
      - {series: 'mainstem_raft_has_leader{job="m",instance="n1"}', values: '1x20'}
      - {series: 'mainstem_subscription_failing_streams{job="m",instance="n1",subscription="mail"}', values: '0+1000x20'}
      - {series: 'mainstem_subscription_stuck_streams{job="m",instance="n1",subscription="mail"}', values: '0x20'}
      - {series: 'mainstem_subscription_workers{job="m",instance="n1",subscription="mail"}', values: '2x20'}
      - {series: 'mainstem_subscription_failing_workers{job="m",instance="n1",subscription="mail"}', values: '0 2x19'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemStreamsStuck",alertstate="firing"}'
        eval_time: 6m
        exp_samples:
          - {labels: 'ALERTS{alertname="MainstemStreamsStuck",alertstate="firing",cause="failing",job="m",severity="warning",subscription="mail"}', value: 1}
  - name: "StreamsStuck: a healthy worker retries the streams of a broken one"
    interval: 1m
    input_series:
      - {series: 'mainstem_raft_applied_index{job="m",instance="n1"}', values: '10+1x20'}
      - {series: 'mainstem_raft_has_leader{job="m",instance="n1"}', values: '1x20'}
      - {series: 'mainstem_subscription_failing_streams{job="m",instance="n1",subscription="mail"}', values: '3x20'}
      - {series: 'mainstem_subscription_stuck_streams{job="m",instance="n1",subscription="mail"}', values: '0x20'}
      - {series: 'mainstem_subscription_workers{job="m",instance="n1",subscription="mail"}', values: '2x20'}
      - {series: 'mainstem_subscription_failing_workers{job="m",instance="n1",subscription="mail"}', values: '1x20'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemStreamsStuck",alertstate="firing"}'
        eval_time: 15m
        exp_samples: []
  - name: "StreamsStuck: the failing messages were skipped, and the workers are idle"
    interval: 1m
    input_series:
      - {series: 'mainstem_raft_applied_index{job="m",instance="n1"}', values: '10+1x20'}
      - {series: 'mainstem_raft_has_leader{job="m",instance="n1"}', values: '1x20'}
      - {series: 'mainstem_subscription_failing_streams{job="m",instance="n1",subscription="mail"}', values: '0x20'}
      - {series: 'mainstem_subscription_stuck_streams{job="m",instance="n1",subscription="mail"}', values: '0x20'}
      - {series: 'mainstem_subscription_workers{job="m",instance="n1",subscription="mail"}', values: '2x20'}
      - {series: 'mainstem_subscription_failing_workers{job="m",instance="n1",subscription="mail"}', values: '2x20'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemStreamsStuck",alertstate="firing"}'
        eval_time: 15m
        exp_samples: []
  - name: "StreamsStuck: a call hangs"
    interval: 1m
    input_series:
      - {series: 'mainstem_raft_applied_index{job="m",instance="n1"}', values: '10+1x20'}
      - {series: 'mainstem_raft_has_leader{job="m",instance="n1"}', values: '1x20'}
      - {series: 'mainstem_subscription_longest_call_seconds{job="m",instance="n1",subscription="mail"}', values: '0+60x20'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemStreamsStuck",alertstate="firing"}'
        eval_time: 7m
        exp_samples: []
      - expr: 'ALERTS{alertname="MainstemStreamsStuck",alertstate="firing"}'
        eval_time: 8m
        exp_samples:
          - {labels: 'ALERTS{alertname="MainstemStreamsStuck",alertstate="firing",cause="hanging",job="m",severity="warning",subscription="mail"}', value: 1}
  - name: "StreamsStuck: each call takes six minutes"
    interval: 1m
    input_series:
      - {series: 'mainstem_raft_applied_index{job="m",instance="n1"}', values: '10+1x20'}
      - {series: 'mainstem_raft_has_leader{job="m",instance="n1"}', values: '1x20'}
      - {series: 'mainstem_subscription_longest_call_seconds{job="m",instance="n1",subscription="mail"}', values: '0+60x6 0+60x6'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemStreamsStuck",alertstate="firing"}'
        eval_time: 6m
        exp_samples: []
      - expr: 'ALERTS{alertname="MainstemStreamsStuck",alertstate="firing"}'
        eval_time: 8m
        exp_samples: []
      - expr: 'ALERTS{alertname="MainstemStreamsStuck",alertstate="firing"}'
        eval_time: 13m
        exp_samples: []
  - name: "StreamsStuck: only a node that is behind sees problems"
    interval: 1m
    input_series:
      - {series: 'mainstem_raft_applied_index{job="m",instance="n1"}', values: '10x20'}
      - {series: 'mainstem_raft_applied_index{job="m",instance="n2"}', values: '10+1x20'}
      - {series: 'mainstem_raft_has_leader{job="m",instance="n1"}', values: '1x20'}
      - {series: 'mainstem_raft_has_leader{job="m",instance="n2"}', values: '1x20'}
      - {series: 'mainstem_subscription_failing_streams{job="m",instance="n1",subscription="mail"}', values: '0 2x19'}
      - {series: 'mainstem_subscription_stuck_streams{job="m",instance="n1",subscription="mail"}', values: '0 1x19'}
      - {series: 'mainstem_subscription_longest_call_seconds{job="m",instance="n1",subscription="mail"}', values: '0+60x20'}
      - {series: 'mainstem_subscription_failed_deliveries{job="m",instance="n1",subscription="mail"}', values: '3x20'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemStreamsStuck",alertstate="firing"}'
        eval_time: 15m
        exp_samples: []
  - name: "StreamsStuck: a webhook keeps failing"
    interval: 1m
    input_series:
      - {series: 'mainstem_raft_applied_index{job="m",instance="n1"}', values: '10+1x20'}
      - {series: 'mainstem_raft_has_leader{job="m",instance="n1"}', values: '1x20'}
      - {series: 'mainstem_subscription_failed_deliveries{job="m",instance="n1",subscription="mail"}', values: '_ 6+1x19'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemStreamsStuck",alertstate="firing"}'
        eval_time: 5m
        exp_samples: []
      - expr: 'ALERTS{alertname="MainstemStreamsStuck",alertstate="firing"}'
        eval_time: 6m
        exp_samples:
          - {labels: 'ALERTS{alertname="MainstemStreamsStuck",alertstate="firing",cause="webhook",job="m",severity="warning",subscription="mail"}', value: 1}
  - name: "StreamsStuck: the subscription is paused"
    interval: 1m
    input_series:
      - {series: 'mainstem_raft_applied_index{job="m",instance="n1"}', values: '10+1x20'}
      - {series: 'mainstem_raft_has_leader{job="m",instance="n1"}', values: '1x20'}
      - {series: 'mainstem_subscription_failing_streams{job="m",instance="n1",subscription="mail"}', values: '0 2x19'}
      - {series: 'mainstem_subscription_stuck_streams{job="m",instance="n1",subscription="mail"}', values: '0 1x19'}
      - {series: 'mainstem_subscription_longest_call_seconds{job="m",instance="n1",subscription="mail"}', values: '0+60x20'}
      - {series: 'mainstem_subscription_failed_deliveries{job="m",instance="n1",subscription="mail"}', values: '3x20'}
      - {series: 'mainstem_subscription_paused{job="m",instance="n1",subscription="mail"}', values: '1x20'}
    promql_expr_test:
      - expr: 'ALERTS{alertname="MainstemStreamsStuck",alertstate="firing"}'
        eval_time: 15m
        exp_samples: []
