package management

import (
	"context"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/telemetry"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/replication"
)

// Sources returns the functions that supply the values of /metrics.
func (c *Cluster) Sources() telemetry.Sources {
	return telemetry.Sources{
		Messages:    c.messages,
		Totals:      c.totals,
		Sessions:    c.sessionCounts,
		Groups:      c.groupMetrics,
		Log:         c.logStats,
		ClusterID:   c.o.Node.ClusterID,
		ClusterName: c.clusterName,
		Logins:      c.o.Logins.Attempts,
		EachQueue:   c.eachLedQueue,
		EachChannel: c.eachReportedChannel,
		Connections: c.connectionSums,
		Alarms:      c.o.Alarms.Metrics,
		Ready:       func() bool { return c.o.Node.Ready() == nil },
	}
}

// reportsOn returns a function that reports whether this node's metrics cover a node's clients in a
// group. A replica covers its own node, and the leader also the nodes without a replica and the
// work of no client (node 0). So sums over all nodes count everything once.
func (c *Cluster) reportsOn(s *replication.Status) func(node uint64) bool {
	return func(node uint64) bool {
		return !s.Remote && (node == c.groups.Self() || (s.Leader == c.groups.Self() && !hasReplica(s, node)))
	}
}

// messages returns this node's message counters, summed over all vhosts. They never decrease.
func (c *Cluster) messages() telemetry.Messages {
	c.tally.Lock()
	defer c.tally.Unlock()
	seen := map[source]counted{}
	for _, s := range c.groups.Statuses()[1:] {
		if s.Remote {
			continue
		}
		read := c.groups.TryView(s.Group, func(m *core.View) {
			for _, v := range m.Vhosts() {
				traffic, letters := m.Traffic(v.Name)
				c.tally.vhost(seen, source{group: s.Group, vhost: v.ID}, s.Leader == c.groups.Self(), c.reportsOn(&s), traffic, letters)
			}
		})
		for at, last := range c.tally.seen {
			if !read && at.group == s.Group {
				seen[at] = last
			}
		}
	}
	c.tally.seen = seen
	out := c.tally.sum
	for p := range entry.Protocols {
		out.AddTraffic(c.clients.Streams().TrafficOf(p), &core.Traffic{})
	}
	out.Plugins = api.ListenerPlugins(c.Listeners())
	out.SessionsAttached = c.broker.Stats.Attached.Load()
	return out
}

// sessionCounts returns the session counters, summed over this node's replicas.
func (c *Cluster) sessionCounts() telemetry.Sessions {
	c.tally.Lock()
	defer c.tally.Unlock()
	for _, id := range c.groups.All() {
		c.groups.TryView(id, func(m *core.View) { c.tally.group(id, m.SessionCounts()) })
	}
	return c.tally.sessions
}

// totals counts the objects and messages in the groups that this node leads, and this node's
// clients.
func (c *Cluster) totals() telemetry.Totals {
	t := c.leading()
	t.Clients = c.ownClients()
	return t
}

// leading counts the objects and messages in the groups that this node leads. It omits publishers
// and consumers, which take a scan of the clients to count.
func (c *Cluster) leading() (t telemetry.Totals) {
	for _, s := range c.groups.Statuses() {
		if s.Leader != c.groups.Self() {
			continue
		}
		c.groups.TryView(s.Group, func(m *core.View) {
			for _, v := range m.Vhosts() {
				if v.Fragment == 0 {
					t.Queues += uint64(v.Queues)
				}
				t.Delayed += uint64(v.Delayed)
				t.Ready += v.Ready
				t.Unacked += v.Unacknowledged
				t.Consumers += uint64(v.Consumers)
				t.SessionsAttached += uint64(v.Named - v.Detached)
				t.SessionsDetached += uint64(v.Detached)
			}
		})
	}
	t.Sockets, t.SocketsMax = uint64(c.clients.Sockets()), uint64(c.o.Node.ClientsMax())
	t.Connections, t.Channels = uint64(c.clients.Open()), uint64(c.clients.Channels())
	return t
}

// ownClients counts the publishers and consumers of this node and, in the groups that it leads,
// those of nodes without a replica.
func (c *Cluster) ownClients() (sum core.Clients) {
	p := newPace()
	for _, r := range c.groups.Locals()[1:] {
		var nodes []core.NodeInfo
		c.groups.TryView(r.ID, func(m *core.View) { nodes = m.Nodes() })
		status := c.groups.Status(r.ID)
		reports := c.reportsOn(&status)
		for _, x := range nodes {
			for at := (core.Place{}); reports(x.Node) && !at.Ended(); {
				p.pauseIfDue()
				if !c.groups.TryView(r.ID, func(m *core.View) { m.CountClients(x.Node, &sum, &at, rowsAtOnce) }) {
					break
				}
			}
		}
	}
	return sum
}

func (c *Cluster) groupMetrics() []telemetry.Group {
	all := slices.DeleteFunc(c.groups.Statuses(), func(s replication.Status) bool { return s.Remote })
	rows := make([]telemetry.Group, len(all))
	for i, s := range all {
		rows[i] = telemetry.Group{
			Group: s.Group, Leader: s.Leader, Term: s.Term, Commit: s.Commit, Applied: s.Applied, First: s.FirstIndex, Last: s.LastIndex,
			Leads: s.Leader == c.groups.Self(), Stopped: s.Error != "", CommitLatency: s.CommitLatency,
		}
	}
	return rows
}

// logStats returns the counters of the Raft log on disk.
func (c *Cluster) logStats() telemetry.Log {
	s := c.groups.Node().Stats()
	return telemetry.Log{Bytes: s.Bytes, Writes: s.Writes, Syncs: s.Syncs, Segments: s.Segments, SegmentBytes: s.SegmentBytes}
}

// Objects returns the source of /metrics/per-object and /metrics/detailed.
func (c *Cluster) Objects() telemetry.Objects { return objects{c} }

// objects implements telemetry.Objects. Like a listing, it reads the state in portions.
type objects struct{ c *Cluster }

func (o objects) Vhosts() []string { return o.c.VhostNames() }

func (o objects) Queues(vhost string) []*core.QueueInfo { return led(o.c, vhost, (*Cluster).queues) }

func (o objects) Exchanges(vhost string) []core.ExchangeInfo {
	return led(o.c, vhost, (*Cluster).exchanges)
}

func (o objects) Bindings(vhost string) []core.BindingInfo {
	return led(o.c, vhost, (*Cluster).bindings)
}

func (o objects) Channels(vhost string) []core.ChannelInfo {
	return joined(o.c, vhost, func(f *Cluster) []core.ChannelInfo { return f.reportedChannels(vhost) })
}

func (c *Cluster) reportedChannels(vhost string) []core.ChannelInfo {
	home, ok := c.accounts.Vhost(vhost)
	status := c.groups.Status(c.groupOf(home.Group))
	if !ok || status.Remote {
		return nil
	}
	reports := c.reportsOn(&status)
	return slices.DeleteFunc(c.channels(newPace(), vhost), func(h core.ChannelInfo) bool {
		return !reports(h.Session.Node) || api.IsAdminSession(h.Session.Connection)
	})
}

func (o objects) Connections() []telemetry.Connection {
	infos := o.c.clients.Connections()
	rows := make([]telemetry.Connection, len(infos))
	for i, x := range infos {
		rows[i] = telemetry.Connection{Name: x.Name, Received: x.Received, Sent: x.Sent, Channels: x.Channels}
	}
	return rows
}

// led returns list's rows for a vhost if this node leads the vhost's first group. It returns nil if
// a fragment does not respond, because a partial sum would look like a counter reset.
func led[T any](c *Cluster, vhost string, list func(*Cluster, *pace, string) []T) []T {
	stuck := func(f *Cluster) bool { return f.stuck(vhost) }
	if home, ok := c.o.Node.VhostHome(vhost); !ok || !c.groups.Leads(home.Group) || slices.ContainsFunc(c.fragments(vhost), stuck) {
		return nil
	}
	c = c.For(context.Background())
	if rows := list(c, newPace(), vhost); c.Err() == nil {
		return rows
	}
	return nil
}

// stuck reports whether the group of a vhost has a replica here that is stuck applying a log entry.
func (c *Cluster) stuck(vhost string) bool {
	home, ok := c.accounts.Vhost(vhost)
	_, local := c.groups.Local(c.groupOf(home.Group))
	return ok && local && !c.groups.TryView(c.groupOf(home.Group), func(*core.View) {})
}

// PlacementMetrics returns the metrics about this node's roles in the data groups.
func (c *Cluster) PlacementMetrics() telemetry.Placement {
	self := c.groups.Self()
	p := telemetry.Placement{Zone: c.cfg.Zone, Role: c.cfg.Role, ApplyTime: map[uint64]time.Duration{}}
	_, _, p.Draining = c.o.Mover.Member(self)
	for _, r := range c.groups.Locals() {
		p.ApplyTime[r.ID] = r.Raft().ApplyTime()
		if r.ID == groups.System {
			continue
		}
		s := c.groups.Status(r.ID)
		if slices.Contains(s.Voters, self) || slices.Contains(s.Learners, self) {
			p.Replicas++
		}
		if s.Leader == self {
			p.Leaders++
		}
	}
	p.Moves = c.vhostMovesHere()
	for _, m := range c.o.Mover.Moves() {
		if m.From == self || m.To == self {
			p.Moves++
		}
	}
	return p
}
