package rejoin

import (
	"context"
	"net"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/replication"
)

// This file lets a rejoined cluster bring in its own nodes that have missed the rejoin. The other
// site asks nodes to rejoin only while it is the primary, and only those of the cluster that it has
// replaced.

const (
	lateInterval = 2 * time.Second
	// predecessorsKept is the number of its former clusters that a site remembers.
	predecessorsKept = 32
)

// predecessor is a cluster that this site's nodes belonged to before a rejoin.
type predecessor struct {
	Cluster  string            `json:"cluster"`
	Cuts     map[uint64]uint64 `json:"cuts,omitempty"`     // the last replicated entry, by group
	Lossless bool              `json:"lossless,omitempty"` // no confirmed message follows the cuts
	Replayed string            `json:"replayed,omitempty"` // see offer
}

// predecessors returns the clusters that this site's nodes belonged to before their rejoins, oldest
// first. r may be nil.
func (r *record) predecessors() []predecessor {
	if r == nil {
		return nil
	}
	all := slices.Clone(r.Earlier)
	if !slices.ContainsFunc(all, func(p predecessor) bool { return p.Cluster == r.Former }) {
		all = append(all, predecessor{r.Former, r.Cuts, r.Lossless, r.Replayed})
	}
	return all[max(0, len(all)-predecessorsKept):]
}

// formers returns the ids of the predecessors.
func (r *record) formers() (ids []string) {
	for _, p := range r.predecessors() {
		ids = append(ids, p.Cluster)
	}
	return ids
}

// fetchLateNodes asks the members that have missed the rejoin, and still run in a former cluster,
// to join this one. Every node does so, because the leader may have been added later and have no
// record of the rejoin.
func (s *Service) fetchLateNodes(ctx context.Context) {
	if s.groups.Fenced() || s.o.Ready() != nil {
		return
	}
	absent, reverted := s.lateNodes()
	late := slices.Concat(absent, reverted)
	if s.o.Keys.Applies(s.o.Primary) {
		task.Each(s.log, panics.Link, late, func(_ int, id uint64) {
			if err := s.exchangeKeys(ctx, id); err != nil { // the node is probably down
				s.log.Debug("cannot exchange keys with a late node", "node", id, "error", err)
			}
		})
	}
	if s.joined.Unasked {
		task.Each(s.log, panics.Link, late, func(_ int, id uint64) { s.summon(ctx, id) })
		return
	}
	if len(late) == 0 || !s.planIsFinal() {
		return
	}
	task.Each(s.log, panics.Link, union(s.joined.Links, s.likelyLinks(late)), func(_ int, address string) {
		r, err := s.callOwnSite(ctx, address, offer{})
		if err != nil || !slices.Contains(late, r.Node) {
			return
		}
		if r.Undone && slices.Contains(reverted, r.Node) { // the operator wants that data
			return
		}
		o, ok := s.lateOffer(r.Node).leaving(r.Cluster, r.Former)
		if !ok {
			return
		}
		if r, _ := s.callOwnSite(ctx, address, o); r.Blocked != "" { // a failed call is repeated
			s.log.Warn("a late node of this site cannot rejoin", "address", address, "reason", r.Blocked)
		}
	})
}

// lateNodes returns the members that have never arrived, and those that refuse this cluster after they
// have. The volumes of the latter may be copies from before the rejoin.
func (s *Service) lateNodes() (absent, reverted []uint64) {
	voters := s.groups.Status(groups.System).Voters
	absent = slices.DeleteFunc(s.missingMembers(), func(id uint64) bool {
		return slices.Contains(voters, id) || id == s.groups.Self() || s.groups.Node().Reachable(id)
	})
	for _, f := range s.groups.Node().Faults() {
		if f.Kind == replication.FaultRefused && s.joined.Plan.Members[f.Node] != "" && !slices.Contains(absent, f.Node) {
			reverted = append(reverted, f.Node)
		}
	}
	return absent, reverted
}

// planIsFinal reports whether the other site can no longer replace this cluster by one that another
// node founds. A proxy founds no cluster.
func (s *Service) planIsFinal() bool {
	founders := len(s.joined.Plan.Members) - len(s.joined.Plan.Proxies)
	return founders == 1 || len(s.groups.Status(groups.System).Voters) > 1 || s.groups.Link(groups.System).Role == core.RolePromoted
}

// lateOffer returns the rejoin request for a node that has missed the rejoin, before leaving completes it.
func (s *Service) lateOffer(node uint64) offer {
	o := s.joined.offer
	o.Earlier = s.joined.predecessors()
	o.LateGroups = s.joined.Groups
	if node == o.Plan.First { // it must not found the cluster again
		o.Plan = new(*o.Plan)
		o.Plan.First = s.groups.Self()
	}
	return o
}

// leaving adapts a late offer to a node that still runs in a former cluster of this site, or in the standby of
// an abandoned attempt to rejoin from former.
func (o offer) leaving(present, former string) (_ offer, ok bool) {
	for _, cluster := range []string{present, former} {
		if i := slices.IndexFunc(o.Earlier, func(p predecessor) bool { return p.Cluster == cluster }); i >= 0 {
			o.Former = cluster
			o.Cuts = o.Earlier[i].Cuts
			o.Lossless = o.Earlier[i].Lossless
			o.Replayed = o.Earlier[i].Replayed
			return o, present != o.Plan.Standby
		}
	}
	return o, false
}

// likelyLinks returns the link addresses of the members that use the same ports as this node. The
// other site does not know the address of a node that it has never reached.
func (s *Service) likelyLinks(members []uint64) (addresses []string) {
	_, linkPort, _ := net.SplitHostPort(s.linkAddress())
	_, peerPort, _ := net.SplitHostPort(s.joined.Plan.Members[s.groups.Self()])
	for _, id := range members {
		if host, port, _ := net.SplitHostPort(s.joined.Plan.Members[id]); linkPort != "" && port == peerPort {
			addresses = append(addresses, net.JoinHostPort(host, linkPort))
		}
	}
	return addresses
}

func (s *Service) callOwnSite(ctx context.Context, address string, o offer) (r reply, err error) {
	ctx, cancel := context.WithTimeout(ctx, lateInterval)
	defer cancel()
	caller := s.local
	if s.o.Keys.Applies(s.o.Primary) {
		caller = s.pinned
	}
	err = caller.Call(ctx, address, route, o, &r)
	return r, err
}
