package packed

import "encoding/binary"

// The texts of a block that are in no dictionary follow each other in its arena. A text is a sequence of
// runs. A run begins with a varint of its length and two flags. Then come its bytes, or the offset of equal
// bytes earlier in the arena. Each text can therefore be read without the others.
const (
	runCopied = 1 << iota
	runLast
	runShift = iota
)

const (
	matchMin     = 4   // the shortest run that is worth copying
	hashBits     = 10  // of the index of a compressor
	reindexBytes = 512 // of an arena that a compressor indexes when it turns to that arena
)

// compressor adds texts to arenas.
type compressor struct {
	block *block
	// index has the offset, plus 1, of the first bytes with each hash in the block's arena. The first text
	// is whole, so it gives the longest matches.
	index [1 << hashBits]uint32
}

func hashOf(b []byte) uint32 { return binary.LittleEndian.Uint32(b) * 0x9e3779b1 >> (32 - hashBits) }

// commonPrefix returns the number of equal bytes at the start of a and b.
func commonPrefix(a, b []byte) (n int) {
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}
	return n
}

func (c *compressor) learn(arena []byte, from int) {
	for at := from; at+matchMin <= len(arena); at++ {
		if slot := &c.index[hashOf(arena[at:])]; *slot == 0 {
			*slot = uint32(at + 1)
		}
	}
}

// add appends a text, which must not be empty, to a block's arena.
func (c *compressor) add(b *block, text []byte) {
	if c.block != b {
		*c = compressor{block: b}
		c.learn(b.arena[:min(len(b.arena), reindexBytes)], 0)
	}
	for len(text) > 0 {
		at, from, n := c.match(b.arena, text)
		if at > 0 {
			b.arena = append(appendRun(b.arena, at, 0, at == len(text)), text[:at]...)
			c.learn(b.arena, len(b.arena)-at)
		}
		text = text[at+n:]
		if n > 0 {
			b.arena = binary.AppendUvarint(appendRun(b.arena, n, runCopied, len(text) == 0), uint64(from))
		}
	}
}

// match finds the first n bytes at text[at:] that equal those at arena[from:]. Without a match, at is the
// text's length.
func (c *compressor) match(arena, text []byte) (at, from, n int) {
	for ; at+matchMin <= len(text); at++ {
		if from = int(c.index[hashOf(text[at:])]) - 1; from < 0 {
			continue
		}
		if n = commonPrefix(arena[from:], text[at:]); n < matchMin {
			continue
		}
		for at > 0 && from > 0 && text[at-1] == arena[from-1] {
			at--
			from--
			n++
		}
		return at, from, n
	}
	return len(text), 0, 0
}

func appendRun(arena []byte, length int, flags uint64, last bool) []byte {
	if last {
		flags |= runLast
	}
	return binary.AppendUvarint(arena, uint64(length)<<runShift|flags)
}

// expand appends the text at an offset of an arena to dst.
func expand(dst, arena []byte, at int) []byte {
	for {
		run, size := binary.Uvarint(arena[at:])
		at += size
		from, length := uint64(at), int(run>>runShift)
		size = length
		if run&runCopied != 0 {
			from, size = binary.Uvarint(arena[at:])
		}
		at += size
		dst = append(dst, arena[from:][:length]...)
		if run&runLast != 0 {
			return dst
		}
	}
}
