package core

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/ledger"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/message"
)

// A search skips the log between two states if its messages have had no incident in between. The
// rows of the later state prove that, provided that every incident leaves a lasting trace:
//
//   - A message that leaves a queue returns with another number, or flagged as redelivered.
//   - A delivery that is sent again gets another tag, or flagAgain.
//   - A delayed or stored message never gets the same row twice.
//
// A message that already has one of these flags may have had further incidents, and is never idle.

// Idle lists the places at which some messages wait.
type Idle struct {
	vhosts  []vhostRow
	lanes   []*idleLane
	flights []idleFlight
	rows    [][2][]byte // the keys and values of delayed and stored messages
	places  int
}

// idleLane has waiting messages of one lane of a queue.
type idleLane struct {
	owner  codec.ChunkOwner // with the lane instead of a chunk
	refs   []ready.Ref
	chunks [][]byte // the keys of the rows that have refs; nil until a checkpoint has been searched
}

type idleFlight struct {
	session, channel, tag uint64
	record                ledger.Record
}

// RowReader passes the rows of a checkpoint whose keys have a prefix to visit, in key order, until
// visit returns false. After an error it passes no further row.
type RowReader func(prefix []byte, visit func(key, value []byte) bool)

// Idle returns the places of the contents that wanted selects, which all lie between from and to.
// It returns false if one of them is in a place where incidents leave no trace. It takes time
// proportional to the state.
func (m *Machine) Idle(from, to message.Loc, wanted func(message.Loc) bool) (x *Idle, ok bool) {
	x = &Idle{}
	if references, _ := m.Live(from.Index(), to.Index()+1); references == 0 {
		return x, true
	}
	has := func(loc message.Loc) bool { return from <= loc && loc <= to && wanted(loc) }
	references := 0
	m.contents(func(loc message.Loc, _ uint32) {
		if from <= loc && loc <= to && wanted(loc) {
			references++
		}
	})
	for _, v := range m.vhosts {
		if x.places == references {
			break
		}
		before := x.places
		x.addRows(v, has)
		v.sessions.each(func(s *session) { x.addFlights(s, has) })
		for q := range v.queues.all() {
			for lane := 0; q.ready.Has(lane) && x.places < references; lane++ {
				x.addLane(q, lane, has)
			}
		}
		if x.places > before {
			x.vhosts = append(x.vhosts, v.vhostRow)
		}
	}
	return x, x.places == references
}

func (x *Idle) addRows(v *vhost, has func(message.Loc) bool) {
	add := func(o object, loc message.Loc) {
		if has(loc) {
			c := codec.Coder{Encoding: true}
			o.code(&c)
			x.rows = append(x.rows, [2][]byte{o.key(nil), c.Buf})
			x.places++
		}
	}
	v.eachDelayed(func(d *delayed) { add(d, d.Loc) })
	v.eachStored(func(s *storedMessage) { add(s, s.Loc) })
}

func (x *Idle) addFlights(s *session, has func(message.Loc) bool) {
	for _, h := range s.channels {
		h.flight.Each(func(tag uint64, r *ledger.Record) {
			if r.Flags&flagAgain == 0 && has(message.Loc(r.Loc)) {
				x.flights = append(x.flights, idleFlight{h.Session, uint64(h.Number), tag, *r})
				x.places++
			}
		})
	}
}

func (x *Idle) addLane(q *queue, lane int, has func(message.Loc) bool) {
	var refs []ready.Ref
	q.ready.Lane(lane).Each(func(r ready.Ref) {
		if r.Flags&flagRedelivered == 0 && has(message.Loc(r.Loc)) {
			refs = append(refs, r)
		}
	})
	if len(refs) > 0 {
		x.lanes = append(x.lanes, &idleLane{owner: codec.ChunkOwner{uint64(q.Vhost), uint64(q.ID), uint64(lane)}, refs: refs})
		x.places += len(refs)
	}
}

// Empty reports whether the state has none of the messages.
func (x *Idle) Empty() bool { return x.places == 0 }

// Lasts reports whether a later checkpoint proves that none of the messages has had an incident.
func (x *Idle) Lasts(rows RowReader) bool {
	for i := range x.vhosts {
		var row vhostRow
		if !rows.decode(codec.Key(nil, tableVhost, uint64(x.vhosts[i].Vhost)), row.code) || row.hidden() != x.vhosts[i].hidden() {
			return false
		}
	}
	changed := func(row [2][]byte) bool { return !bytes.Equal(rows.value(row[0]), row[1]) }
	return !slices.ContainsFunc(x.rows, changed) &&
		!slices.ContainsFunc(x.flights, func(f idleFlight) bool { return !f.lasts(rows) }) &&
		!slices.ContainsFunc(x.lanes, func(l *idleLane) bool { return !l.lasts(rows) })
}

// value returns a copy of a row, or nil.
func (rows RowReader) value(key []byte) (value []byte) {
	rows(key, func(_, found []byte) bool {
		value = clone(found)
		return false
	})
	return value
}

// decode reads a row, and reports whether it exists and is intact.
func (rows RowReader) decode(key []byte, code func(*codec.Coder)) bool {
	c := codec.Coder{Buf: rows.value(key)}
	code(&c)
	return c.Err == nil
}

func (f *idleFlight) lasts(rows RowReader) (found bool) {
	rows(codec.Key(nil, tableFlight, f.session, f.channel), func(_, value []byte) bool {
		c := codec.Coder{Buf: value}
		owner, records := c.FlightChunk()
		at := f.tag - owner[2]
		found = c.Err == nil && at < uint64(len(records)) && records[at] == f.record
		return !found && owner[2] <= f.tag
	})
	return found
}

func (l *idleLane) lasts(rows RowReader) bool {
	var q queueRow
	if !rows.decode(codec.Key(nil, tableQueue, l.owner[0], l.owner[1]), q.code) {
		return false
	}
	firsts := append([]uint64{q.First}, q.Firsts...)
	if lane := l.owner[2]; lane >= uint64(len(firsts)) || firsts[lane] == 0 || firsts[lane] > l.refs[0].Number {
		return false // the first row of a lane may still list consumed messages
	}
	if l.chunks == nil {
		l.findChunks(rows)
	}
	rest := l.refs
	for _, key := range l.chunks {
		var refs []ready.Ref
		if !rows.decode(key, func(c *codec.Coder) { _, refs = c.ReadyChunk() }) {
			return false
		}
		for _, r := range refs {
			if len(rest) > 0 && r == rest[0] {
				rest = rest[1:]
			}
		}
	}
	return len(rest) == 0
}

// findChunks finds the rows that have the messages. Their keys are not replicated, so the state of a
// replay does not know them. Keys usually ascend with the messages' numbers; if they do not, a row
// may be missed, and the search then only skips less.
func (l *idleLane) findChunks(rows RowReader) {
	type start struct {
		number uint64
		key    []byte
	}
	var starts []start
	prefix := codec.Key(nil, tableReady, l.owner[0], l.owner[1], l.owner[2]<<32)
	rows(prefix[:len(prefix)-4], func(key, value []byte) bool {
		c := codec.Coder{Buf: value}
		var owner codec.ChunkOwner
		var count, number uint64
		owner.Code(&c, &count)
		c.U64(&number)
		starts = append(starts, start{number, clone(key)})
		return number <= l.refs[len(l.refs)-1].Number
	})
	slices.SortFunc(starts, func(a, b start) int { return cmp.Compare(a.number, b.number) })
	rest := l.refs
	for i, s := range starts {
		before := len(rest)
		for len(rest) > 0 && (i+1 == len(starts) || rest[0].Number < starts[i+1].number) {
			rest = rest[1:]
		}
		if len(rest) < before {
			l.chunks = append(l.chunks, s.key)
		}
	}
}
