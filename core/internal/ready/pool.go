package ready

import "github.com/understudy-mq/understudy/core/internal/packed"

// ChunkRefs is the most references that a chunk holds.
const ChunkRefs = 512

// classes are the capacities that chunks come in: a queue of three messages must not cost what one
// of millions does.
var classes = [...]int{16, 128, ChunkRefs}

// pooledMax bounds the idle chunks that a Pool keeps per class.
const pooledMax = 256

// Ref refers to one ready message. It has no pointers, so that the garbage collector never looks at
// millions of them.
type Ref struct {
	Number uint64 // vhost-wide message number; never 0
	Loc    uint64 // a message.Loc: where the record lies on this node
	Size   uint32 // the record's size in bytes
	Flags  uint32 // defined by package core
}

type chunk struct {
	chunkRow
	start  int // refs[:start] are consumed, or free for requeued messages
	refs   []Ref
	packed *packed.Records // replaces refs if it is not nil
}

// chunkRow is the state of a chunk's row in the checkpoints.
type chunkRow struct {
	id     uint32
	stored bool
	dirty  bool
}

func (c *chunk) live() []Ref { return c.refs[c.start:] }

// Pool recycles chunks between the lists of one machine.
type Pool struct {
	free  [len(classes)][]*chunk
	notes []*noteChunk

	unpacked int      // full-sized chunks in use that are not packed
	values   []uint64 // a buffer for packing
}

// get returns an empty chunk with room for at least want references, or as many as a chunk may
// hold.
func (p *Pool) get(want int) *chunk {
	k := 0
	for k < len(classes)-1 && classes[k] < want {
		k++
	}
	p.unpacked += classes[k] / ChunkRefs
	if n := len(p.free[k]); n > 0 {
		c := p.free[k][n-1]
		p.free[k] = p.free[k][:n-1]
		return c
	}
	return &chunk{refs: make([]Ref, 0, classes[k])}
}

func (p *Pool) put(c *chunk) {
	p.unpacked -= cap(c.refs) / ChunkRefs
	for k, n := range classes {
		if cap(c.refs) == n && len(p.free[k]) < pooledMax {
			*c = chunk{refs: c.refs[:0]}
			p.free[k] = append(p.free[k], c)
			return
		}
	}
}

// getNotes returns an empty chunk of notes.
func (p *Pool) getNotes() *noteChunk {
	last := len(p.notes) - 1
	if last < 0 {
		return &noteChunk{}
	}
	c := p.notes[last]
	p.notes = p.notes[:last]
	*c = noteChunk{notes: c.notes[:0], members: c.members[:0]}
	return c
}

func (p *Pool) putNotes(c *noteChunk) {
	if c.packed == nil && len(p.notes) < pooledMax {
		p.notes = append(p.notes, c)
	}
}
