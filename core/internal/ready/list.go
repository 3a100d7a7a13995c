package ready

import (
	"slices"
	"sort"

	"github.com/understudy-mq/understudy/core/internal/packed"
)

// List is the ready messages of a queue, by message number. The zero List is empty.
type List struct {
	chunks  []*chunk // chunks[head:] are in use; only the first of them has consumed references
	head    int
	n       int
	lastID  uint32
	dropped []uint32 // ids of stored chunks that are gone
}

// Len is how many messages are ready.
func (l *List) Len() int { return l.n }

// First is the number of the first message, 0 if there is none.
func (l *List) First() uint64 {
	if l.n == 0 {
		return 0
	}
	c := l.chunks[l.head]
	return c.refs[c.start].Number
}

// Push inserts a message in order of number: a new one at the end, a requeued one at its original
// position.
func (l *List) Push(p *Pool, r Ref) {
	if l.n == 0 {
		l.begin(p, r)
		return
	}
	c := l.chunks[len(l.chunks)-1]
	if r.Number < c.refs[len(c.refs)-1].Number {
		l.insert(p, r)
		return
	}
	if len(c.refs) == cap(c.refs) {
		c = l.grow(p, c)
	}
	c.refs = append(c.refs, r)
	c.dirty = true
	l.n++
}

// begin puts the first message into an empty list, which may have kept its last small chunk.
func (l *List) begin(p *Pool, r Ref) {
	if l.head == len(l.chunks) {
		l.chunks = append(l.chunks[:0], l.fresh(p, 1))
		l.head = 0
	}
	c := l.chunks[l.head]
	c.refs = append(c.refs[:0], r)
	c.start = 0
	c.dirty = true
	l.n = 1
}

func (l *List) fresh(p *Pool, want int) *chunk {
	c := p.get(want)
	l.lastID++
	c.id = l.lastID
	return c
}

// grow makes room after the full last chunk c, by compacting it, replacing it with a larger one, or
// adding a chunk.
func (l *List) grow(p *Pool, c *chunk) *chunk {
	if c.start >= cap(c.refs)/2 {
		n := copy(c.refs, c.live())
		c.refs = c.refs[:n]
		c.start = 0
		return c
	}
	if cap(c.refs) < ChunkRefs {
		big := p.get(cap(c.refs) + 1)
		big.id = c.id
		big.stored = c.stored
		big.dirty = true
		big.refs = append(big.refs, c.live()...)
		l.chunks[len(l.chunks)-1] = big
		p.put(c)
		return big
	}
	c = l.fresh(p, min(l.n, ChunkRefs))
	l.chunks = append(l.chunks, c)
	l.pack(p, len(l.chunks)-2)
	return c
}

// Pop takes the first message. The list must not be empty.
func (l *List) Pop(p *Pool) Ref {
	c := l.chunks[l.head]
	r := c.refs[c.start]
	c.start++
	l.n--
	if c.start == len(c.refs) {
		l.drain(p)
	}
	return r
}

// Take removes the message with that number from any position, and reports whether it was in the
// list.
func (l *List) Take(p *Pool, number uint64) (Ref, bool) {
	if l.n == 0 {
		return Ref{}, false
	}
	at := l.chunkOf(number)
	if at < l.head {
		return Ref{}, false
	}
	c := l.chunks[at]
	i := c.upTo(number) - 1
	r := c.at(i)
	switch {
	case r.Number != number:
		return Ref{}, false
	case at == l.head && i == 0:
		return l.Pop(p), true
	case c.packed != nil:
		c.packed.Delete(i)
	case at == l.head && i < c.len()-i:
		copy(c.live()[1:], c.live()[:i])
		c.start++
	default:
		c.refs = slices.Delete(c.refs, c.start+i, c.start+i+1)
	}
	c.dirty = true
	l.n--
	switch {
	case c.len() == 0: // an empty chunk here is never the first
		l.remove(p, at)
	case !l.merge(p, at-1):
		l.merge(p, at)
	}
	return r, true
}

// chunkOf returns the position of the last chunk that begins at or before a number, or l.head-1.
func (l *List) chunkOf(number uint64) int {
	chunks := l.chunks[l.head:]
	return l.head + sort.Search(len(chunks), func(i int) bool { return chunks[i].number(0) > number }) - 1
}

func (l *List) remove(p *Pool, at int) {
	l.release(p, l.chunks[at])
	l.chunks = packed.Without(l.chunks[l.head:], at-l.head)
	l.head = 0
	l.unpack(p, len(l.chunks)-1)
}

// merge joins the chunks at and at+1 if they fill at most half of a chunk, and reports whether it did.
// Without that, the messages of one blocked group would each keep a chunk that other groups have left.
func (l *List) merge(p *Pool, at int) bool {
	if at < l.head || at+1 >= len(l.chunks) {
		return false
	}
	c, next := l.chunks[at], l.chunks[at+1]
	room := cap(c.refs)
	if c.packed != nil {
		room = ChunkRefs
	}
	if c.len()+next.len() > room/2 {
		return false
	}
	c = l.unpack(p, at)
	c.refs = next.appendTo(append(c.refs[:0], c.live()...), 0, ChunkRefs)
	c.start = 0
	c.dirty = true
	l.pack(p, at)
	l.remove(p, at+1)
	return true
}

// drain releases the first chunk once it is consumed. If it is small and the only one, it is kept
// for the next message.
func (l *List) drain(p *Pool) {
	c := l.chunks[l.head]
	if l.n == 0 && cap(c.refs) == classes[0] {
		if c.stored {
			l.dropped = append(l.dropped, c.id)
			c.stored = false
		}
		c.refs = c.refs[:0]
		c.start = 0
		c.dirty = false
		return
	}
	l.chunks[l.head] = nil
	l.head++
	l.release(p, c)
	if l.head*2 >= len(l.chunks) {
		n := copy(l.chunks, l.chunks[l.head:])
		clear(l.chunks[n:])
		l.chunks = l.chunks[:n]
		l.head = 0
	}
	if l.n > 0 {
		l.unpack(p, l.head)
	} else if cap(l.chunks) > classes[1] {
		l.chunks = nil
	}
}

func (l *List) release(p *Pool, c *chunk) {
	if c.stored {
		l.dropped = append(l.dropped, c.id)
	}
	p.put(c)
}

// insert puts a message somewhere before the last one.
func (l *List) insert(p *Pool, r Ref) {
	at := l.chunkOf(r.Number)
	l.n++
	if at < l.head {
		l.insertFront(p, r)
		return
	}
	c := l.chunks[at]
	i := c.start + c.upTo(r.Number)
	c.dirty = true
	switch {
	case c.packed != nil && c.len() < ChunkRefs:
		p.values = appendRef(p.values[:0], r)
		c.packed.Insert(i, p.values)
	case c.start > 0: // only the first chunk has room in front
		copy(c.refs[c.start-1:], c.refs[c.start:i])
		c.start--
		c.refs[i-1] = r
	case len(c.refs) < cap(c.refs):
		c.refs = append(c.refs, Ref{})
		copy(c.refs[i+1:], c.refs[i:])
		c.refs[i] = r
	default:
		l.split(p, at)
		l.n--
		l.insert(p, r)
	}
}

// insertFront puts a message before all others. Requeues usually come newest first, so a new chunk
// is filled from its end.
func (l *List) insertFront(p *Pool, r Ref) {
	c := l.chunks[l.head]
	if c.start == 0 {
		f := l.fresh(p, min(l.n, ChunkRefs))
		f.refs = f.refs[:cap(f.refs)]
		f.start = len(f.refs)
		l.open(l.head)
		l.chunks[l.head] = f
		l.pack(p, l.head+2) // not the former head, which the next pop may need again
		c = f
	}
	c.start--
	c.refs[c.start] = r
	c.dirty = true
}

// open makes a free slot at position at of the list of chunks.
func (l *List) open(at int) {
	if at == l.head && l.head > 0 {
		l.head--
		return
	}
	l.chunks = append(l.chunks, nil)
	copy(l.chunks[at+1:], l.chunks[at:])
}

// split divides the full chunk at position at into two.
func (l *List) split(p *Pool, at int) {
	c := l.unpack(p, at)
	half := len(c.refs) / 2
	f := l.fresh(p, cap(c.refs))
	f.refs = append(f.refs, c.refs[half:]...)
	f.dirty, c.dirty = true, true
	c.refs = c.refs[:half]
	l.chunks = append(l.chunks, nil)
	copy(l.chunks[at+2:], l.chunks[at+1:])
	l.chunks[at+1] = f
	l.pack(p, at)
	l.pack(p, at+1)
}

// Each visits the messages in order.
func (l *List) Each(visit func(Ref)) {
	if l.n == 0 {
		return
	}
	for _, c := range l.chunks[l.head:] {
		for i := range c.len() {
			visit(c.at(i))
		}
	}
}

// ChangeFirst lets a function change the flags of up to limit messages at the head.
func (l *List) ChangeFirst(limit int, change func(*Ref)) {
	for at, left := l.head, min(limit, l.n); left > 0; at++ {
		c := l.chunks[at]
		n := min(left, c.len())
		var r Ref
		for i := range n {
			r = c.at(i)
			change(&r)
			if c.packed != nil {
				c.packed.Set(i, refFlags, uint64(r.Flags))
			} else {
				c.live()[i].Flags = r.Flags
			}
		}
		c.dirty = true
		left -= n
	}
}

// Part copies up to limit messages, starting at position from.
func (l *List) Part(from, limit int) (refs []Ref) {
	if from >= l.n {
		return nil
	}
	for _, c := range l.chunks[l.head:] {
		if from >= c.len() {
			from -= c.len()
			continue
		}
		refs = c.appendTo(refs, from, limit)
		if from = 0; len(refs) >= limit {
			break
		}
	}
	return refs
}

// Detach moves all messages into a new list in O(1). It also returns the highest chunk id so far;
// later chunks of l have higher ids.
func (l *List) Detach() (all List, last uint32) {
	// The ids of rows that are yet to be deleted move to the new list too: a chunk may reuse the id of
	// a row that must be deleted first.
	all = List{chunks: l.chunks, head: l.head, n: l.n, dropped: l.dropped}
	l.chunks = nil
	l.head = 0
	l.n = 0
	l.dropped = nil
	return all, l.lastID
}

// Behind makes new chunks take ids above last, so that a loaded list does not reuse the ids of
// chunks that Detach moved to another list.
func (l *List) Behind(last uint32) { l.lastID = max(l.lastID, last) }

// Clear drops everything.
func (l *List) Clear(p *Pool) {
	for _, c := range l.chunks[l.head:] {
		l.release(p, c)
	}
	l.chunks = nil
	l.head = 0
	l.n = 0
}

// Head is the first message. The list must not be empty.
func (l *List) Head() Ref {
	c := l.chunks[l.head]
	return c.refs[c.start]
}
