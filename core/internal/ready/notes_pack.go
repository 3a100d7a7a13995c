package ready

import "github.com/understudy-mq/understudy/core/internal/packed"

// unpackedNoteChunks is the number of chunks of notes that a queue may have before it packs any.
const unpackedNoteChunks = 8

// The fields of a packed note.
const (
	noteNumber = iota
	noteExpires
	noteBody
	noteGroup
	noteTurn
	noteFields
)

// end returns the place after a chunk's last note.
func (c *noteChunk) end() int {
	if c.packed != nil {
		return c.packed.Len()
	}
	return len(c.notes)
}

func (c *noteChunk) packedAt(place int) Note {
	x := c.packed
	return Note{
		Number:     x.At(place, noteNumber),
		Expires:    int64(x.At(place, noteExpires)),
		Body:       x.At(place, noteBody),
		Membership: Membership{Group: x.At(place, noteGroup), Turn: x.At(place, noteTurn)},
	}
}

// pack packs the chunk at a position, if the queue has a backlog. A packed chunk takes no new notes.
func (l *Notes) pack(p *Pool, at int) {
	c := l.chunks[at]
	if len(l.chunks) <= unpackedNoteChunks || c.packed != nil {
		return
	}
	p.values = p.values[:0]
	for place := c.first; place < c.end(); place++ {
		if x := c.at(place); x.Number != 0 {
			p.values = append(p.values, x.Number, uint64(x.Expires), x.Body, x.Group, x.Turn)
		}
	}
	l.chunks[at] = &noteChunk{chunkRow: c.chunkRow, live: c.live, base: c.base, packed: new(packed.Pack(p.values, noteFields))}
	p.putNotes(c)
}
