package log

import (
	"errors"
	"fmt"
	"runtime"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/internal/invariant"
	"github.com/understudy-mq/understudy/replication/durable"
)

const (
	batchBytesMax  = 8 << 20 // maximum size of one write, not counting its last record
	tailRangesMax  = 2048    // limits the tail cache by count, because tiny entries have a large memory overhead
	segmentIDLimit = 1<<32 - 1
)

// op is one queued request to the writer. Each part is cleared once it is encoded, so that the rest
// can be queued again.
type op struct {
	group    *Group // nil for a flush
	snapshot position
	truncate position
	hard     *raftpb.HardState
	entries  []*raftpb.Entry
	previous uint64 // the term of the entry before entries, or 0
	bytes    int    // approximate size of the entries' records
	sync     bool
	wake     bool // false if the op may stay queued until a later op wakes the writer
	leave    bool // start a new segment if the current one is damaged or leaving, or its encryption key is outdated
	done     func()
	result   chan<- error // receives the result of a flush
}

// mark is the future location of an entry that is in the writer's buffer.
type mark struct {
	group *Group
	index uint64
	slot  slot
	whole uint32 // checksum of the entry's whole data, if that has several chunks
}

// tailRange is a run of entries in the tail cache. The writer queues them oldest first.
type tailRange struct {
	group *Group
	last  uint64
	bytes int64
}

// writer encodes the queued appends and truncations, and writes them to the segment files. One
// goroutine owns it.
type writer struct {
	log      *Log
	current  *segment
	next     uint64 // number of the next segment
	offset   int64  // end of the written data
	durable  int64  // end of the synced data
	chain    uint32 // crc of the last record, in the buffer or written
	number   uint64 // the sequence number of the last write
	syncLoad syncLoad
	digest   uint64 // the sum of the digests of Group.written
	voted    bool   // a term or a vote has changed since the last sync

	buf   buffer // records not yet written; they begin at offset
	marks []mark
	tail  []tailRange
}

// run is the writer's goroutine.
func (w *writer) run() {
	defer close(w.log.stopped)
	var ops []op
	for {
		var ok bool
		if ops, ok = w.log.take(ops[:0]); !ok {
			break
		}
		if soleProcessor() {
			runtime.Gosched() // let entries for peers and earlier confirms leave before this sync
		}
		if !w.round(ops) {
			return
		}
		clear(ops)
	}
	if w.log.hasFailed() {
		return
	}
	if err := w.farewell(); err != nil && !errors.Is(err, ErrClosed) {
		w.log.fail(err)
	}
}

// round writes ops, syncs if any of them needs it, and runs their callbacks. It returns false after
// a failure, and then acknowledges nothing.
func (w *writer) round(ops []op) bool {
	n := 0
	var full error
	for ; n < len(ops); n++ {
		err := w.encode(&ops[n])
		if err != nil && !waits(err) {
			if !errors.Is(err, ErrClosed) {
				w.log.fail(err)
			}
			return false
		}
		if full = err; full != nil {
			break
		}
	}
	if err := w.finish(ops[:n]); err != nil {
		if !errors.Is(err, ErrClosed) {
			w.log.fail(err)
		}
		return false
	}
	if full != nil {
		w.log.setFull(full)
		w.log.requeue(ops[n:])
	}
	w.evict()
	return true
}

// finish writes the buffer, syncs if any of ops needs it, and runs their callbacks.
func (w *writer) finish(ops []op) error {
	if err := w.flush(); err != nil {
		return err
	}
	need := false
	for i := range ops {
		need = need || ops[i].sync
	}
	if need {
		if err := w.sync(); err != nil {
			return err
		}
		w.markDurable(ops)
		w.noteSynced()
	}
	for i := range ops {
		if ops[i].done != nil {
			ops[i].done()
		}
		if ops[i].result != nil {
			ops[i].result <- nil
		}
	}
	return nil
}

// markDurable publishes the truncation points that a sync has made durable: those of the ops'
// groups, or of all groups for a flush.
func (w *writer) markDurable(ops []op) {
	for i := range ops {
		if g := ops[i].group; g != nil {
			invariant.Check(g.written.truncated.index <= g.written.last.index, "a log is truncated beyond its end")
			g.durable.Store(g.written.truncated.index)
			continue
		}
		for _, g := range w.log.allGroups() {
			g.durable.Store(g.written.truncated.index)
		}
	}
}

// encode appends an op's records to the buffer, and starts a new segment if the current one is
// full.
func (w *writer) encode(o *op) error {
	if o.leave {
		return w.leave()
	}
	if o.group == nil {
		return nil
	}
	before := o.group.written.digest()
	err := w.encodeParts(o)
	w.digest += o.group.written.digest() - before
	return err
}

func (w *writer) encodeParts(o *op) error {
	if o.snapshot.index != 0 {
		if err := w.position(KindSnapshot, o.group, o.snapshot); err != nil {
			return err
		}
		o.group.written.truncated = o.snapshot
		o.group.written.last = o.snapshot
		o.snapshot = position{}
	}
	if o.truncate.index != 0 {
		if err := w.position(KindTruncate, o.group, o.truncate); err != nil {
			return err
		}
		o.group.written.truncate(o.truncate)
		o.truncate = position{}
	}
	if o.hard != nil {
		if err := w.hardState(o.group, o.hard); err != nil {
			return err
		}
		o.hard = nil
	}
	for len(o.entries) > 0 {
		if err := w.entry(o.group, o.entries[0], o.previous); err != nil {
			return err
		}
		o.previous = o.entries[0].GetTerm()
		o.entries = o.entries[1:]
	}
	return nil
}

// truncate advances a group's truncation point to p, and also its last index if that is lower.
func (s *groupState) truncate(p position) {
	if p.index > s.truncated.index {
		s.truncated = p
	}
	if p.index > s.last.index {
		s.last = p
	}
}

func (w *writer) position(k Kind, g *Group, p position) error {
	return w.record(&recordHeader{kind: k, group: g.id, index: p.index, term: p.term}, nil)
}

func (w *writer) hardState(g *Group, hs *raftpb.HardState) error {
	var vote [8]byte
	putVote(vote[:], hs.GetVote())
	err := w.record(&recordHeader{kind: KindHardState, group: g.id, index: hs.GetCommit(), term: hs.GetTerm()}, vote[:])
	if err == nil {
		w.voted = w.voted || hs.GetTerm() != g.written.term || hs.GetVote() != g.written.vote
		g.written.term, g.written.vote, g.written.commit = hs.GetTerm(), hs.GetVote(), hs.GetCommit()
	}
	return err
}

func (w *writer) entry(g *Group, e *raftpb.Entry, previous uint64) error {
	h := recordHeader{kind: KindEntry, entryType: uint8(e.GetType()), group: g.id, index: e.GetIndex(), term: e.GetTerm()}
	if previous != h.term {
		h.previous = previous
	}
	if err := w.record(&h, e.Data); err != nil {
		return err
	}
	s := makeSlot(e.GetTerm(), e.GetType(), len(e.Data))
	s.segment = uint32(w.current.id)
	s.offset = uint32(w.offset + int64(w.buf.bytes-payloadBytes(len(e.Data))))
	s.crc = h.dataCRC
	w.marks = append(w.marks, mark{g, e.GetIndex(), s, w.buf.whole})
	g.written.last = position{e.GetIndex(), e.GetTerm()}
	return nil
}

// record appends a record to the buffer, in a new segment if the current one is full.
func (w *writer) record(h *recordHeader, data []byte) error {
	err := w.makeRoom(recordBytes(len(data)))
	if err != nil && !(waits(err) && h.kind == KindTruncate) {
		return err // on a full disk a truncation may exceed the segment's size, because it frees space
	}
	return w.put(h, data)
}

// put appends a record to the buffer. The first record of each write is preceded by a KindBarrier
// record.
func (w *writer) put(h *recordHeader, data []byte) error {
	if w.buf.bytes >= batchBytesMax {
		if err := w.flush(); err != nil {
			return err
		}
	}
	if w.buf.bytes == 0 {
		w.barrier(barrierOpen)
	}
	h.generation = w.current.header.generation()
	w.buf.add(h, w.chain, data)
	w.chain = h.chain
	return nil
}

// makeRoom ensures that a record of n bytes may follow. It starts a new segment if the record does
// not fit and the current segment is not empty.
func (w *writer) makeRoom(n int) error {
	if w.current.own {
		at := w.offset + int64(w.buf.bytes)
		if w.buf.bytes == 0 {
			n += barrierBytes
		}
		fits := at+int64(n) <= w.current.size
		if empty := at == w.current.header.bytes; fits || empty {
			return nil
		}
	}
	return w.roll()
}

// barrier adds the record that starts each write. term is barrierClosed for the last write before a
// clean close.
func (w *writer) barrier(term uint64) {
	w.number++
	seg := w.current.header
	var data [barrierDataBytes]byte
	barrier{nonce: seg.nonce, offset: w.offset, durable: w.durable, chain: w.chain}.put(data[:])
	h := recordHeader{kind: KindBarrier, generation: seg.generation(), index: w.number, term: term}
	w.buf.add(&h, seg.barrierSeed(), data[:])
	w.chain = h.chain
}

// roll syncs and seals the current segment, and starts the next.
func (w *writer) roll() error {
	spare, err := w.log.takeSpare()
	if err != nil {
		return err // the current segment stays open, for truncations
	}
	if err = w.end(); err == nil {
		err = w.begin(spare)
	}
	if err == nil {
		w.current.own = true
		err = w.name(spare.number)
	}
	if err != nil {
		w.log.giveBack(spare)
		return err
	}
	w.log.wakeKeeper()
	return nil
}

// end writes and syncs the rest of the current segment.
func (w *writer) end() error {
	if w.current == nil {
		return nil // the log is new
	}
	if err := w.flush(); err != nil {
		return err
	}
	w.log.segmentsMu.Lock()
	w.current.chain = w.chain
	w.log.segmentsMu.Unlock()
	defer complete(w.current.file)
	return w.sync()
}

// begin starts the next segment in a preallocated file, which is renamed to a segment only later.
func (w *writer) begin(s spare) error {
	if w.next > segmentIDLimit {
		return fmt.Errorf("log: segment numbers are exhausted; replace this node")
	}
	h := &header{id: w.next, nonce: newNonce(), seals: w.log.seals(), size: s.size}
	for _, g := range w.log.allGroups() {
		if !g.written.empty() {
			h.groups = append(h.groups, g.written)
		}
	}
	b := h.encode()
	h.seals = nil // the lists of all segments together would grow quadratically
	recycle(s.file)
	if err := w.log.retryWhileFull("writing the header of", h.id, func() error {
		_, err := s.file.WriteAt(b, 0)
		return err
	}); err != nil {
		return err
	}
	w.next++
	w.current = &segment{id: h.id, header: h, ranges: map[uint64]GroupRange{}, end: h.bytes, size: s.size,
		own: s.size == w.log.o.SegmentBytes, file: s.file, recycled: s.recycled}
	w.offset = h.bytes
	w.durable = h.bytes
	w.chain = h.chain
	return nil
}

// name syncs the current segment's file and renames it from spare to segment. That seals the
// previous segment, which may not be dropped before.
func (w *writer) name(spare uint64) error {
	s := w.current
	if err := s.file.Sync(); err != nil {
		return fmt.Errorf("log: fsync of the new segment %d: %w", s.id, durable.OfSync(err))
	}
	if err := w.log.retryWhileFull("naming", s.id, func() error {
		if err := w.log.keepUnlisted(s.id); err != nil { // a file that was missing together with the end mark may be back
			return err
		}
		return w.log.o.FS.Rename(w.log.sparePath(spare), w.log.segmentPath(s.id))
	}); err != nil {
		return err
	}
	if err := w.log.syncDir(); err != nil {
		return err
	}
	w.durable = w.offset
	w.noteSynced()
	w.log.o.Logger.Debug("log segment started", "segment", s.id)
	w.log.segmentsMu.Lock()
	defer w.log.segmentsMu.Unlock()
	if n := len(w.log.segments); n > 0 {
		w.log.segments[n-1].sealed = true
	}
	w.log.segments = append(w.log.segments, s)
	return nil
}

// flush writes the buffer with one positioned write.
func (w *writer) flush() error {
	if w.buf.bytes == 0 {
		return nil
	}
	if err := w.log.retryWhileFull("writing", w.current.id, func() error {
		return writeAt(w.log.o.FS, w.current.file, w.buf.pieces(), w.offset)
	}); err != nil {
		return err
	}
	w.offset += int64(w.buf.bytes)
	w.log.stats.writes.Add(1)
	w.log.stats.bytes.Add(uint64(w.buf.bytes))
	w.publish()
	w.buf.reset()
	return nil
}

// publish records the locations of the written entries in the index.
func (w *writer) publish() {
	s := w.current
	w.log.segmentsMu.Lock()
	s.end = w.offset
	for _, m := range w.marks {
		s.note(m.group.id, m.index)
	}
	w.log.segmentsMu.Unlock()
	for from := 0; from < len(w.marks); {
		g := w.marks[from].group
		bytes := int64(0)
		to := from
		for ; to < len(w.marks) && w.marks[to].group == g; to++ {
			bytes += int64(w.marks[to].slot.bytes())
		}
		g.place(w.marks[from:to])
		w.tail = append(w.tail, tailRange{g, w.marks[to-1].index, bytes})
		w.log.stats.tail.Add(bytes)
		from = to
	}
	clear(w.marks)
	w.marks = w.marks[:0]
}

// evict shrinks the tail cache to its limits, oldest entries first.
func (w *writer) evict() {
	n := 0
	for ; n < len(w.tail) && (w.log.stats.tail.Load() > w.log.o.TailBytes || len(w.tail)-n > tailRangesMax); n++ {
		w.tail[n].group.forget(w.tail[n].last)
		w.log.stats.tail.Add(-w.tail[n].bytes)
		w.tail[n] = tailRange{}
	}
	w.tail = w.tail[n:]
}

// sync makes the current segment durable up to offset.
func (w *writer) sync() error {
	if w.durable == w.offset {
		return nil
	}
	begun := time.Now()
	if err := syncData(w.log.o.FS, w.current.file, w.syncLoad.handsOver(w.offset-w.durable, soleProcessor())); err != nil {
		return fmt.Errorf("log: fdatasync of %s: %w", w.log.segmentPath(w.current.id), durable.OfSync(err))
	}
	w.log.stats.syncs.Add(1)
	w.durable = w.offset
	took := time.Since(begun)
	w.syncLoad.synced(begun, took)
	w.log.o.Synced(took.Seconds())
	return nil
}

// farewell syncs everything and appends a record that marks a clean close. After it, corruption
// cannot be mistaken for a torn write, and the next Open has no unsynced records to rewrite.
func (w *writer) farewell() error {
	if err := w.sync(); err != nil {
		return err
	}
	w.noteSynced()
	w.barrier(barrierClosed)
	if err := w.flush(); err != nil {
		return err
	}
	return w.sync()
}
