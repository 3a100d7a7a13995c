# Unit tests of alerts.yaml: promtool test rules alerts_test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 5s
tests:
  - name: a healthy node, a short outage and another job's target raise nothing
    interval: 5s
    input_series:
      - {series: 'understudy_active', values: 1x80}
      - {series: 'up{job="understudy", instance="a"}', values: 1 1 0 0 0 1x30}
      - {series: 'up{job="postgres", instance="b"}', values: 0x35}
      - {series: 'understudy_health{cluster_id="c", verdict="ok"}', values: 1 1 0 0 0 1x30}
      - {series: 'understudy_health{cluster_id="c", verdict="unknown"}', values: 0 0 1 0x32}
      - {series: 'understudy_problem{cluster_id="c", problem="node-silent", severity="warning"}', values: _ _ _ 1 1 stale}
    promql_expr_test:
      - {expr: 'max_over_time(ALERTS{alertstate="firing"}[3m])', eval_time: 170s, exp_samples: []}

  - name: three nodes that report one problem raise one alert, which ends with the problem
    interval: 5s
    input_series:
      - {series: 'understudy_active', values: 1x80}
      - {series: 'understudy_problem{instance="a", cluster_id="c", problem="disk", severity="critical", nodes="understudy@2"}', values: 1x5 stale}
      - {series: 'understudy_problem{instance="b", cluster_id="c", problem="disk", severity="critical", nodes="understudy@2"}', values: 1x5 stale}
      - {series: 'understudy_problem{instance="c", cluster_id="c", problem="disk", severity="critical", nodes="understudy@2"}', values: 1x5 stale}
    alert_rule_test:
      - {alertname: UnderstudyResourceAlarm, eval_time: 5s, exp_alerts: []}
      - alertname: UnderstudyResourceAlarm
        eval_time: 10s
        exp_alerts:
          - exp_labels: {cluster_id: c, problem: disk, severity: critical, nodes: understudy@2}
            exp_annotations:
              summary: "Out of memory or disk space: understudy@2"
              remedy: "Free disk space or memory, or consume or purge queues."
      - {alertname: UnderstudyResourceAlarm, eval_time: 35s, exp_alerts: []}

  - name: an unprotected pair raises a warning and then a critical alert, unless failover is paused
    interval: 5s
    input_series:
      - {series: 'understudy_active', values: 1x80}
      - {series: 'understudy_health{instance="a", cluster_id="exposed", verdict="ok"}', values: 0x80}
      - {series: 'understudy_link_protected{instance="a"}', values: 0x69 1x10}
      - {series: 'understudy_problem{instance="a", cluster_id="exposed", problem="exposed"}', values: 1x69 stale}
      - {series: 'understudy_health{instance="b", cluster_id="paused", verdict="ok"}', values: 0x80}
      - {series: 'understudy_link_protected{instance="b"}', values: 0x80}
      - {series: 'understudy_problem{instance="b", cluster_id="paused", problem="failover-paused"}', values: 1x80}
      - {series: 'understudy_health{instance="c", cluster_id="brief", verdict="ok"}', values: 1x80}
      - {series: 'understudy_link_protected{instance="c"}', values: 1 0x3 1x75}
      - {series: 'understudy_health{instance="d", cluster_id="without-failover", verdict="ok"}', values: 1x80}
    promql_expr_test:
      - expr: &unprotected count by (alertname, cluster_id, severity) (ALERTS{alertstate="firing", problem!="failover-paused"})
        eval_time: 30s
        exp_samples:
          - {labels: '{alertname="UnderstudyNotProtected", cluster_id="exposed", severity="warning"}', value: 1}
      - expr: *unprotected
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="UnderstudyNotProtected", cluster_id="exposed", severity="warning"}', value: 1}
          - {labels: '{alertname="UnderstudyNotProtected", cluster_id="exposed", severity="critical"}', value: 1}
      - {expr: *unprotected, eval_time: 6m, exp_samples: []}

  - name: each state raises exactly one alert
    interval: 5s
    input_series:
      - {series: 'understudy_active', values: 1x80}
      - {series: 'up{job="understudy"}', values: 0x20}
      - {series: 'understudy_health{verdict="unknown"}', values: 1x20}
      - {series: 'understudy_problem{problem="no-leader"}', values: 1x20}
      - {series: 'understudy_problem{problem="node-silent"}', values: 1x20}
      - {series: 'understudy_problem{problem="partition"}', values: 1x20}
      - {series: 'understudy_problem{problem="not-ready"}', values: 1x20}
      - {series: 'understudy_problem{problem="node-excluded"}', values: 1x20}
      - {series: 'understudy_problem{problem="group-stalled"}', values: 1x20}
      - {series: 'understudy_problem{problem="group-stopped"}', values: 1x20}
      - {series: 'understudy_problem{problem="memory"}', values: 1x20}
      - {series: 'understudy_problem{problem="disk"}', values: 1x20}
      - {series: 'understudy_problem{problem="read-only"}', values: 1x20}
      - {series: 'understudy_problem{problem="disk-slow"}', values: 1x20}
      - {series: 'understudy_problem{problem="clock-skew"}', values: 1x20}
      - {series: 'understudy_problem{problem="cluster-time"}', values: 1x20}
      - {series: 'understudy_problem{problem="primary-unreachable"}', values: 1x20}
      - {series: 'understudy_problem{problem="standby-absent"}', values: 1x20}
      - {series: 'understudy_problem{problem="link-refused"}', values: 1x20}
      - {series: 'understudy_problem{problem="link-halted"}', values: 1x20}
      - {series: 'understudy_problem{problem="hold-running-out"}', values: 1x20}
      - {series: 'understudy_problem{problem="standby-lagging"}', values: 1x20}
      - {series: 'understudy_problem{problem="standby-unhealthy"}', values: 1x20}
      - {series: 'understudy_problem{problem="primary-unhealthy"}', values: 1x20}
      - {series: 'understudy_problem{problem="confirms-blocked"}', values: 1x20}
      - {series: 'understudy_problem{problem="confirms-degraded"}', values: 1x20}
      - {series: 'understudy_problem{problem="split-brain"}', values: 1x20}
      - {series: 'understudy_problem{problem="fenced"}', values: 1x20}
      - {series: 'understudy_problem{problem="lost-tail"}', values: 1x20}
      - {series: 'understudy_problem{problem="bridge-down"}', values: 1x20}
      - {series: 'understudy_problem{problem="bridge-waiting"}', values: 1x20}
      - {series: 'understudy_problem{problem="bridge-set-aside"}', values: 1x20}
      - {series: 'understudy_problem{problem="backup-stale"}', values: 1x20}
      - {series: 'understudy_problem{problem="group-without-quorum"}', values: 1x20}
      - {series: 'understudy_problem{problem="too-few-replicas"}', values: 1x20}
      - {series: 'understudy_problem{problem="node-not-promoted"}', values: 1x20}
      - {series: 'understudy_problem{problem="rule-unmet"}', values: 1x20}
      - {series: 'understudy_problem{problem="move-stuck"}', values: 1x20}
      - {series: 'understudy_problem{problem="drain-blocked"}', values: 1x20}
      - {series: 'understudy_problem{problem="recent-writes-lost"}', values: 1x20}
      - {series: 'understudy_problem{problem="certificate-expires"}', values: 1x20}
      - {series: 'understudy_problem{problem="of-a-later-release"}', values: 1x20}
    promql_expr_test:
      - expr: count by (alertname, problem) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples:
          - {labels: '{alertname="UnderstudyDown"}', value: 1}
          - {labels: '{alertname="UnderstudyHealthUnknown"}', value: 1}
          - {labels: '{alertname="UnderstudyQuorumLost", problem="no-leader"}', value: 1}
          - {labels: '{alertname="UnderstudyNodeUnreachable", problem="node-silent"}', value: 1}
          - {labels: '{alertname="UnderstudyNodeUnreachable", problem="partition"}', value: 1}
          - {labels: '{alertname="UnderstudyNodeNotServing", problem="not-ready"}', value: 1}
          - {labels: '{alertname="UnderstudyNodeNotServing", problem="node-excluded"}', value: 1}
          - {labels: '{alertname="UnderstudyNodeNotServing", problem="group-stalled"}', value: 1}
          - {labels: '{alertname="UnderstudyNodeNotServing", problem="group-stopped"}', value: 1}
          - {labels: '{alertname="UnderstudyResourceAlarm", problem="memory"}', value: 1}
          - {labels: '{alertname="UnderstudyResourceAlarm", problem="disk"}', value: 1}
          - {labels: '{alertname="UnderstudyResourceAlarm", problem="read-only"}', value: 1}
          - {labels: '{alertname="UnderstudyDiskSlow", problem="disk-slow"}', value: 1}
          - {labels: '{alertname="UnderstudyClockSkew", problem="clock-skew"}', value: 1}
          - {labels: '{alertname="UnderstudyClockSkew", problem="cluster-time"}', value: 1}
          - {labels: '{alertname="UnderstudyPrimaryUnreachable", problem="primary-unreachable"}', value: 1}
          - {labels: '{alertname="UnderstudyReplicationStopped", problem="standby-absent"}', value: 1}
          - {labels: '{alertname="UnderstudyReplicationStopped", problem="link-refused"}', value: 1}
          - {labels: '{alertname="UnderstudyReplicationStopped", problem="link-halted"}', value: 1}
          - {labels: '{alertname="UnderstudyReplicationStopped", problem="hold-running-out"}', value: 1}
          - {labels: '{alertname="UnderstudyReplicationLag", problem="standby-lagging"}', value: 1}
          - {labels: '{alertname="UnderstudyOtherSiteUnhealthy", problem="standby-unhealthy"}', value: 1}
          - {labels: '{alertname="UnderstudyOtherSiteUnhealthy", problem="primary-unhealthy"}', value: 1}
          - {labels: '{alertname="UnderstudyConfirmsBlocked", problem="confirms-blocked"}', value: 1}
          - {labels: '{alertname="UnderstudyConfirmsDegraded", problem="confirms-degraded"}', value: 1}
          - {labels: '{alertname="UnderstudySplitBrain", problem="split-brain"}', value: 1}
          - {labels: '{alertname="UnderstudyFormerPrimary", problem="fenced"}', value: 1}
          - {labels: '{alertname="UnderstudyFormerPrimary", problem="lost-tail"}', value: 1}
          - {labels: '{alertname="UnderstudyBridgeStuck", problem="bridge-down"}', value: 1}
          - {labels: '{alertname="UnderstudyBridgeStuck", problem="bridge-waiting"}', value: 1}
          - {labels: '{alertname="UnderstudyBridgeStuck", problem="bridge-set-aside"}', value: 1}
          - {labels: '{alertname="UnderstudyBackupStale", problem="backup-stale"}', value: 1}
          - {labels: '{alertname="UnderstudyGroupUnavailable", problem="group-without-quorum"}', value: 1}
          - {labels: '{alertname="UnderstudyPlacement", problem="too-few-replicas"}', value: 1}
          - {labels: '{alertname="UnderstudyPlacement", problem="node-not-promoted"}', value: 1}
          - {labels: '{alertname="UnderstudyPlacement", problem="rule-unmet"}', value: 1}
          - {labels: '{alertname="UnderstudyPlacement", problem="move-stuck"}', value: 1}
          - {labels: '{alertname="UnderstudyPlacement", problem="drain-blocked"}', value: 1}
          - {labels: '{alertname="UnderstudyRecentWritesLost", problem="recent-writes-lost"}', value: 1}
          - {labels: '{alertname="UnderstudyProblem", problem="certificate-expires"}', value: 1}
          - {labels: '{alertname="UnderstudyProblem", problem="of-a-later-release"}', value: 1}

  - name: all nodes vanish with their targets
    interval: 10s
    input_series:
      - {series: 'understudy_active{instance="a"}', values: 1x5 stale}
      - {series: 'understudy_active{instance="b"}', values: 0x5 stale}
    promql_expr_test:
      - expr: &firing count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 50s
        exp_samples: []
      - expr: *firing
        eval_time: 100s
        exp_samples:
          - {labels: '{alertname="UnderstudyNoActiveSite", severity="critical"}', value: 1}
      - expr: *firing
        eval_time: 4m
        exp_samples:
          - {labels: '{alertname="UnderstudyNoActiveSite", severity="critical"}', value: 1}
          - {labels: '{alertname="UnderstudyMetricsAbsent", severity="critical"}', value: 1}

  - name: only a standby is left of one of two deployments
    interval: 10s
    input_series:
      - {series: 'understudy_active{broker="x"}', values: 1x20}
      - {series: 'understudy_active{broker="y"}', values: 0x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 1m
        exp_samples:
          - {labels: '{alertname="UnderstudyNoActiveSite", severity="critical"}', value: 1}

  - name: a quick failover raises only a passing warning
    interval: 10s
    input_series:
      - {series: 'understudy_active{instance="a"}', values: 1x70 stale}
      - {series: 'understudy_active{instance="b"}', values: 0x71 1x90}
      - {series: 'understudy_link_generation{instance="a"}', values: 0x70 stale}
      - {series: 'understudy_link_generation{instance="b"}', values: 0x71 1x90}
    promql_expr_test:
      - expr: *firing
        eval_time: 11m
        exp_samples: []
      - expr: *firing
        eval_time: 13m
        exp_samples:
          - {labels: '{alertname="UnderstudyPromoted", severity="warning"}', value: 1}
      - expr: *firing
        eval_time: 24m
        exp_samples: []

  - name: sidecars wait, lose connections and discard publishes
    interval: 10s
    input_series:
      - {series: 'understudy_active{instance="a"}', values: 1x100}
      - {series: 'understudy_sidecar_waiting_connections', values: 0 3 0 0 2x10 0x90}
      - {series: 'understudy_sidecar_lost_connections_total', values: 0x6 1x95}
      - {series: 'understudy_sidecar_overflows_total', values: 0x6 1x95}
      - {series: 'understudy_sidecar_discarded_publishes_total', values: _x6 7x95}
    promql_expr_test:
      - expr: *firing
        eval_time: 50s
        exp_samples: []
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="UnderstudySidecarWaiting", severity="critical"}', value: 1}
          - {labels: '{alertname="UnderstudySidecarLostConnections", severity="warning"}', value: 1}
          - {labels: '{alertname="UnderstudySidecarOverflow", severity="warning"}', value: 1}
          - {labels: '{alertname="UnderstudySidecarDiscardedPublishes", severity="critical"}', value: 1}
      - expr: *firing
        eval_time: 15m
        exp_samples: []
