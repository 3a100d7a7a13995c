package management

import (
	"cmp"
	"encoding/json"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/telemetry"
	"github.com/understudy-mq/understudy/core"
)

// eachLedQueue visits the queues of the groups that this node leads.
func (c *Cluster) eachLedQueue(visit func(*core.QueueInfo)) {
	p := newPace()
	for _, s := range c.groups.Statuses()[1:] {
		if s.Leader == c.groups.Self() {
			eachLocal(c, p, s.Group, (*core.View).Queues, visit)
		}
	}
}

// eachReportedChannel visits the channels that this node's metrics cover; see reportsOn.
func (c *Cluster) eachReportedChannel(visit func(*core.ChannelInfo)) {
	p := newPace()
	for _, s := range c.groups.Statuses()[1:] {
		reports := c.reportsOn(&s)
		eachLocal(c, p, s.Group, (*core.View).Channels, func(h *core.ChannelInfo) {
			if reports(h.Session.Node) && !api.IsAdminSession(h.Session.Connection) {
				visit(h)
			}
		})
	}
}

// eachLocal visits the rows of a listing for all vhosts of this node's replica of a group, a
// portion at a time. It gives up if the replica is stuck.
func eachLocal[T any](c *Cluster, p *pace, group uint64, list func(*core.View, string, *core.Place, int) []T, visit func(*T)) {
	var vhosts []core.VhostInfo
	c.groups.TryView(group, func(m *core.View) { vhosts = m.Vhosts() })
	for _, v := range vhosts {
		for at := (core.Place{}); !at.Ended(); p.pauseIfDue() {
			var rows []T
			if !c.groups.TryView(group, func(m *core.View) { rows = list(m, v.Name, &at, rowsAtOnce) }) {
				return
			}
			for i := range rows {
				visit(&rows[i])
			}
		}
	}
}

// connectionSums returns the sums over this node's connections. The bytes never decrease.
func (c *Cluster) connectionSums() telemetry.Connection {
	c.tally.Lock()
	defer c.tally.Unlock()
	c.tally.addConnections(objects{c}.Connections())
	sum := c.tally.bytes
	sum.Channels = c.clients.Channels()
	return sum
}

// clusterName returns the cluster's configured name, or else its id. While the system group is
// stuck, it returns the last known name.
func (c *Cluster) clusterName() string {
	c.tally.Lock()
	defer c.tally.Unlock()
	c.groups.TryView(groups.System, func(m *core.View) {
		if json.Unmarshal([]byte(m.Parameter("", "cluster_name")), &c.tally.clusterName) != nil {
			c.tally.clusterName = ""
		}
	})
	id := c.o.Node.ClusterID()
	return cmp.Or(c.tally.clusterName, id)
}
