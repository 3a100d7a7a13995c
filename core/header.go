package core

import "github.com/understudy-mq/understudy/core/entry"

type headerRow struct {
	Stamp    int64  // newest stamp applied, Unix ms
	Leader   uint64 // node that sent the last LeaderUp
	Term     uint64
	Vhosts   uint32 // number of the last vhost
	Sessions uint64 // id of the last session

	Generation uint64 // how often the cluster was promoted
	Chunks     uint64 // number of the last chunk of deduplication ids
	Level      uint64 // the feature level that may be needed to read the log
	Predates   bool   // the group had a level without feature.ProtectedReports, and has it now
	Relaxes    bool   // the group has the durability class "confirmed"
	Timeout    int64  // the default acknowledgement timeout in ms; 0 for consumerTimeout

	Quotas entry.Quotas // a zero field selects its default

	Overdrawn bool // a relaxed entry has renewed a reserve since the last sync point; see node_reserve.go

	Rules entry.QuorumRules

	Tagged bool // TagsReportReaders was true before the group gained feature.PermittedReaders

	Inherited uint64 // Sessions at the last promotion; the former primary's later sessions were lost

	LastResume int64 // the stamp at which a leased session was last resumed

	// Topology counts the new queues, bindings and policies, and wraps around. InheritedTopology is its value at the
	// last promotion.
	Topology, InheritedTopology uint32

	WatchesStalls bool  // see entry.WatchStalls
	Unchecked     int64 // the stamp of the clients' first batch since the last Tick, or 0
	StallEnded    int64 // the stamp up to which downtime was last counted

	ClusterMode string // the cluster's replication mode, from entry.ReplicationMode
	ModeAsOf    int64

	Clients entry.ClientRules
}

type header struct {
	meta
	headerRow
}

func (*header) key(dst []byte) []byte { return keyOf(dst, tableHeader) }
func (h *headerRow) code(c *rowCoder) {
	c.i64(&h.Stamp)
	c.u64(&h.Leader)
	c.u64(&h.Term)
	c.u32(&h.Vhosts)
	c.u64(&h.Sessions)
	c.u64(&h.Generation)
	c.u64(&h.Chunks)
	c.u64(&h.Level)
	forClients := h.Clients != entry.ClientRules{}
	checks := h.Unchecked != 0 || h.StallEnded != 0 || forClients
	hasMode := h.ClusterMode != "" || h.ModeAsOf != 0 || checks
	forLeases := h.LastResume != 0 || h.Topology != 0 || h.InheritedTopology != 0 || hasMode
	hasRules := h.Rules != entry.QuorumRules{} || h.Inherited != 0 || forLeases
	hasQuotas := h.Quotas != entry.Quotas{} || hasRules
	if c.tail(h.Predates || h.Relaxes || h.Overdrawn || h.Tagged || h.WatchesStalls || h.Timeout != 0 || hasQuotas) {
		c.booleans(&h.Predates, &h.Relaxes, &h.Overdrawn, &h.Tagged, &h.WatchesStalls)
	}
	if c.tail(h.Timeout != 0 || hasQuotas) {
		c.i64(&h.Timeout)
	}
	if c.tail(hasQuotas) {
		c.quotas(&h.Quotas)
	}
	if c.tail(hasRules) {
		c.booleans(&h.Rules.NackCounts, &h.Rules.RequeueToBack, &h.Rules.HasLimit, &h.Rules.TimeoutReleases)
		c.i64(&h.Rules.Limit)
	}
	if c.tail(h.Inherited != 0 || forLeases) {
		c.u64(&h.Inherited)
	}
	if c.tail(forLeases) {
		c.i64(&h.LastResume)
		c.u32(&h.Topology)
		c.u32(&h.InheritedTopology)
	}
	if c.tail(hasMode) {
		c.str(&h.ClusterMode)
		c.i64(&h.ModeAsOf)
	}
	if c.tail(checks) {
		c.i64(&h.Unchecked)
		c.i64(&h.StallEnded)
	}
	if c.tail(forClients) {
		c.u32(&h.Clients.Prefetch)
		c.boolean(&h.Clients.RelaxedChecks)
	}
}

// localRow is state of this cluster that is not replicated to a standby.
type localRow struct {
	ClusterID string
	Addresses []NodeAddress // by node
}

type local struct {
	meta
	localRow
}

func (*local) key(dst []byte) []byte { return keyOf(dst, tableLocal) }
func (l *localRow) code(c *rowCoder) {
	c.str(&l.ClusterID)
	c.addresses(&l.Addresses)
}
