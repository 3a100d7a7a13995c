package telemetry

import (
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// The label values of the state metrics. The current state has the value 1, and the others 0.
var (
	verdicts          = []string{api.VerdictOK, api.VerdictUnknown, api.Warning, api.Critical}
	nodeStates        = []string{api.NodeRunning, api.NodeNotReady, api.NodeExcluded, api.NodeUnreachable, api.NodeUnknown}
	replicationStates = []string{
		api.ReplicationOK, api.ReplicationLagging, api.ReplicationDisconnected,
		api.ReplicationRefused, api.ReplicationHalted, api.ReplicationUnknown,
	}
)

// healthCollector renders the verdict of the health model at each scrape.
type healthCollector struct {
	cluster func() string
	status  func() api.Status

	verdict, problem, active, member, voters, reachable, tolerated, replication, lag, unreachable *prometheus.Desc
	historyReach, historyBytes, historyLimit                                                      *prometheus.Desc

	// vhostProblem is problem with one more label. It is not described, because a registry refuses two sets of labels for a name.
	vhostProblem *prometheus.Desc
}

const helpProblem = "Current problems, as listed by understudy problems, with one id for those of security. " +
	"Those of a single vhost have the label concerns. Absent if there is none."

// WatchHealth adds the verdict of the health model. cluster returns the cluster's id.
func (m *Metrics) WatchHealth(cluster func() string, status func() api.Status) error {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc("understudy_"+name, help, append(labels, "cluster_id"), nil)
	}
	return m.registry.Register(contained{&healthCollector{
		cluster: cluster, status: status,
		verdict: desc("health", "1 for this node's verdict on its cluster: ok, unknown, warning or critical. "+
			"The problems of single vhosts do not count.", "verdict"),
		problem:      desc("problem", helpProblem, "problem", "severity", "nodes"),
		vhostProblem: desc("problem", helpProblem, "problem", "severity", "nodes", "concerns"),
		active:       desc("active", "1 if this node serves clients now; 0 on a standby and on a fenced cluster."),
		member:       desc("member_state", "1 for the state of each member, as this node sees it.", "member", "state"),
		voters:       desc("quorum_voters", "Voters of the system group."),
		reachable:    desc("quorum_reachable_voters", "Voters that this node reaches, itself included."),
		tolerated: desc("quorum_tolerated_failures",
			"Nodes that may still fail before a group loses its quorum; negative if one is lost or not known."),
		replication: desc("replication_state", "1 for the state of replication to each standby, or from the primary.", "remote", "state"),
		lag: desc("replication_lag_seconds",
			"Age of the oldest entry that the standby is missing. Absent if it is not known.", "remote"),
		historyReach: desc("history_reach_seconds",
			"How far back this node can search the message history; equal to history-hours if nothing is missing."),
		historyBytes: desc("history_bytes", "Disk space that the message history uses, and gives back when the disk fills."),
		historyLimit: desc("history_limit_bytes", "Disk space that the message history may use at present."),
		unreachable: prometheus.NewDesc("rabbitmq_unreachable_cluster_peers_count",
			"Cluster members that this node cannot reach.", nil, nil),
	}, m.logger})
}

// Describe implements prometheus.Collector.
func (c *healthCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{
		c.verdict, c.problem, c.active, c.member, c.voters, c.reachable, c.tolerated, c.replication, c.lag, c.unreachable,
		c.historyReach, c.historyBytes, c.historyLimit,
	} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (c *healthCollector) Collect(ch chan<- prometheus.Metric) {
	s, cluster := c.status(), c.cluster()
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, slices.Concat(labels, []string{cluster})...)
	}
	oneOf := func(d *prometheus.Desc, values []string, is string, labels ...string) {
		for _, v := range values {
			gauge(d, truth(v == is), slices.Concat(labels, []string{v})...)
		}
	}
	oneOf(c.verdict, verdicts, s.ClusterVerdict())
	gauge(c.active, truth(s.Active))
	gauge(c.voters, float64(s.Quorum.Voters))
	gauge(c.reachable, float64(s.Quorum.Reachable))
	gauge(c.tolerated, float64(s.Quorum.Tolerates))
	unreachable := 0.0
	for _, n := range s.Nodes {
		oneOf(c.member, nodeStates, n.State, n.Name)
		unreachable += truth(n.State == api.NodeUnreachable)
		if h := n.History; h != nil && n.Name == s.Node {
			gauge(c.historyReach, h.Seconds)
			gauge(c.historyBytes, float64(h.Bytes))
			gauge(c.historyLimit, float64(h.LimitBytes))
		}
	}
	ch <- prometheus.MustNewConstMetric(c.unreachable, prometheus.GaugeValue, unreachable)
	for _, r := range s.Replication {
		oneOf(c.replication, replicationStates, r.State, r.Name)
		if r.LagSeconds != nil {
			gauge(c.lag, *r.LagSeconds, r.Name)
		}
	}
	for labels, n := range countProblems(s.ClusterProblems()) {
		gauge(c.problem, n, labels[:]...)
	}
	for labels, n := range countProblems(vhostProblems(&s)) {
		gauge(c.vhostProblem, n, append(labels[:], "vhost")...)
	}
}

func vhostProblems(s *api.Status) []api.Problem {
	return slices.DeleteFunc(slices.Clone(s.Problems), func(p api.Problem) bool { return p.Vhost == "" })
}

// countProblems counts by id, severity and nodes. No label names a vhost or a file, because /metrics needs no password.
func countProblems(problems []api.Problem) map[[3]string]float64 {
	counts := map[[3]string]float64{}
	for _, p := range api.PublicProblems(problems) {
		counts[[3]string{p.ID, p.Severity, strings.Join(p.Nodes, ",")}]++
	}
	return counts
}
