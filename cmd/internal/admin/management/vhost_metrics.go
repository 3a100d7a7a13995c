package management

import (
	"maps"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/telemetry"
	"github.com/understudy-mq/understudy/core"
)

// VhostMetrics returns the values of /metrics/vhosts. It reads totals, and visits only the queues of vhosts with streams.
func (c *Cluster) VhostMetrics() telemetry.Vhosts {
	status := c.Health.Assess()
	if !status.Active { // a standby's copies would be counted twice
		return telemetry.Vhosts{}
	}
	all := telemetry.Vhosts{Status: status, Waiting: map[string]bool{}}
	for _, name := range c.VhostNames() {
		_, all.Waiting[name] = c.broker.Flow().Blocked(name)
	}
	p := newPace()
	for _, group := range c.groups.Data() {
		if !c.groups.Leads(group) {
			continue
		}
		var list []core.VhostInfo
		c.groups.TryView(group, func(m *core.View) { list = m.Vhosts() })
		for _, v := range list {
			if home, _ := c.accounts.Vhost(v.Name); home.ID != v.ID || !slices.Contains(home.Groups(), group) { // the copy of a move
				continue
			}
			p.pauseIfDue()
			if !c.groups.TryView(group, func(m *core.View) { all.Led = append(all.Led, useOf(m, v)) }) {
				break
			}
		}
	}
	return all
}

func useOf(m *core.View, v core.VhostInfo) *telemetry.VhostUse {
	traffic, letters := m.Traffic(v.Name)
	use := &telemetry.VhostUse{
		VhostInfo: v, Connections: m.FragmentUse(v.Name, "").Sessions, DeadLetters: letters.Forwarded(), Opened: map[string]uint64{},
		Positions: m.Positions(v.Name, ""),
	}
	for i := range traffic {
		if t := &traffic[i]; t.Node != 0 { // node 0 has the broker's own work
			use.Published += t.Published
			use.Opened[api.NodeName(t.Node)] += t.SessionsOpened
		}
	}
	if v.Fragment > 0 { // every fragment has all queues
		use.Queues = 0
		return use
	}
	use.Limits = limitsIn(m, v.Name)
	maps.DeleteFunc(use.Limits, func(_ string, value int64) bool { return value == api.Unlimited })
	return use
}
