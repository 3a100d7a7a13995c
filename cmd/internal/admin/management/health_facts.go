package management

import (
	"context"
	"encoding/json"
	"net"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/complete"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/health"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/replication"
)

// acceptedParameter is the global parameter that lists the ids of accepted warnings.
const acceptedParameter = "accepted-warnings"

// Link is the node's part in replication between clusters.
type Link interface {
	// Facts returns the state of replication for the health checks. It never waits for a Raft group.
	Facts() health.Link
	// ProbeFence returns nil if the primary would accept this standby's switchover.
	ProbeFence(ctx context.Context) error
	// WithProgress adds the role and the state of a running promotion to the report on whether this
	// standby can be promoted.
	WithProgress(api.LinkPlan) api.LinkPlan
	// ConfirmedFences and AdoptFences share between the nodes the addresses at which a former primary
	// has confirmed that it is fenced.
	ConfirmedFences() []string
	AdoptFences(addresses []string)
	// These five supply a health.Survey.
	Unforced(standby string) bool
	Roster() []api.LinkSite
	Modes(ctx context.Context) []api.VhostMode
	SynchronousSince(standby string) map[string]time.Time
	Connections(ctx context.Context, standby string) *api.PlanConnections
	// ChangeMode runs a change that may weaken a replication mode, or returns why that is unsafe now.
	ChangeMode(ctx context.Context, change func() error) error
	// Forget stops retaining the log for a standby or backup, and reports whether it was retained.
	Forget(name string) bool
}

// facts collects this node's input for the health checks. It never waits for a stalled group.
func (h *Health) facts() *health.Facts {
	alarms := h.o.Alarms.Metrics()
	process := h.o.Process()
	f := &health.Facts{
		Cluster: h.clusterFacts(), Placement: h.placementFacts(), Link: h.o.Link.Facts(), Clocks: h.clocks(), Port: h.peerPort(),
		PlainPorts:   plainClientPorts(h.o.Node.Listeners()),
		Memory:       health.Resource{Alarm: alarms.Memory, Bytes: process.ResidentBytes, Limit: int64(alarms.MemoryLimitBytes)},
		Disk:         health.Resource{Alarm: alarms.Disk, Bytes: process.DiskFreeBytes, Limit: int64(alarms.DiskLimitBytes)},
		Certificates: certificates(&h.o.Config, api.NodeName(h.o.Groups.Self())), Guest: h.hasGuest(), Accepted: h.acceptedWarnings(),
		Bridges: h.o.Bridges.Status(), LostMessages: h.lost(), BackupAgeMax: h.o.Settings.Now().BackupAgeLimit(),
		Work: map[uint64]core.Work{}, Limits: h.o.Limits.Reached(), Panics: panics.Recorded(h.o.Logger),
		FailingTasks: h.o.Tasks.Failing(),
	}
	f.WeakAdministrators = h.weakAdministrators()
	f.Site = h.o.Settings.Now().SiteName
	f.HistoryWindow = h.o.Settings.Now().HistoryWindow()
	f.Capacity = h.o.Capacity()
	f.Budgets = h.o.Budgets()
	f.History = h.historyReach()
	if full, why := h.o.Groups.Node().ReadOnly(); full {
		f.ReadOnly = why
	}
	for _, x := range h.o.Config.RabbitMQ.Findings() {
		f.Unhonoured = append(f.Unhonoured, health.Unhonoured{Key: x.Key, Text: x.String()})
	}
	for _, x := range h.o.Config.RabbitMQ.Overridden() {
		if x.Lasts() {
			f.Unhonoured = append(f.Unhonoured, health.Unhonoured{Text: x.String() + ". It is ignored, so " + x.Consequence()})
		}
	}
	f.Damage = h.o.Damage.Status()
	encryption := h.o.Encryption.Last()
	f.PlainBytes = encryption.PlainBytes
	f.KeyError = encryption.KeyError
	f.LoginProbes = h.o.Identities.Status().Probes
	f.LocalLogins = slices.Contains(h.o.Config.AuthOrder(), "local")
	f.ClientPorts, f.PublicPorts = clientPorts(h.o.Node.Listeners())
	f.MessageBytesMax = h.o.Settings.Now().MaxMessageBytes
	f.HasWitness = h.o.Config.Witness != ""
	f.Rejoin = h.o.Rejoin.Status()
	f.Link.RejoinRefusal = h.o.Rejoin.Refusal()
	f.LostTails = h.o.Rejoin.LostTails()
	f.BackupAge = h.o.Backup.Age()
	f.BackupWasContinuous = h.o.Backup.Continuous()
	f.AutoBackup = h.o.AutoBackup.Facts()
	if h.o.Unapplied != nil {
		f.Unapplied = h.o.Unapplied()
	}
	summaries := map[uint64]map[string]string{}
	for _, m := range f.Members {
		if m.Report != nil && !m.Failed {
			summaries[m.ID] = m.Report.Settings
		}
	}
	f.Unapplied = slices.Concat(f.Unapplied, h.o.Settings.NotInForce(summaries))
	for _, g := range h.o.Groups.All() {
		h.o.Groups.TryView(g, func(m *core.View) {
			f.Work[g] = m.Work()
			f.Loops = append(f.Loops, m.Loops()...)
			f.Paused = append(f.Paused, m.PausedQueues()...)
			f.Overtaken = append(f.Overtaken, m.OvertakenPositions()...)
			f.Stranded = append(f.Stranded, m.StrandedLetters()...)
			f.Conflicts = append(f.Conflicts, m.SessionConflicts()...)
			f.Ignored = append(f.Ignored, m.IgnoredArguments()...)
		})
		f.ShortExpiries = append(f.ShortExpiries, h.shortExpiries(g)...)
	}
	return f
}

// shortExpiries returns a group's queues in which a short TTL may have kept a message from a consumer
// of another fragment. A fragment without a replica on this node counts as having consumers.
func (h *Health) shortExpiries(group uint64) (list []core.ShortExpiry) {
	h.o.Groups.TryView(group, func(m *core.View) { list = m.ShortExpiries() })
	return slices.DeleteFunc(list, func(x core.ShortExpiry) bool {
		return !slices.ContainsFunc(x.Fragments.Groups(), func(other uint64) bool {
			if other == group {
				return false
			}
			_, local := h.o.Groups.Local(other)
			consumed := !local
			h.o.Groups.TryView(other, func(m *core.View) {
				q, _ := m.Queue(x.Vhost, x.Queue)
				consumed = q.Consumers > 0
			})
			return consumed
		})
	})
}

func (h *Health) historyReach() *api.HistoryReach {
	var extents []replication.HistoryExtent
	all := h.o.Groups.Node().HistoryExtents()
	for _, g := range h.o.Groups.Data() {
		if e, local := all[g]; local {
			extents = append(extents, e)
		}
	}
	return health.Reach(extents)
}

func (h *Health) clusterFacts() health.Cluster {
	f := h.memberFacts()
	f.Incomplete = h.o.Node.Incomplete()
	f.Claimant = h.o.Node.Claimant()
	f.Founding = h.o.Groups.Status(groups.System).Founding
	f.Filling = h.o.Node.Filling()
	f.AwaitsPeers = h.o.Node.AwaitsPeers()
	for _, s := range h.o.Groups.Statuses() {
		g := health.Group{ID: s.Group, Leader: s.Leader, Error: s.Error, Voters: s.Voters, Remote: s.Remote, Durability: s.Durability}
		g.Removed = s.Removed
		g.Incoming = h.o.Groups.Replica(s.Group).Raft().Incoming()
		g.Single = s.Group != groups.System && h.o.Mover.Class(s.Group) == placement.Single
		if r, local := h.o.Groups.Local(s.Group); local {
			g.StalledAt, _ = r.Raft().Stalled()
		}
		f.Groups = append(f.Groups, g)
	}
	return f
}

// memberFacts returns the health checks' input about this node and the members, without the details
// of the Raft groups. Every other member asks for it each second.
func (h *Health) memberFacts() health.Cluster {
	system := h.o.Groups.Status(groups.System)
	f := health.Cluster{Self: h.o.Groups.Self(), Version: h.o.Version, Standby: system.Standby, Encrypted: h.o.Encryption.Encrypts()}
	if err := h.o.Node.Ready(); err != nil {
		f.NotReady = err.Error()
	}
	f.Fence = h.o.Groups.Link(groups.System).Fence  // after Ready: a node without a lease becomes ready when it is fenced
	f.Standby = f.Standby || h.o.Groups.IsStandby() // a starting node may have been ready as a standby
	f.Host = h.o.Config.HostName
	f.DiskSpeed = h.o.Disk.Report()
	f.IncompleteReplicas = complete.Missing(h.o.Groups)
	f.Unusable = complete.MissingOrDamaged(h.o.Groups, h.o.Damage)
	faults := map[uint64]*health.Exclusion{}
	for _, x := range h.o.Groups.Node().Faults() {
		faults[x.Node] = &health.Exclusion{Cause: x.Cause(), Remedy: x.Remedy()}
	}
	for i, id := range slices.Concat(system.Voters, system.Learners) {
		m := health.Member{ID: id, Address: system.Addresses[id], Voter: i < len(system.Voters), Fault: faults[id]}
		m.Zone, m.Proxy, m.Draining = h.o.Mover.Member(id)
		m.Detour = h.o.Groups.Node().Detour(id) != 0
		m.Stuck = h.o.Groups.Node().Stuck(id)
		h.contacts.fill(&m)
		f.Members = append(f.Members, m)
	}
	return f
}

func (h *Health) clocks() health.Clocks {
	clocks := health.Clocks{Nodes: map[uint64]time.Duration{}}
	for id, clock := range h.o.Groups.Node().Clocks() {
		clocks.Nodes[id] = clock.Ahead
	}
	for _, g := range h.o.Groups.All() {
		if ahead := time.Until(h.o.Groups.Now(g)); ahead.Abs() > clocks.Cluster.Abs() {
			clocks.Cluster = ahead
		}
	}
	return clocks
}

func (h *Health) peerPort() health.PeerPort {
	port := health.PeerPort{Listen: h.o.Peer, Advertised: h.o.Advertised, TLS: h.o.PeerTLS}
	port.WeakSecret = h.o.WeakSecret
	for _, l := range h.o.Node.Listeners() {
		if l.Protocol == ProtocolClustering {
			port.IP = l.IPAddress
		}
	}
	return port
}

// plainClientPorts returns the settings of the listeners that other hosts can use without TLS,
// unless AMQP has such a listener too, or none with TLS.
func plainClientPorts(listeners []api.Listener) (settings []string) {
	secured := false
	for _, l := range listeners {
		secured = secured || l.Protocol == ProtocolAMQPS
		if p, ok := api.ClientPortOf(l.Protocol); ok && !p.TLS && !net.ParseIP(l.IPAddress).IsLoopback() {
			settings = append(settings, p.Setting)
		}
	}
	if !secured || slices.Contains(settings, "amqp") {
		return nil
	}
	return settings
}

// clientPorts returns the settings of the listeners for messaging clients, and of those that other hosts can reach.
func clientPorts(listeners []api.Listener) (all, public []string) {
	for _, l := range listeners {
		p, ok := api.ClientPortOf(l.Protocol)
		if ok && !slices.Contains(all, p.Setting) {
			all = append(all, p.Setting)
		}
		if ok && !net.ParseIP(l.IPAddress).IsLoopback() && !slices.Contains(public, p.Setting) {
			public = append(public, p.Setting)
		}
	}
	return all, public
}

func (h *Health) acceptedWarnings() (ids []string) {
	h.o.Groups.TryView(groups.System, func(m *core.View) {
		for _, p := range m.Parameters() {
			if p.Name == acceptedParameter {
				_ = json.Unmarshal([]byte(p.Value), &ids) // anything but a list accepts nothing
			}
		}
	})
	return ids
}

func (h *Health) placementFacts() health.Placement {
	p := health.Placement{Cluster: h.o.Mover.Cluster(), Running: h.o.Mover.Moves()}
	if !h.o.Groups.IsStandby() {
		p.Vhosts = movedVhosts(h.o.Accounts)
	}
	if err := h.o.Mover.RulesError(); err != nil {
		p.RulesError = err.Error()
	}
	return p
}

// lost counts the messages that no node had when this one asked for them, by stream.
func (h *Health) lost() map[string]uint64 {
	counts := map[string]uint64{}
	for _, g := range h.o.Groups.Locals() {
		for _, l := range g.State.Files().Nowhere() {
			h.o.Groups.TryView(g.ID, func(m *core.View) {
				if name := m.StreamName(l.Stream); name != "" {
					counts[name] += l.To - l.From
				}
			})
		}
	}
	return counts
}
