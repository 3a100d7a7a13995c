package log

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/internal/damage"
)

// Tolerance lets Open continue past damage. Entries that cannot be read keep their places in the log,
// and their readers get a DamageError.
type Tolerance struct {
	// Applied returns the last entry that a group's stored state includes, or zeros. The log is
	// continued up to that entry if it ends earlier.
	Applied func(group uint64) (index, term uint64)
	// Groups lists the groups for which Applied is called.
	Groups []uint64
	// Lost lists the groups that have not yet recovered from a loss which an earlier Open has found.
	Lost []uint64
	// Alone lists the groups that have had no other member up to their stored state.
	Alone []uint64
	// CorrectsBits keeps a last entry with a flipped bit in the log, because the caller will correct it.
	CorrectsBits bool
	// Accept is called if records may be lost, before Open removes the evidence. Its error ends Open.
	Accept func(Loss) error
}

// Loss describes records that Open could not find.
type Loss struct {
	Cause error
	// End is set if acknowledged entries or votes of any group may be missing from the log's end.
	End bool
	// Uncertain is set if the records at the end may also be those of an unfinished write.
	Uncertain bool
	// Unusable lists the groups with missing entries that are not known to be committed, and whose
	// terms are unknown. Raft cannot use their logs.
	Unusable []uint64
}

// missingEntriesKept bounds the memory for the places of missing entries. The log starts after a longer gap.
const missingEntriesKept = 16 << 20

// missingSlot stands for an entry whose record is lost. No data matches its checksum. Term 0 is unknown.
func missingSlot(term uint64, seg *segment) slot {
	return slot{term: term, segment: uint32(seg.id), crc: 1}
}

func (s slot) missing() bool { return s.segment != 0 && s.offset == 0 }

// loseEnd records that the log's last records are lost. Without a Tolerance it returns the cause.
func (l *Log) loseEnd(cause error) error {
	if cause == nil || l.o.Tolerance == nil {
		return cause
	}
	l.loss = Loss{Cause: cause, End: true}
	return nil
}

// openTolerantly opens a segment whose header may be damaged. It returns nil if no record can be found.
// listing is the newest intact header of a later segment, or nil.
func (l *Log) openTolerantly(id uint64, listing *header) (*scanner, error) {
	f, err := l.o.FS.Open(l.segmentPath(id))
	if errors.Is(err, damage.ErrBadBlock) { // it has the encryption's header
		l.unused = append(l.unused, id)
		l.o.Damage.Found(l.segmentPath(id), err)
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("log: opening %s: %w", l.segmentPath(id), err)
	}
	s := &scanner{file: f, path: l.segmentPath(id), tolerant: true}
	err = s.readHeader(id)
	usable := err == nil
	if isDamage(err) && s.header == nil {
		if version, unread := formatOf(l.o.FS, s.path); version > formatVersion || unread != nil {
			return nil, errors.Join(err, f.Close())
		}
		s.damage = err
		usable, err = s.guessHeader(id)
		if !usable && err == nil {
			usable, err = s.guessFromEnd(l.recordedEnd(id, listing))
		}
	}
	if usable {
		return s, nil
	}
	if err == nil {
		l.unused = append(l.unused, id)
		l.o.Damage.Found(s.path, s.damage)
	}
	return nil, errors.Join(err, f.Close())
}

// recordedEnd returns a place at which one of a segment's records ends, or offset 0. The end mark has no chain.
func (l *Log) recordedEnd(id uint64, listing *header) seal {
	if listing != nil {
		if i := slices.IndexFunc(listing.seals, func(s seal) bool { return s.id == id }); i >= 0 {
			return listing.seals[i]
		}
	}
	if l.marked.segment == id {
		return seal{id: id, end: l.marked.offset}
	}
	return seal{id: id}
}

func isDamage(err error) bool {
	_, ok := errors.AsType[*DamageError](err)
	return ok
}

// findEnd is findTail for recovery. With a Tolerance it passes over damage to synced records, and the
// tail begins after that damage.
func (l *Log) findEnd(s *scanner) (t tail, err error) {
	for {
		t, err = s.findTail()
		synced := isDamage(err) || (err == nil && s.header.id == l.marked.segment && t.end < l.marked.offset)
		if !s.tolerant || (err != nil && !synced) {
			return t, err
		}
		s.offset = t.end
		s.chain = t.endChain
		more, err := l.passInvalid(s, synced)
		if !more || err != nil {
			s.rewind()
			return t, err
		}
	}
}

// passInvalid moves past an invalid record of an unsealed segment, and reports whether records may follow.
func (l *Log) passInvalid(s *scanner, synced bool) (more bool, err error) {
	s.badBlock = false
	_, err = s.next()
	bad, ok := errors.AsType[*badRecord](err)
	if !ok {
		return false, cmp.Or(err, s.impossible("two reads gave different bytes"))
	}
	cause := &DamageError{File: s.path, Offset: s.offset, Reason: bad.reason}
	if s.badBlock {
		cause.Reason = damage.ErrBadBlock.Error()
	}
	// Records behind a torn write were never acknowledged, and reading on would bring them back after a gap.
	correctable := bad.oneBit && l.o.Tolerance != nil && l.o.Tolerance.CorrectsBits
	if !synced && !correctable {
		if s.badBlock { // it would pass for a torn write, although it may hide acknowledged records
			l.loss = Loss{Cause: cause, End: true}
		}
		truncated := bad.cutOff && s.limit < s.header.size
		if (bad.oneBit || truncated) && !l.loss.End { // a torn write lacks whole sectors, and shortens no file
			l.loss = Loss{Cause: cause, End: true, Uncertain: bad.atEnd}
		}
		return false, nil
	}
	s.note(bad.reason)
	if _, ok, err := s.nextHeader(); ok || err != nil {
		return ok, err
	}
	if more, err = s.resync(); !more {
		l.loss = Loss{Cause: cause, End: true}
	}
	return more, err
}

// replayAround replays a segment's records up to its end, and passes over damage.
func (l *Log) replayAround(seg *segment, s *scanner, end seal) error {
	for s.offset < end.end {
		r, err := s.next()
		ok := err == nil
		if bad, is := errors.AsType[*badRecord](err); is {
			s.note(bad.reason)
			r, ok, err = s.nextHeader()
		}
		if err != nil {
			return err
		}
		if ok {
			l.replay(seg, r)
			l.compareAtMark(s)
			continue
		}
		l.interrupt(s.damage)
		if found, err := s.resync(); err != nil {
			return err
		} else if !found || s.offset > end.end {
			s.offset = end.end
			s.chain = end.chain
		}
	}
	return nil
}

// interrupt records that the replay has missed records, which may have replaced uncommitted entries.
func (l *Log) interrupt(cause error) {
	l.missed = cause
	for _, g := range l.allGroups() {
		g.interrupted = true
	}
}

// anchor makes a group's log end with the entry at p, which a record after a gap has proved to exist.
// If the last known entry has the same term, so do all in between. Otherwise the gap may have replaced
// any uncommitted entry.
func (g *Group) anchor(p position, seg *segment) {
	x := &g.index
	g.interrupted = false
	x.dropFrom(max(p.index, x.truncated.index) + 1)
	if p.index <= x.truncated.index || x.lastPosition() == p {
		return
	}
	between := p.term
	if x.lastPosition().term != p.term {
		between = 0
		g.offerAfter(g.lastCertain())
	}
	if p.index-x.last() > missingEntriesKept {
		x.reset(p)
		return
	}
	for x.last()+1 < p.index {
		x.put(x.last()+1, missingSlot(between, seg))
	}
	x.put(p.index, missingSlot(p.term, seg))
}

// lastCertain returns the last entry that no leader can have replaced. A group's only member commits all that it
// writes, until an entry changes the membership.
func (g *Group) lastCertain() uint64 {
	last := max(g.hard.GetCommit(), g.index.truncated.index)
	t := g.log.o.Tolerance
	if !slices.Contains(t.Alone, g.id) {
		return last
	}
	alone, _ := t.Applied(g.id)
	for alone = max(alone, 1); ; alone++ { // the first state stands for entry 1
		if s, err := g.index.at(alone + 1); err != nil || s.missing() || s.entryType() != raftpb.EntryNormal {
			return max(last, alone)
		}
	}
}

// anchorAtEntry is anchor for the first entry after a gap.
func (g *Group) anchorAtEntry(r record, seg *segment) {
	if r.previous != 0 {
		g.anchor(position{r.index - 1, r.previous}, seg)
	} else {
		g.anchor(position{r.index, r.term}, seg)
	}
	if g.laterCommit > g.hard.GetCommit() {
		g.hard = makeHardState(g.hard.GetTerm(), g.hard.GetVote(), g.laterCommit)
	}
}

// acceptLoss runs when all records are replayed. It continues each group's log up to its stored state,
// in the segment seg, adopts the files that have returned, and passes any loss to the caller of Open.
func (l *Log) acceptLoss(seg *segment) error {
	t := l.o.Tolerance
	if t == nil {
		return nil
	}
	_ = l.loseEnd(l.missed)
	for _, id := range t.Groups {
		index, term := t.Applied(id)
		l.Group(id).reach(position{index, term}, seg)
	}
	l.takeOffers()
	var unusable []uint64
	for _, id := range t.Groups {
		g := l.Group(id)
		index, _ := t.Applied(id)
		committed := g.index.upTo(max(index, g.hard.GetCommit()))
		if slices.ContainsFunc(g.index.slots[len(committed):], func(s slot) bool { return s.term == 0 }) {
			unusable = append(unusable, id)
		}
	}
	if !l.loss.End && unusable == nil {
		return nil
	}
	l.loss.Unusable = unusable
	l.loss.Cause = cmp.Or[error](l.loss.Cause, &DamageError{File: l.o.Dir, Reason: "entries near the log's end are missing"})
	return t.Accept(l.loss)
}

// reach makes sure that a group's log has the last entry of its stored state.
func (g *Group) reach(applied position, seg *segment) {
	x := &g.index
	s, err := x.at(applied.index)
	switch {
	case applied.index <= x.truncated.index || s.term == applied.term:
	case err == nil && s.term == 0:
		x.slots[applied.index-x.base].term = applied.term
	case x.last() > 0, g.log.loss.End, slices.Contains(g.log.o.Tolerance.Lost, g.id): // otherwise the state is an initial snapshot
		reason := fmt.Sprintf("entry %d of group %d was applied, but is not in the log", applied.index, g.id)
		g.log.loss = Loss{Cause: &DamageError{File: g.log.o.Dir, Reason: reason}, End: true}
		g.anchor(applied, seg)
		if g.hard.GetTerm() < applied.term {
			g.hard = makeHardState(applied.term, 0, applied.index)
		}
	}
}

// noteMissing marks the segments that stand for missing entries as damaged.
func (l *Log) noteMissing() {
	for _, g := range l.allGroups() {
		for i, s := range g.index.slots {
			if !s.missing() {
				continue
			}
			seg := l.segment(uint64(s.segment))
			seg.note(g.id, g.index.base+uint64(i))
			if !seg.incomplete {
				seg.incomplete = true
				_ = g.check(g.index.base+uint64(i), s, false)
			}
		}
	}
}
