package management

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/budget"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
)

var allLimitsOf = groups.NewQuery("vhost-limits", func(m *core.View, vhost string) groups.Found[map[string]int64] {
	v, ok := m.Vhost(vhost)
	return groups.Find(withCounts(budget.LimitsOf(m, vhost), &v), ok)
})

// withCounts adds the limits that the state machine enforces to those of a vhost's budget.
func withCounts(limits budget.Limits, v *core.VhostInfo) map[string]int64 {
	all := map[string]int64{api.LimitQueues: v.MaxQueues, api.LimitConnections: v.MaxConnections}
	maps.Copy(all, limits)
	maps.DeleteFunc(all, func(_ string, value int64) bool { return value < 0 })
	return all
}

func limitsIn(m *core.View, vhost string) map[string]int64 {
	v, _ := m.Vhost(vhost)
	return withCounts(budget.LimitsOf(m, vhost), &v)
}

// shownLimits turns stored limits into those of the API.
func shownLimits(limits map[string]int64) map[string]int64 {
	for name, value := range limits {
		if value == api.Unlimited {
			limits[name] = -1
		}
	}
	return limits
}

// limitsOf returns the limits that are set in a vhost, and whether it exists.
func (c *Cluster) limitsOf(vhost string) (limits map[string]int64, ok bool) {
	home, ok := c.o.Node.VhostHome(vhost)
	if !ok {
		return nil, false
	}
	if feature.VhostBudgets.In(c.groups.Level(home.Group)) { // an older node would not know the query
		found := ask(c, vhost, allLimitsOf, vhost)
		return found.Value, found.OK
	}
	v := ask(c, vhost, vhostByName, vhost)
	return withCounts(nil, &v.Value), v.OK
}

// VhostLimits lists the limits of vhosts that have any.
func (c *Cluster) VhostLimits(vhost string) []api.VhostLimits {
	limited := func(p *pace, vhost string) (list []api.VhostLimits) {
		p.pauseIfDue()
		if limits, ok := c.limitsOf(vhost); ok && len(limits) > 0 {
			list = append(list, api.VhostLimits{Vhost: vhost, Value: shownLimits(limits)})
		}
		return list
	}
	return gather(c, vhost, limited, func(row api.VhostLimits) api.VhostLimits { return row })
}

// SetVhostLimit sets one limit of a vhost and keeps the others. Of concurrent changes of max-queues and max-connections
// through different nodes, one may be lost; its caller then gets an error.
func (c *Cluster) SetVhostLimit(ctx context.Context, by, vhost, limit string, value int64) error {
	limits, there := c.limitsOf(vhost)
	_, isSet := limits[limit]
	isBudget := slices.Contains(api.BudgetLimits, limit)
	home, _ := c.o.Node.VhostHome(vhost)
	switch {
	case !there:
		return noVhost(vhost)
	case !slices.Contains(api.VhostLimitNames, limit):
		return fmt.Errorf("unknown limit '%s': use one of %s", limit, strings.Join(api.VhostLimitNames, ", "))
	case isBudget && value < 0 && !isSet:
		return nil
	case isBudget && !feature.VhostBudgets.In(c.groups.Level(home.Group)):
		return fmt.Errorf("%s can be set only after the upgrade is finalized: see understudy upgrade status", limit)
	}
	limits[limit] = max(min(value, api.Unlimited), -1)
	var cmd entry.Command = countsCommand(vhost, limits)
	if isBudget {
		cmd = budget.Command(vhost, limit, limits[limit])
	}
	text := fmt.Sprintf("%s: %d", limit, shownLimits(maps.Clone(limits))[limit])
	return c.recorded(ctx, audit.Event{Event: "vhost_limit", By: by, Vhost: vhost, Text: text}, cmd, func(c *Cluster) bool {
		now, ok := c.limitsOf(vhost)
		return ok && storedLimit(now, limit) == limits[limit]
	})
}

// countsCommand returns the command that sets those limits that the state machine enforces.
func countsCommand(vhost string, limits map[string]int64) *entry.VhostLimit {
	return &entry.VhostLimit{
		Vhost: vhost, MaxQueues: storedLimit(limits, api.LimitQueues), Connections: storedLimit(limits, api.LimitConnections),
	}
}

// storedLimit returns a limit, or -1 if it is not set.
func storedLimit(limits map[string]int64, name string) int64 {
	if value, set := limits[name]; set {
		return value
	}
	return -1
}
