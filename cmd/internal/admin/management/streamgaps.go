package management

import (
	"context"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/complete"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/replication"
)

// streamGap is a range of a stream's offsets that is missing on a node.
type streamGap struct {
	Group  uint64 `json:"group"`
	Stream uint64 `json:"stream"`
	From   uint64 `json:"from"`
	To     uint64 `json:"to"`
	// Unknown is set instead of a range if the node lacks the group's state, and so may lack any message.
	Unknown bool `json:"unknown,omitempty"`
}

func (c *Cluster) ownStreamGaps() []streamGap {
	list := []streamGap{}
	for _, g := range c.groups.Locals() {
		for _, l := range g.State.Files().Missing() {
			list = append(list, streamGap{Group: g.ID, Stream: l.Stream, From: l.From, To: l.To})
		}
	}
	for _, r := range complete.Missing(c.groups) {
		if !complete.HasState(c.groups, r.Group) {
			list = append(list, streamGap{Group: r.Group, Unknown: true})
		}
	}
	return list
}

// common returns the intersection of several nodes' gaps: the ranges that all of them lack.
func common(all [][]streamGap) (left []streamGap) {
	for i, list := range all {
		if i == 0 {
			left = list
			continue
		}
		var both []streamGap
		for _, a := range left {
			for _, b := range list {
				x := streamGap{Group: a.Group, Stream: a.Stream, From: max(a.From, b.From), To: min(a.To, b.To)}
				if a.Group == b.Group && a.Stream == b.Stream && x.From < x.To {
					both = append(both, x)
				}
			}
		}
		left = both
	}
	return left
}

// mayHaveOnlyCopy reports whether a node may be the only one with some messages of a stream: all
// other voters that respond lack them, or none responds.
func (p *Placement) mayHaveOnlyCopy(ctx context.Context, id uint64) bool {
	var ids []uint64
	for _, s := range p.groups.Statuses()[1:] {
		if hasReplica(&s, id) {
			ids = append(ids, s.Group)
		}
	}
	with, failed := hasStreams.AskEach(ctx, p.groups, ids, struct{}{})
	if ids = slices.DeleteFunc(ids, func(g uint64) bool { return !with[g] && failed[g] == nil }); len(ids) == 0 {
		return false
	}
	answers := groups.CallRunning(ctx, p.groups, streamGapsMethod, peer.None{})
	return slices.ContainsFunc(ids, func(group uint64) bool { return dependsOn(p.groups.Status(group), id, answers) })
}

// dependsOn reports whether a group may need a node for some messages of a stream, given the gaps of
// the nodes that have responded. Only voters count: a learner without its snapshot reports no gaps.
func dependsOn(group replication.Status, id uint64, gaps map[uint64][]streamGap) bool {
	var all [][]streamGap
	for node, list := range gaps {
		if node != id && slices.Contains(group.Voters, node) && !slices.Contains(list, streamGap{Group: group.Group, Unknown: true}) {
			all = append(all, list)
		}
	}
	return len(all) == 0 || slices.ContainsFunc(common(all), func(x streamGap) bool { return x.Group == group.Group })
}
