# Prometheus alert rules for Understudy. List this file under rule_files, and scrape /metrics of every
# node of the primary and of the standby in a job whose name contains "understudy". Scrape /metrics/vhosts
# and the sidecars in other jobs. Give the nodes' targets a label "site", and if one Prometheus watches
# several deployments, a label "broker". docs/monitoring.md has the steps.
#
# An alert with the label "vhost" concerns only that vhost. It has no site, and keeps firing through a failover.
#
# The nodes decide what is a problem, and how severe it is, so the alerts always agree with
# "understudy problems". The label "problem" is a heading of docs/troubleshooting.md.
# Test after a change: promtool test rules alerts_test.yaml
groups:
  - name: understudy
    rules:
      - alert: UnderstudyDown
        expr: up{job=~".*understudy.*"} == 0
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} does not answer Prometheus"
          remedy: "Start the node, or repair the network."

      # This rule and the next need no living node.
      - alert: UnderstudyNoActiveSite
        expr: |
          group by (broker) (last_over_time(understudy_active[1d]))
            unless on (broker) understudy_active == 1
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "No node is known to serve clients"
          remedy: "Start the nodes. If a standby runs, understudy problems there shows how to fail over."

      - alert: UnderstudyMetricsAbsent
        expr: absent(understudy_active)
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "Prometheus has no metrics of any node"
          remedy: "Start the nodes, or repair the scrape job."

      - alert: UnderstudyPromoted
        expr: |
          max by (broker) (understudy_link_generation)
            > max by (broker) (max_over_time(understudy_link_generation[1d] offset 10m))
        labels:
          severity: warning
        annotations:
          summary: "A standby has become the primary"
          remedy: "Run understudy status there, which shows the time and the loss."

      - alert: UnderstudySidecarWaiting
        expr: understudy_sidecar_waiting_connections > 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "Applications at {{ $labels.instance }} are waiting for a node"
          remedy: "The sidecar's log says why each address fails. Start the nodes, or repair the network."

      # The second line catches a counter that has risen before its first scrape.
      - alert: UnderstudySidecarDiscardedPublishes
        expr: |
          increase(understudy_sidecar_discarded_publishes_total[10m]) > 0
            or (understudy_sidecar_discarded_publishes_total > 0 unless understudy_sidecar_discarded_publishes_total offset 10m)
        labels:
          severity: critical
        annotations:
          summary: "The sidecar at {{ $labels.instance }} has discarded publishes"
          remedy: "Find the vhost and the reason in the sidecar's log, and publish the messages again."

      - alert: UnderstudySidecarLostConnections
        expr: |
          increase(understudy_sidecar_lost_connections_total[10m]) > 0
            or (understudy_sidecar_lost_connections_total > 0 unless understudy_sidecar_lost_connections_total offset 10m)
        labels:
          severity: warning
        annotations:
          summary: "The sidecar at {{ $labels.instance }} has closed connections that could not resume"
          remedy: "Check that the applications have reconnected. The sidecar's log has the reason."

      - alert: UnderstudySidecarOverflow
        expr: |
          increase(understudy_sidecar_overflows_total[10m]) > 0
            or (understudy_sidecar_overflows_total > 0 unless understudy_sidecar_overflows_total offset 10m)
        labels:
          severity: warning
        annotations:
          summary: "The sidecar at {{ $labels.instance }} cannot keep the publishes that a standby is missing"
          remedy: "Restore replication, or raise the sidecar's --memory-limit."

      - alert: UnderstudyHealthUnknown
        expr: max by (broker, site) (understudy_health{verdict="unknown"}) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The health of site {{ $labels.site }} is unknown"
          remedy: "Run understudy status on each node."

      - alert: UnderstudyQuorumLost
        expr: max by (broker, site, problem, severity, nodes) (understudy_problem{problem="no-leader"})
        for: 10s
        annotations:
          summary: "A node of site {{ $labels.site }} has no quorum or no leader"
          remedy: "Start the unreachable nodes or repair the network: {{ $labels.nodes }}"

      - alert: UnderstudyGroupUnavailable
        expr: max by (broker, site, problem, severity, nodes) (understudy_problem{problem="group-without-quorum"})
        for: 10s
        annotations:
          summary: "Some vhosts of site {{ $labels.site }} are unavailable"
          remedy: "Start the unreachable nodes or repair the network: {{ $labels.nodes }}"

      - alert: UnderstudyPlacement
        expr: max by (broker, site, problem, severity, nodes) (understudy_problem{problem=~"too-few-replicas|node-not-promoted|rule-unmet|move-stuck|drain-blocked"})
        for: 1m
        annotations:
          summary: "Replicas of site {{ $labels.site }} are not where they should be"
          remedy: "Run understudy problems and understudy groups plan."

      - alert: UnderstudyRecentWritesLost
        expr: max by (broker, site, problem, severity, nodes) (understudy_problem{problem="recent-writes-lost"})
        for: 10s
        annotations:
          summary: "A group in site {{ $labels.site }} may have lost its last writes: with sync: memory, even confirmed messages"
          remedy: "Publish the messages from just before the failure again, and check the standby."

      - alert: UnderstudyNodeUnreachable
        expr: max by (broker, site, problem, severity, nodes) (understudy_problem{problem=~"node-silent|partition"})
        for: 30s
        annotations:
          summary: "Unreachable: {{ $labels.nodes }}"
          remedy: "Start the node, or repair the network between the peer ports."

      - alert: UnderstudyNodeNotServing
        expr: max by (broker, site, problem, severity, nodes) (understudy_problem{problem=~"not-ready|node-excluded|group-stalled|group-stopped"})
        for: 30s
        annotations:
          summary: "Running, but not serving: {{ $labels.nodes }}"
          remedy: "Check the node's log, disk and data directory."

      - alert: UnderstudyResourceAlarm
        expr: max by (broker, site, problem, severity, nodes) (understudy_problem{problem=~"memory|disk|read-only"})
        for: 10s
        annotations:
          summary: "Out of memory or disk space: {{ $labels.nodes }}"
          remedy: "Free disk space or memory, or consume or purge queues."

      - alert: UnderstudyDiskSlow
        expr: max by (broker, site, problem, severity, nodes) (understudy_problem{problem="disk-slow"})
        for: 30s
        annotations:
          summary: "Slow disk: {{ $labels.nodes }}"
          remedy: "Check the volume of the data directory for faults, exhausted I/O limits and other users."

      - alert: UnderstudyClockSkew
        expr: max by (broker, site, problem, severity, nodes) (understudy_problem{problem=~"clock-skew|cluster-time"})
        for: 30s
        annotations:
          summary: "The clocks of site {{ $labels.site }} differ"
          remedy: "Synchronise the hosts' clocks with NTP."

      - alert: UnderstudyPrimaryUnreachable
        expr: max by (broker, site, problem, severity, nodes) (understudy_problem{problem="primary-unreachable"})
        for: 10s
        annotations:
          summary: "Standby {{ $labels.site }} cannot reach its primary"
          remedy: "Repair the primary or the network, or run understudy problems at the standby for the command that fails over."

      - alert: UnderstudyReplicationStopped
        expr: max by (broker, site, problem, severity, nodes) (understudy_problem{problem=~"standby-absent|link-refused|link-halted|hold-running-out"})
        for: 30s
        annotations:
          summary: "Replication has stopped in site {{ $labels.site }}"
          remedy: "Start the standby, and check its network and its token."

      - alert: UnderstudyReplicationLag
        expr: max by (broker, site, problem, severity, nodes) (understudy_problem{problem="standby-lagging"})
        for: 30s
        annotations:
          summary: "The standby is more than 5 seconds behind"
          remedy: "Check the bandwidth between the sites, and the standby's disks."

      - alert: UnderstudyOtherSiteUnhealthy
        expr: max by (broker, site, problem, severity, nodes) (understudy_problem{problem=~"standby-unhealthy|primary-unhealthy"})
        for: 30s
        annotations:
          summary: "The counterpart of site {{ $labels.site }} reports a problem"
          remedy: "Run understudy problems on the other cluster."

      - alert: UnderstudyConfirmsBlocked
        expr: max by (broker, site, problem, severity, nodes) (understudy_problem{problem="confirms-blocked"})
        for: 10s
        annotations:
          summary: "Publisher confirms wait for a standby that does not keep up"
          remedy: "Restore replication, or change the mode that understudy standby mode shows."

      - alert: UnderstudyConfirmsDegraded
        expr: max by (broker, site, problem, severity, nodes) (understudy_problem{problem="confirms-degraded"})
        for: 30s
        annotations:
          summary: "A failover can lose confirmed messages despite the replication mode"
          remedy: "Restore replication."

      - alert: UnderstudyNotProtected
        expr: |
          group by (broker, site) (understudy_health and on (job, instance) understudy_link_protected == 0
            unless on (cluster_id) understudy_problem{problem=~"failover-paused|fenced"})
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "Automatic failover is not possible for site {{ $labels.site }}"
          remedy: "Run understudy standby status, which begins with the reason. Restore the standby and the witness."

      - alert: UnderstudyNotProtected
        expr: |
          group by (broker, site) (understudy_health and on (job, instance) understudy_link_protected == 0
            unless on (cluster_id) understudy_problem{problem=~"failover-paused|fenced"})
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Automatic failover is not possible for site {{ $labels.site }}"
          remedy: "Run understudy standby status, which begins with the reason. Restore the standby and the witness."

      - alert: UnderstudySplitBrain
        expr: max by (broker, site, problem, severity, nodes) (understudy_problem{problem="split-brain"})
        for: 10s
        annotations:
          summary: "Two clusters may be serving clients"
          remedy: "Stop the former primary, or let the promoted cluster reach it, which makes it refuse clients."

      - alert: UnderstudyFormerPrimary
        expr: max by (broker, site, problem, severity, nodes) (understudy_problem{problem=~"fenced|lost-tail"})
        for: 30s
        annotations:
          summary: "A former primary has not rejoined as a standby"
          remedy: "Recover its unreplicated messages with understudy standby lost-tail, then run understudy standby rejoin against the promoted cluster."

      - alert: UnderstudyBackupStale
        expr: max by (broker, site, problem, severity, nodes) (understudy_problem{problem="backup-stale"})
        for: 30s
        annotations:
          summary: "The backup of site {{ $labels.site }} is stale"
          remedy: "See understudy backup show, or check the job that should run understudy backup run."

      # Every problem of the cluster that has no rule above, including those of later releases.
      - alert: UnderstudyProblem
        expr: |
          max by (broker, site, problem, severity, nodes) (understudy_problem{
            concerns!="vhost",
            problem!~"no-leader|node-silent|partition|not-ready|node-excluded|group-stalled|group-stopped|memory|disk",
            problem!~"read-only|disk-slow|clock-skew|cluster-time|primary-unreachable|standby-absent|link-refused|link-halted",
            problem!~"hold-running-out|standby-lagging|standby-unhealthy|primary-unhealthy|confirms-blocked|confirms-degraded",
            problem!~"group-without-quorum|too-few-replicas|node-not-promoted|rule-unmet|move-stuck|drain-blocked|recent-writes-lost",
            problem!~"exposed|split-brain|fenced|lost-tail|backup-stale"})
        for: 1m
        annotations:
          summary: "Site {{ $labels.site }} has the problem {{ $labels.problem }}"
          remedy: "Run understudy problems, which shows the cause and the remedy."

      # Without this, a wrong password would silence all rules below.
      - alert: UnderstudyVhostMetricsAbsent
        expr: |
          count by (broker, site) (understudy_active == 1)
            unless count by (broker, site) (understudy_vhosts) >= count by (broker, site) (understudy_active == 1)
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "Prometheus cannot read the vhosts' metrics at site {{ $labels.site }}, so their problems raise no alert"
          remedy: "Scrape /metrics/vhosts on each node's admin port, as a user with the tag monitoring."

      - alert: UnderstudyBridgeStuck
        expr: max by (broker, vhost, problem, severity) (understudy_vhost_problem{problem=~"bridge-down|bridge-waiting|bridge-set-aside"})
        for: 30s
        keep_firing_for: 2m
        annotations:
          summary: "A shovel or federation link of vhost {{ $labels.vhost }} is stuck"
          remedy: "Fix the error that understudy problems shows."

      - alert: UnderstudyVhostProblem
        expr: max by (broker, vhost, problem, severity) (understudy_vhost_problem{problem!~"bridge-down|bridge-waiting|bridge-set-aside"})
        for: 1m
        keep_firing_for: 2m
        annotations:
          summary: "Vhost {{ $labels.vhost }} has the problem {{ $labels.problem }}"
          remedy: "Run understudy problems, which shows the cause and the remedy."

      # max-connection-rate applies to each node.
      - alert: UnderstudyVhostNearLimit
        expr: |
          (
               label_replace(sum by (broker, vhost) (understudy_vhost_stored_bytes), "limit", "max-bytes", "", "")
            or label_replace(sum by (broker, vhost) (understudy_vhost_queues), "limit", "max-queues", "", "")
            or label_replace(sum by (broker, vhost) (understudy_vhost_connections), "limit", "max-connections", "", "")
            or label_replace(sum by (broker, vhost) (rate(understudy_vhost_published_total[2m])), "limit", "max-publish-rate", "", "")
            or label_replace(max by (broker, vhost) (sum by (broker, vhost, node) (rate(understudy_vhost_connections_opened_total[2m]))),
                 "limit", "max-connection-rate", "", "")
          ) / max by (broker, vhost, limit) (understudy_vhost_limit) > 0.8
        for: 3m
        keep_firing_for: 2m
        labels:
          severity: warning
        annotations:
          summary: "Vhost {{ $labels.vhost }} uses {{ $value | humanizePercentage }} of its limit {{ $labels.limit }}"
          remedy: "Reduce the use, or raise the limit with understudy vhosts limits set."

      - alert: UnderstudyBacklogGrowing
        expr: |
          sum by (broker, vhost) (understudy_vhost_messages_ready) > 1000
            > sum by (broker, vhost) (understudy_vhost_messages_ready offset 5m)
        for: 15m
        keep_firing_for: 2m
        labels:
          severity: warning
        annotations:
          summary: "The backlog of vhost {{ $labels.vhost }} has grown for 15 minutes, to {{ $value | humanize }} messages"
          remedy: "Find the queue with understudy queues list --only growing. Repair or add consumers."

      - alert: UnderstudyPositionBehind
        expr: |
          max by (broker, vhost, stream, position) (understudy_position_lag) > 1000
            > max by (broker, vhost, stream, position) (understudy_position_lag offset 5m)
          or max by (broker, vhost, stream, position) (understudy_position_lag) > 0
            and max by (broker, vhost, stream, position) (understudy_position_readers) == 0
        for: 15m
        keep_firing_for: 2m
        labels:
          severity: warning
        annotations:
          summary: "Position {{ $labels.position }} of stream {{ $labels.stream }} in vhost {{ $labels.vhost }} is {{ $value | humanize }} messages behind"
          remedy: "Start or repair its reader. If nobody needs it, delete it with understudy positions delete."

      # Expiry is left out, because applications delay messages with it.
      - alert: UnderstudyDeadLetters
        expr: sum by (broker, vhost, reason) (increase(understudy_vhost_dead_letters_total{reason!="expired"}[10m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "Vhost {{ $labels.vhost }} has new dead letters, with the reason {{ $labels.reason }}"
          remedy: "Find them with understudy queues list --only dead-letters. Repair the consumer, and move them back."
