package standby

import (
	"context"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

var connectionCounts = groups.NewServedQuery[struct{}, api.PlanConnections]("link.connections")

// countConnections counts the client connections that have a session in a group.
func countConnections(r *groups.Replica, _ struct{}) (counts api.PlanConnections, err error) {
	var vhosts []core.VhostInfo
	r.View(func(m *core.Machine) { vhosts = m.Vhosts() })
	noticing := map[string]bool{} // a connection of AMQP 1.0 can have several sessions
	for _, v := range vhosts {
		err := r.ViewPortions(func(m *core.Machine, at *core.Place) {
			for _, x := range m.Sessions(v.Name, at, groups.Portion) {
				switch {
				case !x.Attached || !isClient(x.Connection):
				case x.NamedExact, strings.HasPrefix(x.Key, entry.ExactPrefix):
					counts.Exact++
				default:
					noticing[x.Connection] = true
				}
			}
		})
		if err != nil {
			return counts, err
		}
	}
	counts.Noticing = len(noticing)
	return counts, nil
}

// isClient reports whether a connection's name ends with a port's address, unlike those of shovels and of the
// broker's own sessions.
func isClient(connection string) bool {
	_, local, _ := strings.Cut(connection, " -> ")
	return strings.Contains(local, ":")
}

// primaryConnections counts the connections of a standby's primary, or returns nil if it cannot.
func (s *Site) primaryConnections() *api.PlanConnections {
	if !s.groups.IsStandby() {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), queryTimeout)
	defer cancel()
	byGroup, failed := connectionCounts.AskEach(ctx, s.groups, s.groups.Data(), struct{}{})
	if len(failed) > 0 {
		return nil
	}
	var sum api.PlanConnections
	for _, counts := range byGroup {
		sum.Exact += counts.Exact
		sum.Noticing += counts.Noticing
	}
	return &sum
}
