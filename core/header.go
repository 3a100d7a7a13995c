package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
)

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

func (*header) key(dst []byte) []byte { return codec.Key(dst, tableHeader) }
func (h *headerRow) code(c *codec.Coder) {
	c.I64(&h.Stamp)
	c.U64(&h.Leader)
	c.U64(&h.Term)
	c.U32(&h.Vhosts)
	c.U64(&h.Sessions)
	c.U64(&h.Generation)
	c.U64(&h.Chunks)
	c.U64(&h.Level)
	forClients := h.Clients != entry.ClientRules{}
	checks := h.Unchecked != 0 || h.StallEnded != 0 || forClients
	hasMode := h.ClusterMode != "" || h.ModeAsOf != 0 || checks
	forLeases := h.LastResume != 0 || h.Topology != 0 || h.InheritedTopology != 0 || hasMode
	hasRules := h.Rules != entry.QuorumRules{} || h.Inherited != 0 || forLeases
	hasQuotas := h.Quotas != entry.Quotas{} || hasRules
	if c.Tail(h.Predates || h.Relaxes || h.Overdrawn || h.Tagged || h.WatchesStalls || h.Timeout != 0 || hasQuotas) {
		c.Bools(&h.Predates, &h.Relaxes, &h.Overdrawn, &h.Tagged, &h.WatchesStalls)
	}
	if c.Tail(h.Timeout != 0 || hasQuotas) {
		c.I64(&h.Timeout)
	}
	if c.Tail(hasQuotas) {
		codeQuotas(c, &h.Quotas)
	}
	if c.Tail(hasRules) {
		c.Bools(&h.Rules.NackCounts, &h.Rules.RequeueToBack, &h.Rules.HasLimit, &h.Rules.TimeoutReleases)
		c.I64(&h.Rules.Limit)
	}
	if c.Tail(h.Inherited != 0 || forLeases) {
		c.U64(&h.Inherited)
	}
	if c.Tail(forLeases) {
		c.I64(&h.LastResume)
		c.U32(&h.Topology)
		c.U32(&h.InheritedTopology)
	}
	if c.Tail(hasMode) {
		c.Text(&h.ClusterMode)
		c.I64(&h.ModeAsOf)
	}
	if c.Tail(checks) {
		c.I64(&h.Unchecked)
		c.I64(&h.StallEnded)
	}
	if c.Tail(forClients) {
		c.U32(&h.Clients.Prefetch)
		c.Bool(&h.Clients.RelaxedChecks)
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

func (*local) key(dst []byte) []byte { return codec.Key(dst, tableLocal) }
func (l *localRow) code(c *codec.Coder) {
	c.Text(&l.ClusterID)
	codeAddresses(c, &l.Addresses)
}
