package log

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3/raftpb"
)

// listing has the numbers of the segment files and spare files in a log's directory.
type listing struct {
	segments, spares []uint64
	end              syncedEnd // zero without a mark
}

func list(fs vfs.FS, dir string) (listing, error) {
	names, err := fs.List(dir)
	if err != nil {
		return listing{}, fmt.Errorf("log: listing %s: %w", dir, err)
	}
	var out listing
	for _, name := range names {
		if id, ok := parseName(name, segmentSuffix); ok {
			out.segments = append(out.segments, id)
		} else if id, ok := parseName(name, spareSuffix); ok {
			out.spares = append(out.spares, id)
		} else if end, ok := parseEndMark(name); ok && name > out.end.name() {
			out.end = end
		}
	}
	slices.Sort(out.segments)
	slices.Sort(out.spares)
	return out, nil
}

// recover reads the directory's segments, and returns a writer that continues in a new segment.
// Files of an earlier process are never written again.
func (l *Log) recover() (*writer, error) {
	found, err := list(l.o.FS, l.o.Dir)
	if err != nil {
		return nil, err
	}
	if err := l.syncDir(); err != nil { // an earlier process may have crashed before syncing the directory
		return nil, err
	}
	if err := l.removeSpares(found.spares); err != nil {
		return nil, err
	}
	scanners, err := l.openSegments(&found)
	if err != nil {
		return nil, err
	}
	w := &writer{log: l, next: found.end.segment + 1}
	if w.next == 1 {
		return w, w.roll()
	}
	return w, w.follow(scanners, found.end)
}

// openSegments registers the segments, and moves found.end to the furthest place that the log is known to have reached.
func (l *Log) openSegments(found *listing) ([]*scanner, error) {
	unread, err := l.unread(found.segments)
	if err != nil {
		return nil, err
	}
	l.o.Retired = nil
	for _, s := range unread {
		l.segments = append(l.segments, s.segment)
	}
	l.marked = found.end
	if found.end, err = l.knownEnd(*found); err != nil {
		return nil, err
	}
	scanners, err := l.openScanners(slices.DeleteFunc(found.segments, func(id uint64) bool { return unread[id].segment != nil }))
	for _, s := range scanners {
		l.segments = append(l.segments, &segment{id: s.header.id, header: s.header, file: s.file, size: s.limit,
			sealed: true, ranges: map[uint64]GroupRange{}})
	}
	slices.SortFunc(l.segments, func(a, b *segment) int { return cmp.Compare(a.id, b.id) })
	return scanners, err
}

// follow replays the existing segments, which must reach the given end, and starts a new segment for
// writing.
func (w *writer) follow(all []*scanner, synced syncedEnd) error {
	l := w.log
	newest, tail, err := l.replayInPlace(all, synced)
	if err != nil {
		return err
	}
	w.number = tail.number
	if err := w.renew(newest, tail); err != nil {
		return err
	}
	l.offers = nil
	l.noteMissing()
	if err := l.settleGroups(); err != nil {
		return err
	}
	if err := l.removeEmptySegments(); err != nil {
		return err
	}
	return l.releaseAbsent()
}

// replayInPlace replays the records that stay in their files. It returns the newest segment and its tail.
func (l *Log) replayInPlace(all []*scanner, synced syncedEnd) (*scanner, tail, error) {
	scanners, ends := live(all)
	newest, t, err := l.findEnds(scanners, ends)
	if err != nil {
		return nil, t, err
	}
	if err := l.loseEnd(l.checkEnd(syncedEnd{segment: t.id, offset: t.end}, synced)); err != nil {
		return nil, t, err
	}
	if l.o.ReadOnly { // no new segment takes the tail
		ends[t.id] = seal{t.id, t.end, t.endChain}
	}
	skim(scanners, ends, l.o.CheckBytes)
	if err := l.replayAll(all, ends, newest); err != nil {
		return nil, t, err
	}
	l.recordAbsent(ends)
	return newest, t, nil
}

// replayAll replays the segments up to their ends, and offers all other entries.
func (l *Log) replayAll(scanners []*scanner, ends map[uint64]seal, newest *scanner) error {
	for _, s := range scanners {
		seg := l.segment(s.header.id)
		end, listed := ends[seg.id]
		if !listed {
			if err := l.offerUnlisted(seg, s); err != nil {
				return err
			}
			continue
		}
		s.skims = s.skims || s == newest // findTail has just verified that segment's data
		if err := l.replaySegment(seg, s, end); err != nil {
			return err
		}
		if s != newest && s.tolerant {
			l.offerAfterSeal(seg, s)
		}
	}
	return nil
}

// findEnds adds to ends the segments that no intact header lists, usually only the newest. It returns
// that segment and its tail.
func (l *Log) findEnds(scanners []*scanner, ends map[uint64]seal) (newest *scanner, t tail, err error) {
	for _, s := range scanners {
		if _, sealed := ends[s.header.id]; sealed {
			continue
		}
		if newest != nil {
			ends[t.id] = seal{t.id, t.end, t.endChain}
		}
		if t, err = l.findEnd(s); err != nil {
			return nil, t, err
		}
		newest = s
		ends[t.id] = t.seal
	}
	return newest, t, nil
}

// removeSpares removes the spare files of an earlier process. A write to one of them may have
// failed, after which some file systems silently drop further writes to it.
func (l *Log) removeSpares(numbers []uint64) error {
	for _, n := range numbers {
		l.spareNext = n
		if err := l.removeTemporary(l.sparePath(n)); err != nil {
			return fmt.Errorf("log: removing a spare file: %w", err)
		}
	}
	return nil
}

// openScanners opens the segments. On an error it also returns those opened so far, which the
// caller must close. The scanners share one buffer, so only one may be used at a time.
func (l *Log) openScanners(ids []uint64) (out []*scanner, err error) {
	buf := make([]byte, scanBufferBytes)
	var listing *header
	for _, id := range slices.Backward(ids) {
		var s *scanner
		if l.o.Tolerance != nil {
			s, err = l.openTolerantly(id, listing)
		} else {
			s, err = openScanner(l.o.FS, l.segmentPath(id), id)
		}
		if err != nil {
			return out, err
		}
		if s == nil {
			continue
		}
		if listing != nil {
			s.header.seals = nil // only the newest list counts, and all lists together grow quadratically
		} else if !s.header.guessed {
			listing = s.header
		}
		s.buf = buf
		out = append(out, s)
	}
	slices.Reverse(out)
	return out, nil
}

// live returns the segments that the newest intact header lists, followed by its own and later ones,
// and the recorded ends of the sealed ones.
func live(scanners []*scanner) ([]*scanner, map[uint64]seal) {
	newest := new(header)
	for _, s := range scanners {
		if !s.header.guessed {
			newest = s.header
		}
	}
	ends := map[uint64]seal{}
	for _, e := range newest.seals {
		ends[e.id] = e
	}
	var out []*scanner
	for _, s := range scanners {
		if _, ok := ends[s.header.id]; ok || s.header.id >= newest.id {
			out = append(out, s)
		}
	}
	return out, ends
}

// skim makes the scanners of sealed segments skip the entries' data, except within the given number
// of bytes from the log's end.
func skim(scanners []*scanner, ends map[uint64]seal, bytes int64) {
	for _, s := range slices.Backward(scanners) {
		end, sealed := ends[s.header.id]
		s.skims = sealed && bytes <= 0
		bytes -= end.end
	}
}

// removeEmptySegments removes the segments without entries. That is safe once a newer header has the
// groups' state.
func (l *Log) removeEmptySegments() error {
	for _, s := range slices.Clone(l.segments) {
		if !s.sealed || len(s.ranges)+len(s.groups) > 0 {
			continue
		}
		l.o.Logger.Info("log segment is not needed", "segment", s.id)
		if err := l.remove(s, l.consumed(s.info())); err != nil {
			return err
		}
	}
	return nil
}

// replaySegment reads a segment into the groups, up to its end.
func (l *Log) replaySegment(seg *segment, s *scanner, end seal) error {
	for _, state := range s.header.groups {
		l.Group(state.group).replayState(state, seg)
	}
	if !s.header.guessed {
		l.missed = nil
	} else if l.segment(seg.id-1) == nil { // only this header had the result of that segment
		l.interrupt(s.damage)
	}
	if s.tolerant {
		if err := l.replayAround(seg, s, end); err != nil {
			return err
		}
	}
	if s.damage != nil {
		_ = l.noteDamage(seg.id, s.damage)
	}
	if err := walk(s, end, true, func(r record) error {
		l.replay(seg, r)
		return nil
	}); err != nil {
		return err
	}
	seg.end = s.offset
	seg.chain = s.chain
	return nil
}

// walk visits a segment's records up to its end. It returns a DamageError if synced data is
// corrupt. A torn tail is not an error, and leaves the scanner at the start of the torn record.
func walk(s *scanner, end seal, sealed bool, visit func(record) error) error {
	for !sealed || s.offset < end.end {
		r, err := s.next()
		var bad *badRecord
		switch {
		case errors.As(err, &bad) && sealed:
			return &DamageError{File: s.path, Offset: s.offset, Reason: bad.reason}
		case errors.As(err, &bad):
			return s.endOrDamage(bad.reason)
		case err != nil:
			return err
		}
		if err := visit(r); err != nil {
			return err
		}
	}
	if s.offset != end.end || s.chain != end.chain {
		return &DamageError{File: s.path, Offset: s.offset, Reason: "its end differs from the one recorded when it was sealed"}
	}
	return nil
}

// endOrDamage classifies the first invalid record of an unsealed segment. It returns a DamageError
// if a later write proves that the record was synced, and nil for a torn write.
func (s *scanner) endOrDamage(reason string) error {
	at, err := s.vouched()
	if err != nil {
		return err
	}
	if at != 0 {
		return &DamageError{
			File:   s.path,
			Offset: s.offset,
			Reason: fmt.Sprintf("%s, although a later write at %d shows that it was synced", reason, at),
		}
	}
	return nil
}

// replay applies a recovered record to its group's in-memory state.
func (l *Log) replay(seg *segment, r record) {
	if r.kind == KindBarrier {
		return
	}
	g := l.Group(r.group)
	p := position{r.index, r.term}
	switch r.kind {
	case KindEntry:
		seg.note(r.group, r.index)
		if g.interrupted || (r.index > g.index.last()+1 && l.o.Tolerance != nil) {
			g.anchorAtEntry(r, seg)
		}
		if r.index > g.index.truncated.index {
			g.index.put(r.index, r.slotIn(seg.id))
		}
	case KindHardState:
		if g.interrupted { // the commit index may refer to entries that have replaced the known ones
			g.laterCommit = r.index
			r.index = min(r.index, g.hard.GetCommit())
		}
		g.hard = makeHardState(r.term, r.vote, r.index)
	case KindTruncate:
		g.index.truncate(p)
		g.index.trim()
	case KindSnapshot:
		if p.index > g.index.truncated.index {
			g.index.restart(p)
		}
	}
}

// replayState applies the group's state from a segment's header. The entries of dropped segments
// are missing at this point; settleGroups later checks that they were truncated.
func (g *Group) replayState(s groupState, seg *segment) {
	g.index.truncate(s.truncated)
	g.index.trim()
	if g.log.o.Tolerance != nil {
		g.anchor(s.last, seg)
	} else if g.index.last() != s.last.index { // a dropped segment had replaced or continued the indexed entries
		g.index.slots = nil
		g.index.base = s.last.index + 1
	}
	if s.term != 0 || s.vote != 0 || s.commit != 0 {
		g.hard = makeHardState(s.term, s.vote, s.commit)
	}
}

// settleGroups runs after all segments are replayed. It checks that no group lacks entries after
// its truncation point, and completes each group's state.
func (l *Log) settleGroups() error {
	for _, g := range l.allGroups() {
		if x := &g.index; x.base > x.truncated.index+1 {
			return &DamageError{File: l.o.Dir, Offset: 0, Reason: fmt.Sprintf(
				"entries %d to %d of group %d are missing: a segment file was removed", x.truncated.index+1, x.base-1, g.id)}
		}
		if last := g.index.lastPosition().index; g.hard != nil && g.hard.GetCommit() > last {
			g.hard = makeHardState(g.hard.GetTerm(), g.hard.GetVote(), last)
		}
		g.written = g.replayed()
		g.durable.Store(g.index.truncated.index)
	}
	return nil
}

// replayed returns the group's state as recovered so far.
func (g *Group) replayed() groupState {
	return groupState{group: g.id, term: g.hard.GetTerm(), vote: g.hard.GetVote(), commit: g.hard.GetCommit(),
		truncated: g.index.truncated, last: g.index.lastPosition()}
}

func makeHardState(term, vote, commit uint64) *raftpb.HardState {
	return &raftpb.HardState{Term: new(term), Vote: new(vote), Commit: new(commit)}
}
