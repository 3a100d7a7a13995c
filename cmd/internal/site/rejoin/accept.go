package rejoin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/link/source"
	"github.com/understudy-mq/understudy/link/wire"
	"github.com/understudy-mq/understudy/replication"
)

// AddRoutes adds this package's routes to the link port.
func (s *Service) AddRoutes(port *source.Server) {
	port.HandleFencing("POST "+route, s.ServeHTTP)
	port.HandleReading("POST "+sitesRoute, s.serveSites)
}

// ServeHTTP answers a request to rejoin as a standby, and accepts it if this node may leave its
// cluster.
func (s *Service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var o offer
	if wire.ReadJSON(r.Body, &o) != nil {
		wire.WriteJSON(w, http.StatusBadRequest, wire.Refusal{Reason: "the body is not an offer to rejoin"})
		return
	}
	a := reply{Node: s.groups.Self(), Cluster: s.o.Dir.Identity().ClusterID, Undone: s.undone}
	if s.joined != nil {
		a.Former = s.joined.Former
	}
	if o.Heartbeat != nil && o.Heartbeat.Standby == s.Status().Standby {
		s.heartbeat.Store(o.Heartbeat)
	}
	if o.Former == a.Cluster {
		s.correctCuts(r.Context(), &o)
	}
	if o.Lossless && o.Former == a.Cluster {
		s.o.HeardLossless()
	}
	if o.Former != "" {
		if err := s.settleRivalry(r.Context(), &o); err != nil {
			a.Rival = true
			a.Blocked = err.Error()
		}
		s.describe(&a)
	}
	if !a.Rival && s.mayLeave(&o) {
		a.Links = s.links(r.Context())
		if err := s.consider(r.Context(), o); err != nil {
			a.Blocked = err.Error()
		} else {
			a.Willing = true
		}
	}
	wire.WriteJSON(w, http.StatusOK, a)
}

// correctCuts replaces an offer's cuts if they are not positions in this cluster's log. Every message
// since this cluster's own promotion then counts as unreplicated.
func (s *Service) correctCuts(ctx context.Context, o *offer) {
	if !o.Revived && !s.o.MissesCuts(ctx, o.Primary, o.Positions) {
		return
	}
	o.Lossless = false
	for id := range o.Cuts {
		o.Cuts[id] = 0
		if own := s.groups.Link(id); !own.Revived() {
			o.Cuts[id] = own.Since
		}
	}
}

func (s *Service) describe(a *reply) {
	system := s.groups.Status(groups.System)
	a.Fenced = s.superseded()
	a.Members = map[uint64]string{}
	a.Voters = len(system.Voters)
	a.Balance = s.o.Members.Balancing()
	for _, id := range s.groups.Members() {
		if a.Members[id] = system.Addresses[id]; s.o.Members.IsProxy(id) {
			a.Proxies = append(a.Proxies, id)
		}
	}
	for _, status := range s.groups.Statuses() {
		if a.Voters = min(a.Voters, len(status.Voters)); !status.Remote {
			a.Applied += status.Applied
		}
	}
	if s.joined != nil {
		a.FormerGroups, a.Examined = s.joined.FormerGroups, s.joined.examined(s.o.Dir)
		s.describeAbsent(a)
	}
	if s.o.Ready() != nil {
		a.Voters = 0
	}
	a.Complete = a.Voters > 0 && s.joined != nil && len(s.missingMembers()) == 0
}

// describeAbsent adds to a reply the nodes that have yet to join the new standby cluster, so that
// the next rejoin still includes them.
func (s *Service) describeAbsent(a *reply) {
	for _, id := range s.missingMembers() {
		a.Members[id] = cmp.Or(a.Members[id], s.joined.Plan.Members[id])
		if slices.Contains(s.joined.Plan.Proxies, id) && !slices.Contains(a.Proxies, id) {
			a.Proxies = append(a.Proxies, id)
		}
	}
}

// superseded reports whether the cluster is fenced permanently, because another one was promoted.
func (s *Service) superseded() bool { return s.groups.Link(groups.System).Fence.By.Number > 0 }

func (s *Service) leaderless() bool {
	leader := s.groups.Status(groups.System).Leader
	return leader == 0 || !s.groups.Node().Reachable(leader) // a learner never forgets its leader
}

// mayLeave reports whether a request to rejoin is about this node's cluster, and that cluster
// cannot serve clients through this node.
func (s *Service) mayLeave(o *offer) bool {
	own := s.o.Dir.Identity().ClusterID
	system := s.groups.Status(groups.System)
	if o.Former == "" || o.Primary == own {
		return false
	}
	if own == o.Former { // a node that returns late has missed the fence, and finds no leader
		return s.superseded() || (s.leaderless() && o.Generation.Over(s.groups.Link(groups.System).Generation))
	}
	// The standby cluster that a rejoin is forming may be replaced by another until it has two voters.
	return s.joined != nil && s.joined.Former == o.Former && s.groups.Link(groups.System).Role != core.RolePromoted &&
		len(system.Voters) < 2 && o.Plan != nil && (o.Plan.Attempt > s.joined.Plan.Attempt || o.Generation.Over(s.joined.Generation))
}

// consider checks that this node can replicate from the promoted cluster. If the request describes
// a standby cluster to join, it then accepts that plan.
func (s *Service) consider(ctx context.Context, o offer) (err error) {
	if o.LateGroups == 0 { // a late node skips this check: the other site may be a new cluster by now
		o.Sources, err = s.reach(ctx, &o)
		o.Earlier = s.joined.predecessors()
	}
	if err != nil || o.Plan == nil {
		return err
	}
	return s.accept(o)
}

// accept saves a plan, and makes the node restart to carry it out.
func (s *Service) accept(o offer) error {
	s.leaving.Lock()
	defer s.leaving.Unlock()
	select {
	case <-s.accepted:
		return nil
	default:
	}
	id := s.o.Dir.Identity()
	r := &record{offer: o, Node: id.NodeID, Groups: id.Groups, Left: id.ClusterID, FormerGroups: id.Groups}
	if len(o.Cuts) > 1 { // either site may have added groups that the other lacks
		r.Groups = len(o.Cuts) - 1
	}
	r.Groups = cmp.Or(o.LateGroups, r.Groups)
	r.Quorums = quorumsOf(id.NodeID, s.groups.Statuses())
	if id.ClusterID != o.Former { // the node leaves a standby whose plan was replaced
		r.FormerGroups = s.joined.FormerGroups
		r.Quorums = s.joined.Quorums
	}
	r.Configured = slices.Equal(o.Sources, s.o.Primary.Addresses) && (s.joined == nil || s.joined.Configured)
	if err := r.check(); err != nil {
		return err
	}
	if err := r.write(s.o.Dir); err != nil {
		return fmt.Errorf("cannot save the plan: %w", err)
	}
	event := "this node of the former primary rejoins as a standby"
	if o.Replayed != "" {
		event = "another standby was promoted, and this node restarts to follow it"
	}
	s.log.Warn(event, "primary", o.Primary,
		"standby", o.Plan.Standby, "first_node", o.Plan.First)
	s.o.Audit(audit.Event{
		Event: "rejoin",
		Text:  fmt.Sprintf("cluster %s becomes standby %s of cluster %s", o.Former, o.Plan.Standby, o.Primary),
	})
	s.formerData().removeIf(func(cluster string, _ time.Time) bool { return cluster != o.Former }) // the rewind needs the room
	close(s.accepted)
	return nil
}

// quorumsOf returns the quorum size of each group in which a node is a voter with all its entries.
func quorumsOf(node uint64, statuses []replication.Status) map[uint64]int {
	quorums := map[uint64]int{}
	for _, g := range statuses {
		if slices.Contains(g.Voters, node) && !g.Durability.Amnesia {
			quorums[g.Group] = len(g.Voters)/2 + 1
		}
	}
	return quorums
}

// reach returns the addresses under which this node finds the promoted cluster. The configured ones
// come first, because behind NAT the cluster does not know its own.
func (s *Service) reach(ctx context.Context, o *offer) ([]string, error) {
	cause := errors.New("it has no link port")
	for _, addresses := range [][]string{s.otherSite(), o.Sources} {
		errs := make([]error, len(addresses))
		task.Each(s.log, panics.Link, addresses, func(i int, address string) {
			ctx, cancel := context.WithTimeout(ctx, callTimeout/4) // the caller is waiting
			defer cancel()
			r, err := s.call(ctx, address, offer{})
			if errs[i] = err; err == nil && r.Cluster != o.Primary {
				errs[i] = fmt.Errorf("%s belongs to cluster %s", address, r.Cluster)
			}
		})
		if slices.Contains(errs, nil) {
			return addresses, nil
		}
		cause = cmp.Or(append(errs, cause)...)
	}
	if s.o.Keys.Applies(s.o.Primary) {
		return nil, fmt.Errorf("cannot replicate from the new primary: %w. It must reach that site's link port, "+
			"whose address --link-advertise sets there", cause)
	}
	return nil, fmt.Errorf("cannot replicate from the new primary: %w. It needs a token that may fence, in --link-token-file or else "+
		"--link-fence-token-file, and can be given the addresses in --link-source", cause)
}
