package store

import (
	"slices"

	"github.com/understudy-mq/understudy/core/message"
)

// extraRefs returns the contents in entries from <= index < to that are needed even if the state no
// longer refers to them: those that are owed to streams or that a restart would write there again, and those that the
// Pinned callback lists.
func (g *Group) extraRefs(from, to uint64) (refs []ref) {
	add := func(loc message.Loc, size uint32) {
		if i := loc.Index(); from <= i && i < to {
			refs = append(refs, ref{loc, size})
		}
	}
	for _, x := range g.kept.unsaved(g.durableIndex()) {
		add(x.loc, x.size)
	}
	for _, c := range g.kept.owed.contents() {
		add(c.loc, c.size)
	}
	if g.o.Pinned != nil {
		g.o.Pinned(g.id, add)
	}
	return refs
}

// pinned returns the contents that the Pinned callback or a stream still needs, in log order.
func (g *Group) pinned() (pinned []message.Loc) {
	if g.o.Pinned != nil && len(g.refs.runs) > 0 {
		g.o.Pinned(g.id, func(loc message.Loc, _ uint32) { pinned = append(pinned, loc) })
	}
	for _, c := range g.kept.owed.contents() {
		pinned = append(pinned, c.loc)
	}
	slices.Sort(pinned)
	return pinned
}
