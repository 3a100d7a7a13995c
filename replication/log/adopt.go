package log

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"
)

// No header lists a file that was the newest when it went missing, or that an older release has missed. If
// only its end was missing, it is listed without that. Replaying such records could undo later votes and
// entries. So they are only offered: a group takes the entries that it lacks, and that agree with its log.

// offer is a run of a group's entries that recovery has found, but has not put into the log.
type offer struct {
	to      *Group
	from    *segment // nil for entries that were replayed, until a gap cast doubt on them
	entries *index
}

// offerUnlisted offers the entries of a segment that no header lists.
func (l *Log) offerUnlisted(seg *segment, s *scanner) error {
	seg.unlisted = true
	err := l.offerRest(seg, s, s.header.groups)
	seg.end = s.offset
	seg.chain = s.chain
	return err
}

// offerAfterSeal offers the entries after the listed end of a segment that has just been replayed.
func (l *Log) offerAfterSeal(seg *segment, s *scanner) {
	var states []groupState
	for _, g := range l.allGroups() {
		if !g.interrupted {
			states = append(states, g.replayed())
		}
	}
	_ = l.offerRest(seg, s, states) // those bytes may never have been written
}

// offerRest offers a scanner's entries up to its first invalid record. Each run begins with a missing entry
// at the position that its group had before.
func (l *Log) offerRest(seg *segment, s *scanner, before []groupState) error {
	found := map[uint64]*index{}
	for {
		r, ok, err := s.nextHeader()
		if !ok {
			return err
		}
		if r.kind == KindSnapshot {
			delete(found, r.group)
			before = append([]groupState{{group: r.group, last: position{r.index, r.term}}}, before...)
		}
		if r.kind != KindEntry {
			continue
		}
		if found[r.group] == nil {
			x := new(newIndex())
			if i := slices.IndexFunc(before, func(g groupState) bool { return g.group == r.group }); i >= 0 {
				x = &index{base: before[i].last.index, slots: []slot{missingSlot(before[i].last.term, seg)}}
			}
			found[r.group] = x
			l.offers = append(l.offers, offer{l.Group(r.group), seg, x})
		}
		found[r.group].put(r.index, r.slotIn(seg.id))
	}
}

// offerAfter takes the entries after the given one out of the log, until another offer confirms them.
func (g *Group) offerAfter(last uint64) {
	x := &g.index
	kept := len(x.upTo(last))
	g.log.offers = append(g.log.offers, offer{g, nil, &index{base: x.base + uint64(kept), slots: slices.Clone(x.slots[kept:])}})
	x.dropFrom(last + 1)
}

// takeOffers completes the groups' logs. One offer can confirm the last entry of another, so it repeats.
func (l *Log) takeOffers() {
	for _, o := range l.offers {
		if o.from != nil {
			o.to.extend(o.from, o.entries)
		}
	}
	for more := true; more; {
		more = false
		for _, o := range slices.Backward(l.offers) {
			more = o.to.adopt(o.from, o.entries) || more
		}
	}
}

// extend makes places for the entries that follow the log's last one in a segment. A log that another
// leader has continued ends with an entry which the segment lacks, and a discarded one must stay empty.
func (g *Group) extend(seg *segment, found *index) {
	x := &g.index
	last := x.lastPosition()
	if s, err := found.at(last.index); err != nil || s.term != last.term || last.index == x.restarted {
		return
	}
	for _, s := range found.slots[last.index+1-found.base:] {
		x.put(x.last()+1, missingSlot(s.term, seg))
		if g.hard.GetTerm() < s.term {
			g.hard = makeHardState(s.term, 0, g.hard.GetCommit())
		}
	}
}

// slotIn returns the place of an entry's record.
func (r *record) slotIn(segment uint64) slot {
	s := makeSlot(r.term, raftpb.EntryType(r.entryType), int(r.size))
	s.segment = uint32(segment)
	s.offset = uint32(r.offset)
	s.crc = r.dataCRC
	return s
}

// adopt takes a group's missing entries from an offer, and reports whether it has changed any. Two logs that
// have an entry with the same index and term agree up to it. Any later offered entry may have been replaced.
func (g *Group) adopt(seg *segment, found *index) (changed bool) {
	x := &g.index
	agree, last := false, uint64(0)
	for i := min(x.last(), found.last()); i >= max(x.base, found.base); i-- {
		own, offered := &x.slots[i-x.base], found.slots[i-found.base]
		if own.term != 0 {
			agree = own.term == offered.term
		}
		former := *own
		switch {
		case !agree || !own.missing():
		case offered.missing():
			own.term = offered.term
		default:
			*own = offered
			last = max(last, i)
		}
		changed = changed || *own != former
	}
	if seg != nil && last != 0 {
		g.noteAdopted(seg, last)
	}
	return changed
}

// noteAdopted records that a segment has supplied entries up to last. It then counts as damaged, so that
// the repair moves its messages to the store.
func (g *Group) noteAdopted(seg *segment, last uint64) {
	// Dropping the segment truncates all earlier entries. Recovery may have copied some of them into a later
	// segment, and their live bodies would be overlooked if this one did not count them.
	first := slices.IndexFunc(g.index.slots, func(s slot) bool { return uint64(s.segment) >= seg.id })
	seg.note(g.id, g.index.base+uint64(first))
	seg.note(g.id, last)
	seg.adopted = true
	_ = g.log.noteDamage(seg.id, &DamageError{File: g.log.segmentPath(seg.id), Reason: "its entries were missing at an earlier start"})
}
