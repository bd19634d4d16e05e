# Cases of alerts.yaml, for `promtool test rules`. Each lists all alerts that fire, so one too many fails too.
rule_files: [alerts.yaml]
evaluation_interval: 1m

tests:
  - name: a node of ours is down, and another program
    interval: 1m
    input_series:
      - {series: 'up{job="shop",instance="a"}', values: 1x4 0x10}
      - {series: 'phantomdb_node_id{job="shop",instance="a"}', values: 1x4 stale}
      - {series: 'phantomdb_node_id{job="shop",instance="b"}', values: 2x15}
      - {series: 'up{job="web",instance="w"}', values: 0x15}
    promql_expr_test:
      - {expr: &firing 'count by (alertname, job) (ALERTS{alertstate="firing"})', eval_time: 6m, exp_samples: []}
      - {expr: *firing, eval_time: 14m, exp_samples: [{labels: '{alertname="PhantomDBNodeDown",job="shop"}', value: 1}]}

  - name: one cluster has a failover, the other no leader
    interval: 1m
    input_series:
      - {series: 'phantomdb_leader{job="shop",instance="a"}', values: 1 1 0 0 0 0}
      - {series: 'phantomdb_leader{job="shop",instance="b"}', values: 0 0 0 1 1 1}
      - {series: 'phantomdb_lease_term{job="shop",instance="b"}', values: 1 1 0 2 2 2}
      - {series: 'phantomdb_leader{job="bank",instance="c"}', values: 1 1 0 0 0 0}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: [{labels: '{alertname="PhantomDBNoLeader",job="bank"}', value: 1}]}

  - name: a clock is behind its cluster's, and a lone node's is ahead
    interval: 1m
    input_series:
      - {series: 'phantomdb_check_findings{check="clock_wrong",job="shop",instance="a"}', values: 1x9}
      - {series: 'phantomdb_check_findings{check="clock_wrong",job="shop",instance="b"}', values: 0x9}
      - {series: 'phantomdb_clock_seconds{job="shop",instance="b"}', values: 0+60x9}
      - {series: 'phantomdb_clock_seconds{job="bank",instance="c"}', values: 600+60x9}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="PhantomDBClockWrong",job="bank"}', value: 1}
          - {labels: '{alertname="PhantomDBClockWrong",job="shop"}', value: 1}

  - name: a disk runs low
    interval: 1m
    input_series:
      - {series: 'phantomdb_check_findings{check="disk_almost_full",job="shop",instance="a"}', values: 0x9 1x10}
    alert_rule_test:
      - {alertname: PhantomDBDiskAlmostFull, eval_time: 12m, exp_alerts: []}
      - alertname: PhantomDBDiskAlmostFull
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: critical, check: disk_almost_full, job: shop, instance: a}
            exp_annotations:
              summary: The disk of a is almost full.
              action: Enlarge the volume or drop tables, and end old transactions. On a full disk writes fail with 53100.

  - name: a schedule stays overdue through a failover, and another one catches up
    interval: 1m
    input_series:
      - {series: 'phantomdb_check_findings{check="backup_overdue",job="shop",instance="a",schedule="hourly"}', values: 1x10 stale}
      - {series: 'phantomdb_check_findings{check="backup_overdue",job="shop",instance="b",schedule="hourly"}', values: _x11 1x15}
      - {series: 'phantomdb_check_findings{check="backup_overdue",job="shop",instance="a",schedule="daily"}', values: 1x5 stale}
    promql_expr_test:
      - {expr: *firing, eval_time: 15m, exp_samples: []}
      - {expr: *firing, eval_time: 22m, exp_samples: [{labels: '{alertname="PhantomDBBackupOverdue",job="shop"}', value: 1}]}

  - name: a check cannot run for a moment, and another one for long
    interval: 1m
    input_series:
      - {series: 'phantomdb_check_unknown{check="slot_lost",job="shop"}', values: 1x3 0x20}
      - {series: 'phantomdb_check_unknown{check="saga_stuck",job="bank"}', values: 1x23}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: [{labels: '{alertname="PhantomDBCheckUnknown",job="bank"}', value: 1}]}

  - name: one range is unavailable, and another one stays under-replicated
    interval: 1m
    input_series:
      - {series: 'phantomdb_check_findings{check="range_unavailable",job="shop"}', values: 0 1x5 0x20}
      - {series: 'phantomdb_check_findings{check="range_moving",job="shop"}', values: 3x25}
      - {series: 'phantomdb_check_findings{check="failure_tolerance_reduced",job="shop"}', values: 0 1x25}
      - {series: 'phantomdb_check_findings{check="range_under_replicated",job="bank"}', values: 0 1x25}
    promql_expr_test:
      - {expr: *firing, eval_time: 3m, exp_samples: [{labels: '{alertname="PhantomDBRangeUnavailable",job="shop"}', value: 1}]}
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="PhantomDBFailureToleranceReduced",job="shop"}', value: 1}
          - {labels: '{alertname="PhantomDBRangeUnderReplicated",job="bank"}', value: 1}

  - name: a cluster without a leader shares its job with a healthy one
    interval: 1m
    input_series:
      - {series: 'phantomdb_leader{job="pods",phantomdb_cluster="shop",instance="a"}', values: 1x5}
      - {series: 'phantomdb_leader{job="pods",phantomdb_cluster="bank",instance="b"}', values: 1 0x4}
    alert_rule_test:
      - alertname: PhantomDBNoLeader
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical, job: pods, phantomdb_cluster: bank}
            exp_annotations:
              summary: "No node of bank leads: no statement runs."
              action: "Bring back a majority of the voters, or the network between them. If their disks are gone: phantomdb recover."

  - name: a pod leaves discovery, is down at a new address, and then all pods leave
    interval: 1m
    input_series:
      - {series: 'up{job="pods",phantomdb_cluster="shop",instance="a"}', values: 1x20 stale}
      - {series: 'phantomdb_node_id{job="pods",phantomdb_cluster="shop",instance="a"}', values: 1x20 stale}
      - {series: 'phantomdb_nodes{job="pods",phantomdb_cluster="shop",instance="a"}', values: 2x20 stale}
      - {series: 'up{job="pods",phantomdb_cluster="shop",instance="b"}', values: 1x2 stale}
      - {series: 'phantomdb_node_id{job="pods",phantomdb_cluster="shop",instance="b"}', values: 2x2 stale}
      - {series: 'up{job="pods",phantomdb_cluster="shop",instance="c"}', values: _x12 0x8 stale}
      - {series: 'up{job="pods",instance="web"}', values: 0x30}
    promql_expr_test:
      - {expr: *firing, eval_time: 10m, exp_samples: [{labels: '{alertname="PhantomDBNodeNotScraped",job="pods"}', value: 1}]}
      - {expr: *firing, eval_time: 18m, exp_samples: [{labels: '{alertname="PhantomDBNodeDown",job="pods"}', value: 1}]}
      - {expr: *firing, eval_time: 28m, exp_samples: [{labels: '{alertname="PhantomDBClusterDown",job="pods"}', value: 1}]}
