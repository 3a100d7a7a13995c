package store

import (
	"slices"

	"github.com/understudy-mq/understudy/core/message"
)

// extraRefs returns the contents in entries from <= index < to that are needed even if the state no
// longer refers to them: those that a restart would write into streams again, and those that the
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
	if g.o.Pinned != nil {
		g.o.Pinned(g.id, add)
	}
	return refs
}

// takePinned exempts from deletion the message contents that the Pinned callback wants to keep
// readable, and returns them.
func (g *Group) takePinned() (pinned []message.Loc) {
	r := &g.refs
	if g.o.Pinned == nil || len(r.dropped) == 0 {
		return nil
	}
	is := map[message.Loc]bool{}
	g.o.Pinned(g.id, func(loc message.Loc, _ uint32) { is[loc] = true })
	r.dropped = slices.DeleteFunc(r.dropped, func(loc message.Loc) bool {
		if is[loc] {
			pinned = append(pinned, loc)
		}
		return is[loc]
	})
	return pinned
}
