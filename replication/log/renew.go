package log

import "fmt"

// A process that ends without Close leaves a tail in the newest segment: what follows the last sync
// that a barrier tells of. It may have been synced and acknowledged. Or a sync of it may have
// failed: then it can still be read, since the kernel keeps the pages, but neither a second sync
// nor a write to the same place need bring it to the disk. So the next process writes it again,
// into a file of its own, and trusts the old one only up to the tail.

// truncationRoom is allocated behind the tail: on a disk that is full when the log is opened,
// truncations are written there.
const truncationRoom = 64 << 10

// tail is where a segment that was not sealed has one.
type tail struct {
	seal          // the end of what is surely on disk
	end    int64  // of its last record
	number uint64 // of its last write
}

// findTail reads a segment to the first bytes that are no record, and goes back to its beginning.
// Errors: a DamageError.
func (s *scanner) findTail() (tail, error) {
	t := tail{seal: seal{id: s.header.id, end: s.offset, chain: s.chain}}
	err := walk(s, seal{}, false, func(r record) error {
		if r.kind == KindBarrier && r.barrier.durable == r.barrier.offset {
			t.seal.end = r.barrier.offset
			t.chain = r.barrier.chain
		}
		return nil
	})
	t.end = s.offset
	t.number = s.barrier.index
	s.offset = s.header.bytes
	s.chain = s.header.chain
	return t, err
}

// renew begins the next segment with the tail of the one before, whose scanner stands there, and
// replays it. The new segment has its name once that is on disk: until then the old one holds it.
func (w *writer) renew(s *scanner, t tail) error {
	for _, g := range w.log.allGroups() {
		g.written = g.replayed()
	}
	spare, err := w.log.makeSpare(t.end - t.seal.end + truncationRoom)
	if err != nil {
		return err
	}
	err = w.begin(spare)
	for err == nil && s.offset < t.end {
		err = w.again(s)
	}
	if err == nil {
		err = w.flush()
	}
	if err == nil {
		err = w.name(spare.number)
	}
	if err != nil {
		w.log.giveBack(spare)
	}
	return err
}

// again writes the next record once more.
func (w *writer) again(s *scanner) error {
	at := s.offset
	r, err := s.next()
	if err != nil {
		return fmt.Errorf("log: %s changed at offset %d between two reads; check the disk: %w", s.path, at, err)
	}
	if r.kind == KindBarrier {
		return nil
	}
	data := make([]byte, r.size)
	if err := s.read(data, r.offset); err != nil {
		return err
	}
	if dataChecksum(data) != r.dataCRC {
		return fmt.Errorf("log: %s changed at offset %d between two reads; check the disk", s.path, at)
	}
	h := r.recordHeader
	if err := w.put(&h, data); err != nil {
		return err
	}
	r.offset = w.offset + int64(w.buf.bytes-payloadBytes(len(data)))
	w.log.replay(w.current, r)
	return nil
}
