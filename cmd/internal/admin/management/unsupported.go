package management

import (
	"context"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/store/streams"
)

// unsupportedUse is a run of a stream's messages that a node has not.
type unsupportedUse struct {
	Group  uint64 `json:"group"`
	Stream uint64 `json:"stream"`
	From   uint64 `json:"from"`
	To     uint64 `json:"to"`
}

func (c *Cluster) ownUnsupported() []unsupportedUse {
	list := []unsupportedUse{}
	for _, g := range c.groups.Locals() {
		for _, l := range g.State.Files().Missing() {
			list = append(list, unsupportedUseOf(g.ID, l))
		}
	}
	return list
}

// lost counts the messages that no node had when this one asked for them, by stream.
func (c *Cluster) lost() map[string]uint64 {
	counts := map[string]uint64{}
	for _, g := range c.groups.Locals() {
		for _, l := range g.State.Files().Nowhere() {
			c.groups.TryView(g.ID, func(m *core.Machine) {
				if name := m.StreamName(l.Stream); name != "" {
					counts[name] += l.To - l.From
				}
			})
		}
	}
	return counts
}

func unsupportedUseOf(group uint64, l streams.Lack) unsupportedUse {
	return unsupportedUse{group, l.Stream, l.From, l.To}
}

// alone reports whether a node may be the only one with some messages of a stream: all other
// replicas that answer lack them, or none answers.
func (c *Cluster) alone(ctx context.Context, id uint64) bool {
	var ids []uint64
	for _, s := range c.groups.Statuses()[1:] {
		if hasReplica(&s, id) {
			ids = append(ids, s.Group)
		}
	}
	with, failed := hasStreams.AskEach(ctx, c.groups, ids, struct{}{})
	if ids = slices.DeleteFunc(ids, func(g uint64) bool { return !with[g] && failed[g] == nil }); len(ids) == 0 {
		return false
	}
	answers := askAll(ctx, c, unsupportedMethod, peer.None{})
	return slices.ContainsFunc(ids, func(group uint64) bool {
		var all [][]unsupportedUse
		status := c.groups.Status(group)
		for node, list := range answers {
			if node != id && hasReplica(&status, node) {
				all = append(all, list)
			}
		}
		return len(all) == 0 || slices.ContainsFunc(common(all), func(x unsupportedUse) bool { return x.Group == group })
	})
}

// common is what all of the lists have.
func common(all [][]unsupportedUse) (left []unsupportedUse) {
	for i, list := range all {
		if i == 0 {
			left = list
			continue
		}
		var both []unsupportedUse
		for _, a := range left {
			for _, b := range list {
				x := unsupportedUse{a.Group, a.Stream, max(a.From, b.From), min(a.To, b.To)}
				if a.Group == b.Group && a.Stream == b.Stream && x.From < x.To {
					both = append(both, x)
				}
			}
		}
		left = both
	}
	return left
}
