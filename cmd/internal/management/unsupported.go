package management

import (
	"context"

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
			g.State.TryView(func(m *core.Machine) {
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

// alone says whether all others that answer lack the same messages of a stream, so that a node may be the only one that has them. So it may where
// nobody else answers.
func (c *Cluster) alone(ctx context.Context, id uint64) bool {
	if !c.hasStreams() {
		return false
	}
	answers := askAll[[]unsupportedUse](ctx, c, question{Want: "lacking"})
	delete(answers, id)
	var all [][]unsupportedUse
	for _, list := range answers {
		all = append(all, list)
	}
	return len(all) == 0 || len(common(all)) > 0
}

func (c *Cluster) hasStreams() (some bool) {
	for _, g := range c.groups.All() {
		c.groups.View(g, func(m *core.Machine) { m.Streams(func(uint64, [][2]uint64) { some = true }) })
	}
	return some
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
