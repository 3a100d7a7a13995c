package standby

import (
	"context"
	"net"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/site/visitors"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/reach"
	"github.com/understudy-mq/understudy/internal/task"
)

// reachInterval is how often a standby looks for sidecars that cannot reach it.
const reachInterval = 5 * time.Second

// countRequest names the standby cluster that the connections would need.
type countRequest struct {
	Standby string `json:"standby,omitempty"`
}

var connectionCounts = groups.NewServedQuery[countRequest, api.PlanConnections]("link.connections")

// countConnections counts the client connections that have a session in a group.
func countConnections(r *groups.Replica, q countRequest) (counts api.PlanConnections, err error) {
	var vhosts []core.VhostInfo
	r.View(func(m *core.View) { vhosts = m.Vhosts() })
	noticing := map[string]bool{} // a connection of AMQP 1.0 can have several sessions
	for _, v := range vhosts {
		err := r.ViewPortions(func(m *core.View, at *core.Place) {
			for _, x := range m.Sessions(v.Name, at, groups.Portion) {
				switch {
				case !x.Attached || !isClient(x.Connection):
				case !x.NamedExact && !strings.HasPrefix(x.Key, entry.ExactPrefix):
					noticing[x.Connection] = true
				case x.NamedExact && strings.Contains(x.Key, "\u00a0"): // a kept link, because no client's name has that character
				case reach.Includes(x.Reached, q.Standby):
					counts.Exact++
				case x.Reached == "":
					counts.Unverified++
				default:
					counts.Stranded++
					peer, _, _ := strings.Cut(x.Connection, " -> ")
					host, _, _ := net.SplitHostPort(peer)
					visitors.NameStranded(&counts, host)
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
	return s.Connections(context.Background(), s.o.Node.ClusterID())
}

// Connections counts the connections by their fate after a standby's promotion, or returns nil if it cannot.
// standby is a cluster's id, or its name as a reader.
func (s *Site) Connections(ctx context.Context, standby string) *api.PlanConnections {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	cluster := strings.TrimPrefix(standby, ReaderName(""))
	byGroup, failed := connectionCounts.AskEach(ctx, s.groups, s.groups.Data(), countRequest{cluster})
	sum, known := s.visitors.Counts(cluster)
	if len(failed) > 0 || !known {
		return nil
	}
	for _, counts := range byGroup {
		sum.Exact += counts.Exact
		sum.Noticing += counts.Noticing
		sum.Stranded += counts.Stranded
		sum.Unverified += counts.Unverified
		visitors.NameStranded(&sum, counts.StrandedHosts...)
	}
	return &sum
}

// Visitors returns the record of the applications that may have no open connection.
func (s *Site) Visitors() *visitors.Book { return s.visitors }

// reachTask makes the leader of a standby look for sidecars that cannot reach this site. Every node reads the modes.
func (s *Site) reachTask() task.Task {
	return task.Task{Name: "reach of sidecars", Interval: reachInterval, Step: func(ctx context.Context) error {
		if s.groups.IsStandby() {
			s.readModes(ctx)
		}
		var counts *api.PlanConnections
		if s.groups.Leads(groups.System) {
			counts = s.primaryConnections()
		}
		s.connections.Store(counts)
		return nil
	}}
}
