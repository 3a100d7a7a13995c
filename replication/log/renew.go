package log

import "fmt"

// A process that ends without Close leaves a tail in the newest segment: the records after the last
// sync that a barrier proves. The tail may have been synced and acknowledged. Or its sync may have
// failed: it is then still readable from the page cache, but neither another sync nor a rewrite in
// place is sure to put it on disk. So the next process copies the tail into a new file, and trusts
// the old file only up to the tail's start.

// truncationRoom is extra space in the segment that recovery starts, after the records that it
// copies there. It lets truncations be written even if the disk is full when the log is opened.
const truncationRoom = 64 << 10

// tail describes the possibly unsynced records at the end of an unsealed segment.
type tail struct {
	seal            // the end of the data that is known to be synced
	end      int64  // the end of the last valid record
	endChain uint32 // the CRC of that record
	number   uint64 // the number of the last write
}

// findTail scans a segment up to its first invalid record, and then rewinds the scanner. It returns
// a DamageError if synced data is corrupt.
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
	t.endChain = s.chain
	s.rewind()
	return t, err
}

// renew copies the possibly unsynced records at the end of the previous segment into a new segment,
// and replays them. The scanner must be at the first of them. The new file gets its segment name
// only once it is synced, so after a crash the old segment still supplies them. s is nil if no
// segment is left.
func (w *writer) renew(s *scanner, t tail) error {
	for _, g := range w.log.allGroups() {
		g.written = g.replayed()
	}
	spare, err := w.log.makeSpare(t.end - t.seal.end + truncationRoom)
	if err != nil {
		return err
	}
	err = w.begin(spare)
	for err == nil && s != nil && s.offset < t.end {
		err = w.again(s)
		w.log.compareAtMark(s)
	}
	if err == nil {
		err = w.log.acceptLoss(w.current)
	}
	if err == nil {
		w.digest = w.log.replayedDigest()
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

// again copies the scanner's next record into the current segment.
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
