package ready

import (
	"slices"
	"sort"

	"github.com/understudy-mq/understudy/core/internal/packed"
)

// ChunkNotes is the most notes that a chunk holds.
const ChunkNotes = 256

// sparseNotes is the most notes of a chunk that counts as sparse.
const sparseNotes = ChunkNotes / 4

// Note is the expiry time, body size and group of a message that is ready in a queue or in flight from
// it. Only messages that need these have a note.
type Note struct {
	Number  uint64 // of the message; 0 marks a removed note
	Expires int64  // stamp in milliseconds, 0 for never
	Body    uint64 // bytes of the message's body
	Membership
}

// Membership is a message's place in a queue with message groups.
type Membership struct {
	Group uint64 // the digest of its key
	Turn  uint64 // its group's turn, which is valid only while the message is the next one of its group
}

// note is a Note without its Membership, which takes memory only in the chunks that have one.
type note struct {
	Number  uint64
	Expires int64
	Body    uint64
}

type noteChunk struct {
	chunkRow
	first int // notes[:first] are removed
	live  int
	notes []note // by number, removed ones with number 0 among them
	base  uint64 // the number of the first note ever added, by which chunks are searched

	members []Membership // of the notes at the same places; the notes beyond its end have none

	packed *packed.Records // if it is not nil, it replaces notes and members, and has no removed note
}

func (c *noteChunk) at(place int) Note {
	if c.packed != nil {
		return c.packedAt(place)
	}
	n := &c.notes[place]
	x := Note{Number: n.Number, Expires: n.Expires, Body: n.Body}
	if place < len(c.members) {
		x.Membership = c.members[place]
	}
	return x
}

// member returns the membership of the note at a place, and makes room for it if necessary.
func (c *noteChunk) member(place int) *Membership {
	for len(c.members) <= place {
		c.members = append(c.members, Membership{})
	}
	return &c.members[place]
}

func (c *noteChunk) append(x Note) {
	if x.Membership != (Membership{}) {
		*c.member(len(c.notes)) = x.Membership
	}
	c.notes = append(c.notes, note{x.Number, x.Expires, x.Body})
}

// absorb appends the notes of a chunk that are not removed. The chunk may be c itself, which it then
// replaces.
func (c *noteChunk) absorb(from *noteChunk) {
	source := *from
	if from == c {
		c.notes = c.notes[:0]
		c.members = c.members[:0]
		c.packed = nil
		c.first = 0
		c.live = 0
	}
	for place := source.first; place < source.end(); place++ {
		if x := source.at(place); x.Number != 0 {
			c.append(x)
		}
	}
	c.live += source.live
	c.dirty = true
}

// Notes is the notes of one queue, by message number. The zero Notes is empty, and small: most
// queues never have one.
type Notes struct{ *noteChunks }

type noteChunks struct {
	n       int
	chunks  []*noteChunk
	lastID  uint32
	dropped []uint32
}

// open makes room for the first note.
func (l *Notes) open() {
	if l.noteChunks == nil {
		l.noteChunks = &noteChunks{}
	}
}

// Len is how many notes there are.
func (l *Notes) Len() int {
	if l.noteChunks == nil {
		return 0
	}
	return l.n
}

// High divides message numbers into two ranges that ascend independently. A fragment numbers its
// own messages from High on, and those from other fragments below it.
const High = 1 << 52

// Add adds a message's note. Its number must be higher than those of all notes on the same side of
// High.
func (l *Notes) Add(p *Pool, x Note) {
	l.open()
	c := l.tail(p, x.Number)
	c.append(x)
	c.live++
	c.dirty = true
	l.n++
}

// tail returns the chunk that takes the next note. The first chunk of a queue grows as it is
// needed.
func (l *Notes) tail(p *Pool, number uint64) *noteChunk {
	end := l.end(number)
	if end > 0 {
		c := l.chunks[end-1]
		if len(c.notes) == ChunkNotes && c.live <= sparseNotes {
			c.absorb(c)
		}
		if c.packed == nil && len(c.notes) < ChunkNotes && (c.base < High) == (number < High) {
			return c
		}
		l.pack(p, end-1)
	}
	c := p.getNotes()
	l.lastID++
	c.id = l.lastID
	c.base = number
	l.chunks = slices.Insert(l.chunks, end, c)
	return c
}

// end returns the position after the last chunk whose message numbers are on the same side of High
// as the given one.
func (l *Notes) end(number uint64) int {
	n := len(l.chunks)
	if number >= High || n == 0 || l.chunks[n-1].base < High {
		return n
	}
	return sort.Search(n, func(i int) bool { return l.chunks[i].base >= High })
}

// find returns the chunk and the place of a note; false if it is not there.
func (l *Notes) find(number uint64) (at, place int, ok bool) {
	if l.Len() == 0 {
		return 0, 0, false
	}
	if last := len(l.chunks) - 1; number >= l.chunks[last].base {
		at = last
	} else if last > 0 && number >= l.chunks[1].base {
		at = max(sort.Search(len(l.chunks), func(i int) bool { return l.chunks[i].base > number })-1, 0)
	}
	c := l.chunks[at]
	if c.packed != nil {
		place, ok = c.packed.Search(number)
		return at, place, ok
	}
	place = c.search(number)
	return at, place, place < len(c.notes) && c.notes[place].Number == number
}

// search is a binary search that skips removed notes.
func (c *noteChunk) search(number uint64) int {
	low, high := c.first, len(c.notes)
	switch { // most searches are for a message that is about to leave, or has just arrived
	case low == high || number == 0:
	case c.notes[low].Number == number:
		return low
	case c.notes[high-1].Number == number:
		return high - 1
	}
	for low < high {
		middle := int(uint(low+high) >> 1)
		probe := middle
		for probe < high && c.notes[probe].Number == 0 {
			probe++
		}
		switch {
		case probe == high:
			high = middle
		case c.notes[probe].Number < number:
			low = probe + 1
		case c.notes[probe].Number == number:
			return probe
		default:
			high = middle
		}
	}
	return len(c.notes)
}

// Get returns a message's note; false if it has none.
func (l *Notes) Get(number uint64) (Note, bool) {
	at, place, ok := l.find(number)
	if !ok {
		return Note{}, false
	}
	return l.chunks[at].at(place), true
}

// SetTurn changes the turn in a message's note, which must exist. It returns the note as it was.
func (l *Notes) SetTurn(number, turn uint64) (old Note) {
	at, place, _ := l.find(number)
	c := l.chunks[at]
	old = c.at(place)
	if c.packed != nil {
		c.packed.Set(place, noteTurn, turn)
	} else {
		c.member(place).Turn = turn
	}
	c.dirty = true
	return old
}

// Remove takes a note out and returns it; false if there is none.
func (l *Notes) Remove(p *Pool, number uint64) (Note, bool) {
	at, place, ok := l.find(number)
	if !ok {
		return Note{}, false
	}
	c := l.chunks[at]
	x := c.at(place)
	if c.packed != nil {
		c.packed.Delete(place)
	} else {
		c.notes[place] = note{}
	}
	c.dirty = true
	c.live--
	l.n--
	if c.live == 0 {
		l.free(p, at)
		return x, true
	}
	for c.packed == nil && c.notes[c.first].Number == 0 {
		c.first++
	}
	if c.live <= sparseNotes && !l.merge(p, at-1) {
		l.merge(p, at)
	}
	return x, true
}

// merge joins the chunks at and at+1 if both are sparse, and reports whether it did. Without that, the
// notes of one blocked group would each keep a chunk that other groups have left.
func (l *Notes) merge(p *Pool, at int) bool {
	if at < 0 || at+1 >= len(l.chunks) {
		return false
	}
	c, next := l.chunks[at], l.chunks[at+1]
	if c.live > sparseNotes || next.live > sparseNotes || (c.base < High) != (next.base < High) {
		return false
	}
	c.absorb(c)
	c.absorb(next)
	l.free(p, at+1)
	if at+1 < len(l.chunks) {
		l.pack(p, at)
	}
	return true
}

// Pop removes and returns the note with the lowest number. There must be one.
func (l *Notes) Pop(p *Pool) Note {
	c := l.chunks[0]
	x, _ := l.Remove(p, c.at(c.first).Number)
	return x
}

func (l *Notes) free(p *Pool, at int) {
	c := l.chunks[at]
	if c.stored {
		l.dropped = append(l.dropped, c.id)
	}
	if len(l.chunks) > unpackedNoteChunks {
		l.chunks = packed.Without(l.chunks, at)
	} else {
		l.chunks = slices.Delete(l.chunks, at, at+1) // keeps the capacity for the next chunk
	}
	p.putNotes(c)
}

// Each visits the notes by number.
func (l *Notes) Each(visit func(Note)) {
	if l.Len() == 0 {
		return
	}
	for _, c := range l.chunks {
		for place := c.first; place < c.end(); place++ {
			if x := c.at(place); x.Number != 0 {
				visit(x)
			}
		}
	}
}

// Clear removes all notes. The next Changes reports their rows as deleted.
func (l *Notes) Clear() {
	if l.Len() == 0 {
		return
	}
	for _, c := range l.chunks {
		if c.stored {
			l.dropped = append(l.dropped, c.id)
		}
	}
	l.chunks = nil
	l.n = 0
}

// Changes reports which chunks differ from what the last call reported, and which are gone. Removed
// notes are in the slice, with number 0; it is valid during the call only.
func (l *Notes) Changes(put func(id uint32, notes []Note), del func(id uint32)) {
	if l.noteChunks == nil {
		return
	}
	for _, id := range l.dropped {
		del(id)
	}
	l.dropped = nil
	var notes []Note
	for _, c := range l.chunks {
		if !c.dirty {
			continue
		}
		notes = slices.Grow(notes[:0], c.end()-c.first)
		for place := c.first; place < c.end(); place++ {
			notes = append(notes, c.at(place))
		}
		put(c.id, notes)
		c.dirty = false
		c.stored = true
	}
}

// Load adds a chunk that Changes reported. Chunks must come by ascending id, which on each side of
// High is also the order of message numbers.
func (l *Notes) Load(p *Pool, id uint32, notes []Note) {
	l.open()
	c := p.getNotes()
	c.id = id
	c.stored = true
	c.notes = slices.Grow(c.notes, len(notes))
	for _, x := range notes {
		c.append(x)
		if x.Number == 0 {
			continue
		}
		if c.live == 0 {
			c.base = x.Number
		}
		c.live++
	}
	for c.first < len(notes) && notes[c.first].Number == 0 {
		c.first++
	}
	at := l.end(c.base)
	l.chunks = slices.Insert(l.chunks, at, c)
	l.pack(p, at)
	l.n += c.live
	l.lastID = max(l.lastID, id)
}

// FindExpired reports whether lanes have a message with a number above after that expired before a time. It advances after,
// and reduces limit by its work. Unless that is used up, the search is complete.
func (l *Notes) FindExpired(lanes *Lanes, before int64, after *uint64, limit *int) bool {
	*limit--
	for x := range l.After(*after) {
		*after = x.Number
		*limit--
		if x.Expires != 0 && x.Expires < before && lanes.contains(x.Number) {
			return true
		}
		if *limit <= 0 {
			break
		}
	}
	return false
}

func (l *Lanes) contains(number uint64) bool {
	for i := range l.Count() {
		if lane := l.Lane(i); lane.Len() > 0 {
			if _, ok := lane.Find(number); ok {
				return true
			}
		}
	}
	return false
}
