package streams

import "encoding/binary"

// Skip records a gap in place of the next message, which the writer cannot read.
func (x *Stream) Skip(offset uint64) error {
	x.complete()
	if f := x.last(); f != nil && len(x.buf) > 0 {
		// After a crash, the bytes that the buffer would overwrite may have the only copy of this message.
		if written := x.lengthOf(f); written > 0 && !x.hasSize(f, written) {
			h, _ := readHead(x.buf)
			x.roll(h.first, h.stamp)
		}
	}
	if err := x.flush(); err != nil {
		return err
	}
	if err := x.leaveTail(); err != nil {
		return err
	}
	x.mu.Lock()
	defer x.wake()
	defer x.mu.Unlock()
	x.searched = false
	if n := len(x.gaps); n > 0 && x.gaps[n-1].to == offset {
		x.gaps[n-1].to++
	} else {
		x.gaps = append(x.gaps, gap{from: offset, to: offset + 1})
	}
	return nil
}

func (x *Stream) hasSize(f *file, bytes int64) bool {
	info, err := x.set.fs.Stat(x.path(f))
	return err == nil && info.Size() == bytes
}

// IsMissing reports whether a message is in a gap.
func (s *Set) IsMissing(id, offset uint64) bool {
	x := s.find(id)
	if x == nil {
		return false
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.gapOf(offset) != nil
}

// Filler gathers single messages for the gaps of a set. It must not be used together with Fill.
type Filler struct {
	fill         func(id uint64, blocks []byte) error
	set          *Set
	stream, next uint64
	blocks       []byte
}

// Filler returns a Filler that writes with fill, which must call Fill.
func (s *Set) Filler(fill func(id uint64, blocks []byte) error) *Filler {
	return &Filler{set: s, fill: fill}
}

// Add adds a message, unless the stream has it.
func (w *Filler) Add(id, offset uint64, stamp int64, record []byte) error {
	if id != w.stream || offset != w.next || len(w.blocks) >= bufferBytes {
		if err := w.Flush(); err != nil {
			return err
		}
	}
	if !w.set.IsMissing(id, offset) {
		return nil
	}
	start := len(w.blocks)
	w.blocks = append(w.blocks, make([]byte, headBytes)...)
	w.blocks = append(binary.LittleEndian.AppendUint32(w.blocks, uint32(len(record))), record...)
	seal(w.blocks[start:], head{first: offset, stamp: stamp, count: 1})
	w.stream = id
	w.next = offset + 1
	return nil
}

// Flush writes the gathered messages.
func (w *Filler) Flush() error {
	blocks := w.blocks
	w.blocks = nil
	if blocks == nil {
		return nil
	}
	return w.fill(w.stream, blocks)
}
