package telemetry

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
)

// Link is a node's state of replication between clusters.
type Link struct {
	Role       string // primary, standby, promoted
	Generation uint64
	Fenced     bool
	SplitBrain bool
	Waiting    int     // vhosts whose publishers on this node wait for a standby or a switchover
	Seed       float64 // the progress of a running initial snapshot, from 0 to 1
	Groups     []LinkGroup
	Readers    []LinkReader
	Holds      []LinkHold
	Confirms   []LinkConfirms
}

// LinkGroup is the replication state of one Raft group on a standby.
type LinkGroup struct {
	Group       uint64
	State       string
	Position    uint64
	LagEntries  uint64
	LagSeconds  float64
	ContactAge  float64 // negative if the primary has never replied
	CompleteAge float64 // negative: not known
	Mismatches  uint64
}

// LinkReader is how far a standby lies behind in a group.
type LinkReader struct {
	Name          string
	Group, Behind uint64
}

// LinkHold describes the log that is retained for a standby.
type LinkHold struct {
	Name, State string
	Bytes, Left int64
}

// LinkConfirms describes a data group's synchronous replication: its mode (off, up or degraded),
// and the time that it has spent degraded.
type LinkConfirms struct {
	Group           uint64
	Mode            string
	DegradedSeconds float64
}

// The label values of the state metrics. The current state has the value 1, and the others 0.
var (
	linkRoles    = []string{"primary", "standby", "promoted"}
	linkStates   = []string{"idle", "seeding", "following", "waiting", "halted"}
	holdStates   = []string{"reserved", "extended", "lost"}
	confirmModes = []string{"off", "up", "degraded"}
)

// linkCollector reads the state of replication between clusters at each scrape.
type linkCollector struct {
	read func() Link

	role, state, position, lagEntries, lagSeconds, contactAge, complete, readers, behind *prometheus.Desc
	holdBytes, holdLeft, holdState, confirms, degraded, generation, fenced               *prometheus.Desc
	split, mismatch, seed, waiting                                                       *prometheus.Desc
}

var _ prometheus.Collector = (*linkCollector)(nil)

func newLinkCollector(read func() Link) *linkCollector {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc("understudy_link_"+name, help, labels, nil)
	}
	return &linkCollector{
		read:       read,
		role:       desc("role", "1 for the cluster's role in replication.", "role"),
		state:      desc("follower_state", "1 for the state of replication of each Raft group on this standby node.", "group", "state"),
		position:   desc("position_index", "Last entry of the primary's log that was replayed.", "group"),
		lagEntries: desc("lag_entries", "Entries that the primary is known to have and this node is missing.", "group"),
		lagSeconds: desc("lag_seconds", "Age of the oldest missing entry, or time since the primary last confirmed its position.", "group"),
		contactAge: desc("contact_age_seconds", "Time since the last request that the primary answered.", "group"),
		complete: desc("complete_age_seconds",
			"Age of the recovery point (RPO): a failover now loses at most the confirms of this period.", "group"),
		readers:   desc("readers", "Standbys and backups that have connected to this node."),
		behind:    desc("reader_behind_entries", "Entries that this node has and a standby is missing.", "reader", "group"),
		holdBytes: desc("hold_bytes", "Size of the log that is retained for a standby.", "reader"),
		holdLeft:  desc("hold_left_bytes", "Bytes by which the log may grow before retention for a standby ends.", "reader"),
		holdState: desc("hold_state", "1 for the state of log retention for a standby.", "reader", "state"),
		confirms: desc("confirm_mode", "1 for each Raft group's current mode of waiting for a standby before it confirms.",
			"group", "mode"),
		degraded:   desc("degraded_seconds_total", "Time during which confirms did not wait for the standby despite a policy.", "group"),
		generation: desc("generation", "Number of promotions in this cluster's history."),
		fenced:     desc("fenced", "1 if the cluster is fenced after a switchover or failover."),
		split:      desc("split_brain_suspected", "1 if two clusters may be serving clients."),
		mismatch:   desc("hash_mismatch_total", "Differences found between the primary's history and this standby's.", "group"),
		waiting:    desc("publishers_wait", "Vhosts whose publishers are blocked on this node, for a standby or a switchover."),
		seed:       desc("seed_progress_ratio", "Downloaded share of the initial snapshot."),
	}
}

// WatchLink adds the metrics of replication between clusters.
func (m *Metrics) WatchLink(read func() Link) error {
	return m.registry.Register(contained{newLinkCollector(read), m.logger})
}

// Describe implements prometheus.Collector: the metrics are described as they are collected.
func (c *linkCollector) Describe(ch chan<- *prometheus.Desc) { prometheus.DescribeByCollect(c, ch) }

// Collect implements prometheus.Collector.
func (c *linkCollector) Collect(ch chan<- prometheus.Metric) {
	l := c.read()
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	oneOf := func(d *prometheus.Desc, words []string, is string, labels ...string) {
		for _, w := range words {
			gauge(d, truth(w == is), append(append([]string{}, labels...), w)...)
		}
	}
	oneOf(c.role, linkRoles, l.Role)
	gauge(c.generation, float64(l.Generation))
	gauge(c.fenced, truth(l.Fenced))
	gauge(c.split, truth(l.SplitBrain))
	gauge(c.seed, l.Seed)
	gauge(c.waiting, float64(l.Waiting))
	gauge(c.readers, float64(readerCount(l.Readers)))
	for _, g := range l.Groups {
		id := strconv.FormatUint(g.Group, 10)
		oneOf(c.state, linkStates, g.State, id)
		gauge(c.position, float64(g.Position), id)
		gauge(c.lagEntries, float64(g.LagEntries), id)
		gauge(c.lagSeconds, g.LagSeconds, id)
		if g.ContactAge >= 0 {
			gauge(c.contactAge, g.ContactAge, id)
		}
		if g.CompleteAge >= 0 {
			gauge(c.complete, g.CompleteAge, id)
		}
		ch <- prometheus.MustNewConstMetric(c.mismatch, prometheus.CounterValue, float64(g.Mismatches), id)
	}
	for _, r := range l.Readers {
		gauge(c.behind, float64(r.Behind), r.Name, strconv.FormatUint(r.Group, 10))
	}
	for _, h := range l.Holds {
		gauge(c.holdBytes, float64(h.Bytes), h.Name)
		if h.Left >= 0 {
			gauge(c.holdLeft, float64(h.Left), h.Name)
		}
		oneOf(c.holdState, holdStates, h.State, h.Name)
	}
	for _, x := range l.Confirms {
		id := strconv.FormatUint(x.Group, 10)
		oneOf(c.confirms, confirmModes, x.Mode, id)
		ch <- prometheus.MustNewConstMetric(c.degraded, prometheus.CounterValue, x.DegradedSeconds, id)
	}
}

func readerCount(readers []LinkReader) int {
	names := map[string]bool{}
	for _, r := range readers {
		names[r.Name] = true
	}
	return len(names)
}
