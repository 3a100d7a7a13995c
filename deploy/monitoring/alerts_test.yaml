# Unit tests of alerts.yaml: promtool test rules alerts_test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 5s
tests:
  - name: a healthy node, a short outage and another job's target raise nothing
    interval: 5s
    input_series:
      - {series: 'understudy_active', values: 1x80}
      - {series: 'understudy_vhosts', values: 1x80}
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
      - {series: 'understudy_vhosts', values: 1x80}
      - {series: 'understudy_problem{instance="a", site="east", problem="disk", severity="critical", nodes="understudy@2"}', values: 1x5 stale}
      - {series: 'understudy_problem{instance="b", site="east", problem="disk", severity="critical", nodes="understudy@2"}', values: 1x5 stale}
      - {series: 'understudy_problem{instance="c", site="east", problem="disk", severity="critical", nodes="understudy@2"}', values: 1x5 stale}
    alert_rule_test:
      - {alertname: UnderstudyResourceAlarm, eval_time: 5s, exp_alerts: []}
      - alertname: UnderstudyResourceAlarm
        eval_time: 10s
        exp_alerts:
          - exp_labels: {site: east, problem: disk, severity: critical, nodes: understudy@2}
            exp_annotations:
              summary: "Out of memory or disk space: understudy@2"
              remedy: "Free disk space or memory, or consume or purge queues."
      - {alertname: UnderstudyResourceAlarm, eval_time: 35s, exp_alerts: []}

  - name: an unprotected pair raises a warning and then a critical alert, unless failover is paused
    interval: 5s
    input_series:
      - {series: 'understudy_active', values: 1x80}
      - {series: 'understudy_vhosts', values: 1x80}
      - {series: 'understudy_health{instance="a", site="exposed", cluster_id="exposed", verdict="ok"}', values: 0x80}
      - {series: 'understudy_link_protected{instance="a"}', values: 0x69 1x10}
      - {series: 'understudy_problem{instance="a", site="exposed", cluster_id="exposed", problem="exposed"}', values: 1x69 stale}
      - {series: 'understudy_health{instance="b", site="paused", cluster_id="paused", verdict="ok"}', values: 0x80}
      - {series: 'understudy_link_protected{instance="b"}', values: 0x80}
      - {series: 'understudy_problem{instance="b", site="paused", cluster_id="paused", problem="failover-paused"}', values: 1x80}
      - {series: 'understudy_health{instance="c", site="brief", cluster_id="brief", verdict="ok"}', values: 1x80}
      - {series: 'understudy_link_protected{instance="c"}', values: 1 0x3 1x75}
      - {series: 'understudy_health{instance="d", site="without-failover", cluster_id="without-failover", verdict="ok"}', values: 1x80}
    promql_expr_test:
      - expr: &unprotected count by (alertname, site, severity) (ALERTS{alertstate="firing", problem!="failover-paused"})
        eval_time: 30s
        exp_samples:
          - {labels: '{alertname="UnderstudyNotProtected", site="exposed", severity="warning"}', value: 1}
      - expr: *unprotected
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="UnderstudyNotProtected", site="exposed", severity="warning"}', value: 1}
          - {labels: '{alertname="UnderstudyNotProtected", site="exposed", severity="critical"}', value: 1}
      - {expr: *unprotected, eval_time: 6m, exp_samples: []}

  - name: each state raises exactly one alert
    interval: 5s
    input_series:
      - {series: 'understudy_active', values: 1x80}
      - {series: 'understudy_vhosts', values: 1x80}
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
      - {series: 'understudy_vhost_problem{vhost="v", problem="bridge-down"}', values: 1x20}
      - {series: 'understudy_vhost_problem{vhost="v", problem="bridge-waiting"}', values: 1x20}
      - {series: 'understudy_vhost_problem{vhost="v", problem="bridge-set-aside"}', values: 1x20}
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
      - {series: 'understudy_vhosts', values: 1x160}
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
      - {series: 'understudy_vhosts', values: 1x100}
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

  - name: an alert about a site keeps its labels when the cluster gets a new id
    interval: 10s
    input_series:
      - {series: 'understudy_problem{site="east", cluster_id="old", problem="backup-stale", severity="warning"}', values: 1x5 stale}
      - {series: 'understudy_problem{site="east", cluster_id="new", problem="backup-stale", severity="warning"}', values: _x6 1x5}
    promql_expr_test:
      - expr: &alerts ALERTS{alertstate="firing"}
        eval_time: 70s
        exp_samples:
          - {labels: 'ALERTS{alertname="UnderstudyBackupStale", alertstate="firing", site="east", problem="backup-stale", severity="warning"}', value: 1}

  - name: a vhost's problem raises only its own alert, which stays the same through a failover
    interval: 10s
    input_series:
      - {series: 'understudy_active{site="east"}', values: 1x11 stale}
      - {series: 'understudy_vhosts{site="east"}', values: 2x11 stale}
      - {series: 'understudy_problem{site="east", concerns="vhost", problem="queue-paused", severity="warning"}', values: 1x11 stale}
      - {series: 'understudy_vhost_problem{site="east", vhost="shop", problem="queue-paused", severity="warning"}', values: 1x11 stale}
      - {series: 'understudy_active{site="west"}', values: 0x13 1x40}
      - {series: 'understudy_vhosts{site="west"}', values: 0x13 2x40}
      - {series: 'understudy_vhost_problem{site="west", vhost="shop", problem="queue-paused", severity="warning"}', values: _x14 1x10 stale}
    promql_expr_test:
      - expr: *alerts
        eval_time: 110s
        exp_samples: &paused
          - {labels: 'ALERTS{alertname="UnderstudyVhostProblem", alertstate="firing", vhost="shop", problem="queue-paused", severity="warning"}', value: 1}
      - {expr: *alerts, eval_time: 130s, exp_samples: *paused}
      - {expr: *alerts, eval_time: 150s, exp_samples: *paused}
      - {expr: *alerts, eval_time: 8m, exp_samples: []}

  - name: the vhosts' metrics are missed at an active site, also for one node
    interval: 10s
    input_series:
      - {series: 'understudy_active{site="none"}', values: 1x20}
      - {series: 'understudy_active{site="some", instance="a"}', values: 1x20}
      - {series: 'understudy_active{site="some", instance="b"}', values: 1x20}
      - {series: 'understudy_vhosts{site="some", instance="a"}', values: 1x20}
      - {series: 'understudy_active{site="all"}', values: 1x20}
      - {series: 'understudy_vhosts{site="all"}', values: 0x20}
      - {series: 'understudy_active{site="standby"}', values: 0x20}
    promql_expr_test:
      - expr: count by (alertname, site) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="UnderstudyVhostMetricsAbsent", site="none"}', value: 1}
          - {labels: '{alertname="UnderstudyVhostMetricsAbsent", site="some"}', value: 1}

  - name: each limit raises an alert above four fifths, and neither below nor without a limit
    interval: 1m
    input_series:
      - {series: 'understudy_vhost_limit{vhost="near", limit="max-bytes"}', values: 1000x9}
      - {series: 'understudy_vhost_limit{vhost="near", limit="max-queues"}', values: 10x9}
      - {series: 'understudy_vhost_limit{vhost="near", limit="max-connections"}', values: 20x9}
      - {series: 'understudy_vhost_limit{vhost="near", limit="max-publish-rate"}', values: 100x9}
      - {series: 'understudy_vhost_limit{vhost="near", limit="max-connection-rate"}', values: 5x9}
      - {series: 'understudy_vhost_stored_bytes{vhost="near", fragment="0"}', values: 450x9}
      - {series: 'understudy_vhost_stored_bytes{vhost="near", fragment="1"}', values: 450x9}
      - {series: 'understudy_vhost_queues{vhost="near"}', values: 9x9}
      - {series: 'understudy_vhost_connections{vhost="near"}', values: 18x9}
      - {series: 'understudy_vhost_published_total{vhost="near"}', values: 0+5400x9}
      - {series: 'understudy_vhost_connections_opened_total{vhost="near", node="a"}', values: 0+270x9}
      - {series: 'understudy_vhost_limit{vhost="far", limit="max-bytes"}', values: 1000x9}
      - {series: 'understudy_vhost_limit{vhost="far", limit="max-queues"}', values: 10x9}
      - {series: 'understudy_vhost_limit{vhost="far", limit="max-connections"}', values: 0x9}
      - {series: 'understudy_vhost_limit{vhost="far", limit="max-publish-rate"}', values: 100x9}
      - {series: 'understudy_vhost_limit{vhost="far", limit="max-connection-rate"}', values: 5x9}
      - {series: 'understudy_vhost_stored_bytes{vhost="far"}', values: 700x9}
      - {series: 'understudy_vhost_queues{vhost="far"}', values: 7x9}
      - {series: 'understudy_vhost_connections{vhost="far"}', values: 0x9}
      - {series: 'understudy_vhost_published_total{vhost="far"}', values: 0+4200x9}
      - {series: 'understudy_vhost_connections_opened_total{vhost="far", node="a"}', values: 0+210x9}
      - {series: 'understudy_vhost_connections_opened_total{vhost="far", node="b"}', values: 0+210x9}
      - {series: 'understudy_vhost_stored_bytes{vhost="free"}', values: 1000000x9}
    promql_expr_test:
      - expr: &ofVhosts count by (alertname, vhost, limit, reason) (ALERTS{alertstate="firing", vhost!=""})
        eval_time: 8m
        exp_samples:
          - {labels: '{alertname="UnderstudyVhostNearLimit", vhost="near", limit="max-bytes"}', value: 1}
          - {labels: '{alertname="UnderstudyVhostNearLimit", vhost="near", limit="max-queues"}', value: 1}
          - {labels: '{alertname="UnderstudyVhostNearLimit", vhost="near", limit="max-connections"}', value: 1}
          - {labels: '{alertname="UnderstudyVhostNearLimit", vhost="near", limit="max-publish-rate"}', value: 1}
          - {labels: '{alertname="UnderstudyVhostNearLimit", vhost="near", limit="max-connection-rate"}', value: 1}

  - name: a backlog raises an alert if it keeps growing, and not if it is small, steady, shrinking or a burst
    interval: 1m
    input_series:
      - {series: 'understudy_vhost_messages_ready{vhost="growing"}', values: 0+500x30}
      - {series: 'understudy_vhost_messages_ready{vhost="small"}', values: 0+10x30}
      - {series: 'understudy_vhost_messages_ready{vhost="steady"}', values: 50000x30}
      - {series: 'understudy_vhost_messages_ready{vhost="shrinking"}', values: 50000-500x30}
      - {series: 'understudy_vhost_messages_ready{vhost="burst"}', values: 0x9 0+9000x8 72000-4000x11}
    promql_expr_test:
      - expr: count by (alertname, vhost) (max_over_time(ALERTS{alertstate="firing", vhost!=""}[30m]))
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="UnderstudyBacklogGrowing", vhost="growing"}', value: 1}

  - name: a position raises an alert if it falls behind or its reader is away, and not if it catches up or has nothing to read
    interval: 1m
    input_series:
      - {series: 'understudy_position_lag{vhost="slow"}', values: 0+500x30}
      - {series: 'understudy_position_readers{vhost="slow"}', values: 1x30}
      - {series: 'understudy_position_lag{vhost="away"}', values: 3x30}
      - {series: 'understudy_position_readers{vhost="away"}', values: 0x30}
      - {series: 'understudy_position_lag{vhost="replaying"}', values: 50000-500x30}
      - {series: 'understudy_position_readers{vhost="replaying"}', values: 1x30}
      - {series: 'understudy_position_lag{vhost="idle"}', values: 0x30}
      - {series: 'understudy_position_readers{vhost="idle"}', values: 0x30}
    promql_expr_test:
      - expr: count by (alertname, vhost) (max_over_time(ALERTS{alertstate="firing", vhost!=""}[30m]))
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="UnderstudyPositionBehind", vhost="slow"}', value: 1}
          - {labels: '{alertname="UnderstudyPositionBehind", vhost="away"}', value: 1}

  - name: new dead letters raise a passing alert, and neither expired nor old ones do
    interval: 1m
    input_series:
      - {series: 'understudy_vhost_dead_letters_total{vhost="failing", reason="rejected"}', values: 0x2 1x17}
      - {series: 'understudy_vhost_dead_letters_total{vhost="delaying", reason="expired"}', values: 0+100x20}
      - {series: 'understudy_vhost_dead_letters_total{vhost="new-leader", reason="rejected"}', values: _x2 70x17}
    promql_expr_test:
      - expr: *ofVhosts
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="UnderstudyDeadLetters", vhost="failing", reason="rejected"}', value: 1}
      - {expr: *ofVhosts, eval_time: 15m, exp_samples: []}
