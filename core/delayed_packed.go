package core

import (
	"iter"

	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/lists"
	"github.com/understudy-mq/understudy/core/internal/packed"
	"github.com/understudy-mq/understudy/core/message"
)

// A checkpoint packs the delayed messages of a backlog, as it does their annotations
// (annotations_packed.go). A packed message has no timer. It is opened as an object when a command changes
// it, and when it is the next one that is due.

// The values of a packed delayed message. The first three and its id rank it as its timer would.
const (
	valueOpen = iota // 1 while an object overrules the row
	valueUntil
	valueNumber
	valueIndex
	valueOffset
	valueSize
	valueBody
	valueDied
	delayedValues
)

// vhostDelayed has the delayed messages of a vhost.
type vhostDelayed struct {
	unpacked series[*delayed]    // by id
	packed   *packed.Table       // nil until the first message is packed
	open     map[uint64]*delayed // the objects of packed messages, by id
}

func (d *vhostDelayed) len() int { return d.unpacked.len() + d.packed.Len() }

// newest returns the highest id, or 0.
func (d *vhostDelayed) newest() uint64 {
	if d.unpacked.len() == 0 {
		return d.packed.Last()
	}
	return max(d.packed.Last(), d.unpacked.newest().ID)
}

// remove removes an object that is gone.
func (d *vhostDelayed) remove(x *delayed) {
	if x.packed {
		d.packed.Remove(x.ID)
		delete(d.open, x.ID)
	} else {
		d.unpacked.tidy()
	}
}

// idsAfter yields the higher ids of delayed messages in order, each with its object, or nil if it has none.
// Some objects may be gone.
func (d *vhostDelayed) idsAfter(after uint64) iter.Seq2[uint64, *delayed] {
	return func(yield func(uint64, *delayed) bool) {
		list := elementsAfter(d.unpacked.list, after)
		for id := d.packed.Next(after); ; id = d.packed.Next(id) {
			for ; len(list) > 0 && (id == 0 || list[0].ID < id); list = list[1:] {
				replaced := list[0].packed // its packed row has the same id
				if !replaced && !yield(list[0].ID, list[0]) {
					return
				}
			}
			if id == 0 || !yield(id, d.open[id]) {
				return
			}
		}
	}
}

// delayedAfter yields the delayed messages with a higher id, in order, and some that are gone. The caller
// must not change a message, because it may be a copy.
func (v *vhost) delayedAfter(after uint64) iter.Seq[*delayed] {
	return func(yield func(*delayed) bool) {
		for id, x := range v.delayed.idsAfter(after) {
			if x == nil {
				x = v.unpackDelayed(v.delayed.packed.Get(id))
			}
			if !yield(x) {
				return
			}
		}
	}
}

// eachDelayed visits the delayed messages in order. visit must not change them.
func (v *vhost) eachDelayed(visit func(*delayed)) {
	for x := range v.delayedAfter(0) {
		if !x.gone {
			visit(x)
		}
	}
}

// unpackDelayed returns the object of a packed row if that is open, and otherwise a copy. r may be nil.
func (v *vhost) unpackDelayed(r *packed.Row) *delayed {
	if r == nil {
		return nil
	}
	if r.Values[valueOpen] != 0 {
		return v.delayed.open[r.Number]
	}
	x := &delayed{meta: meta{stored: true, packed: true}, vhost: v}
	x.code(&codec.Coder{Buf: r.Texts[textRest]})
	x.restore(r)
	return x
}

// restore sets the fields that a packed row keeps apart.
func (x *delayedRow) restore(r *packed.Row) {
	x.ID = r.Number
	x.Until = int64(r.Values[valueUntil])
	x.Number = r.Values[valueNumber]
	x.Loc = message.NewLoc(r.Values[valueIndex], int(r.Values[valueOffset]))
	x.Size = uint32(r.Values[valueSize])
	x.Body = r.Values[valueBody]
	x.Died = int64(r.Values[valueDied])
	x.Annotations.Key = string(r.Texts[textKey])
}

// packedRowOf is the reverse of unpackDelayed. The result is valid until m.coder is used again.
func (m *Machine) packedRowOf(row delayedRow) packed.Row {
	r := packed.Row{Number: row.ID, Values: [delayedValues]uint64{
		valueUntil:  uint64(row.Until),
		valueNumber: row.Number,
		valueIndex:  row.Loc.Index(),
		valueOffset: uint64(row.Loc.Offset()),
		valueSize:   uint64(row.Size),
		valueBody:   row.Body,
		valueDied:   uint64(row.Died),
	}}
	key := row.Annotations.Key
	row.ID = 0
	row.Until = 0
	row.Number = 0
	row.Loc = 0
	row.Size = 0
	row.Body = 0
	row.Died = 0
	row.Annotations.Data = new(*row.Annotations.Data)
	row.Annotations.Key = ""
	m.coder = codec.Coder{Buf: append(m.coder.Buf[:0], key...), Encoding: true}
	row.code(&m.coder)
	r.Texts[textKey] = m.coder.Buf[:len(key)]
	r.Texts[textRest] = m.coder.Buf[len(key):]
	return r
}

// findDelayed returns the delayed message with an id, or nil. The caller must not change it.
func (v *vhost) findDelayed(id uint64) *delayed {
	list := v.delayed.unpacked.list
	if at, there := placeIn(list, id); there && !list[at].gone {
		return list[at]
	}
	return v.unpackDelayed(v.delayed.packed.Get(id))
}

// openDelayed is like findDelayed, but returns an object that can change.
func (m *Machine) openDelayed(v *vhost, id uint64) *delayed {
	d := &v.delayed
	x := v.findDelayed(id)
	if x == nil || !x.packed || d.open[id] != nil {
		return x
	}
	d.packed.Set(id, valueOpen, 1)
	d.open[id] = x
	if q := v.queue[x.Queue]; q != nil {
		q.delayed.packed.Remove(id)
		q.listDelayed(x)
	}
	x.hash = m.rowHash(x)
	x.initTimer()
	v.delays.Set(&x.timer, x.deadline())
	m.changed(x) // the next checkpoint closes it
	return x
}

// openEarliestDelayed makes sure that the message that is due first has a timer.
func (m *Machine) openEarliestDelayed(v *vhost) {
	if v.delayed.packed.Len() == len(v.delayed.open) {
		return
	}
	values, id := v.delayed.packed.Lowest()
	earliest := timer{At: int64(values[valueUntil]), Table: tableDelayed, Vhost: v.Vhost, Rank: values[valueNumber], ID: id}
	if v.delays.Len() == 0 || earliest.Before(v.delays.Earliest()) {
		m.openDelayed(v, id)
	}
}

// packable reports whether a message only waits for its time, and is not the first that is due.
func (x *delayed) packable() bool {
	waits := !x.gone && x.Until > 0 && x.To == 0 && !x.overBudget
	return waits && !x.timer.IsEarliest() && x.Annotations.Size() <= packedBytesMax
}

// packDelayed replaces a stored object by a packed row, if it was open or its vhost has many.
func (m *Machine) packDelayed(x *delayed) {
	v, d := x.vhost, &x.vhost.delayed
	if !x.packable() || (!x.packed && d.unpacked.len() <= m.bounds.unpacked) {
		return
	}
	x.gone = true
	d.remove(x)
	x.packed = true
	v.delays.Set(&x.timer, 0)
	q := v.queue[x.Queue]
	if q != nil {
		q.unlistDelayed(x)
	}
	d.addPacked(new(m.packedRowOf(x.delayedRow)), q)
}

// addPacked adds a message's packed row to its vhost, and to its queue unless q is nil.
func (d *vhostDelayed) addPacked(r *packed.Row, q *queue) {
	if d.packed == nil {
		d.packed = packed.NewRankedTable(delayedValues)
		d.open = map[uint64]*delayed{}
	}
	d.packed.Add(r)
	if q == nil {
		return
	}
	if q.delayed == nil {
		q.delayed = &queueDelayed{}
	}
	if q.delayed.packed == nil {
		q.delayed.packed = packed.NewTable(0)
	}
	q.delayed.packed.Add(&packed.Row{Number: r.Number})
}

// queueDelayed has the messages of a queue that wait for a retry, their delivery time, a dead-letter route
// or a transfer.
type queueDelayed struct {
	// list has the objects, in no order.
	//
	// Invariant: a message's field atQueue is its index here.
	list []*delayed

	packed *packed.Table // the ids of the other messages

	scheduled scheduledSum
}

// len returns the number of messages; d may be nil.
func (d *queueDelayed) len() int {
	if d == nil {
		return 0
	}
	return len(d.list) + d.packed.Len()
}

// objects returns the messages that are objects; d may be nil.
func (d *queueDelayed) objects() []*delayed {
	if d == nil {
		return nil
	}
	return d.list
}

func (q *queue) listDelayed(x *delayed) {
	if q.delayed == nil {
		q.delayed = &queueDelayed{}
	}
	x.atQueue = len(q.delayed.list)
	q.delayed.list = append(q.delayed.list, x)
}

func (q *queue) unlistDelayed(x *delayed) {
	if moved := lists.Take(&q.delayed.list, x.atQueue); moved != nil {
		moved.atQueue = x.atQueue
	}
}
