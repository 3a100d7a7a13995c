package ready

import (
	"cmp"
	"slices"
)

// Changes reports which chunks differ from what the last call reported, and which are gone. The
// slices given to put are valid during the call only, and may begin with references that are
// consumed already: those before First.
func (l *List) Changes(put func(id uint32, refs []Ref), del func(id uint32)) {
	for _, id := range l.dropped {
		del(id)
	}
	l.dropped = nil
	if l.n == 0 {
		return
	}
	var unpacked []Ref
	for _, c := range l.chunks[l.head:] {
		if !c.dirty {
			continue
		}
		refs := c.live()
		if c.packed != nil {
			unpacked = c.appendTo(slices.Grow(unpacked[:0], ChunkRefs), 0, ChunkRefs)
			refs = unpacked
		}
		put(c.id, refs)
		c.dirty = false
		c.stored = true
	}
}

// Exact makes the next checkpoint rewrite the first chunk without its consumed messages. It reports
// whether the chunk will be written, which is unnecessary if its stored row has none.
func (l *List) Exact() bool {
	if l.n == 0 {
		return false
	}
	c := l.chunks[l.head]
	c.dirty = c.dirty || c.start > 0
	return c.dirty
}

// Load adds a chunk that Changes reported, in any order; Loaded must follow.
func (l *List) Load(p *Pool, id uint32, refs []Ref) {
	var c *chunk
	if len(l.chunks) > 0 && len(refs) > classes[0] {
		c = &chunk{packed: p.packRefs(refs)}
	} else {
		c = p.get(len(refs))
		c.refs = append(c.refs, refs...)
	}
	c.id = id
	c.stored = true
	l.chunks = append(l.chunks, c)
	l.lastID = max(l.lastID, id)
}

// Loaded finishes loading, and drops the messages before the number first, which were consumed.
func (l *List) Loaded(p *Pool, first uint64) {
	if len(l.chunks) == 0 {
		return
	}
	slices.SortFunc(l.chunks, func(a, b *chunk) int { return cmp.Compare(a.number(0), b.number(0)) })
	l.unpack(p, 0)
	l.unpack(p, len(l.chunks)-1)
	for i, c := range l.chunks {
		for i == 0 && c.start < len(c.refs)-1 && c.refs[c.start].Number < first {
			c.start++
		}
		l.n += c.len()
	}
}
