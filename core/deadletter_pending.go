package core

import (
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// A dead letter may have to wait, in the queue that it died in.
//
// For a reader: where it goes may depend on what its message was published with (keys, headers,
// priority), and the machine, which cannot read content, has kept that only where a queue
// dead-lettered when the message came. The group's leader reads the record in its log and has a
// command say what it says. Until then all that dies in that queue waits behind it, so that the
// order stays.
//
// For a way: where the queue's strategy is at-least-once, a letter leaves it only together with its
// arrival elsewhere. It tries again after a while, the longer the older it is.

// Unread is a dead letter that waits for somebody to read its record.
type Unread struct {
	Vhost  uint32
	Letter uint64
	Loc    message.Loc
	Size   uint32
	Trace  string // entry.Publish.Trace of its message, "" for one that is not traced
}

// Unread lists the first of them, in the order in which their records are to be read: an
// entry.LetterRead each is what they wait for. Effects.Unread tells when there are any.
func (m *Machine) Unread(limit int) (list []Unread) {
	vhosts := slices.DeleteFunc(slices.Clone(m.vhosts), func(v *vhost) bool { return v.toRead == 0 })
	for i, v := range vhosts {
		share := len(list) + (limit-len(list)+len(vhosts)-i-1)/(len(vhosts)-i) // no vhost waits for all of another's
		for _, x := range v.unread {
			if len(list) == share {
				break
			}
			if x.isUnread() {
				u := Unread{Vhost: v.Vhost, Letter: x.ID, Loc: x.Loc, Size: x.Size}
				if t := v.tracedBy(x.Number); t != nil {
					u.Trace = t.Trace
				}
				list = append(list, u)
			}
		}
	}
	return list
}

// Read is the command that a dead letter waits for; record is empty where it cannot be read.
func (x Unread) Read(record []byte) *entry.LetterRead {
	cmd := &entry.LetterRead{Vhost: x.Vhost, Letter: x.Letter}
	var r message.Record
	if message.ParseRecord(record, &r) == nil {
		cmd.Record = message.AppendRecord(nil, &message.Record{
			Form:       r.Form,
			Exchange:   r.Exchange,
			RoutingKey: r.RoutingKey,
			Properties: r.Properties,
			Sections:   r.Sections,
		})
	}
	return cmd
}

func (x *delayed) isUnread() bool { return x.Died != 0 && x.Until == 0 && !x.gone }

// letterRetryMax is how long a dead letter without a way waits at most for its next try, in
// milliseconds; where a queue has very many, longer.
const letterRetryMax = 10_000

// keepLetter has a message that has died stay in its queue.
func (m *Machine) keepLetter(v *vhost, x *delayedRow, missing missingPart) {
	x.Until = m.waitOfLetter(v, x, missing)
	m.addDelay(v, *x).markOverBudget(missing == aBudget)
	m.fx.Unread = m.fx.Unread || missing == aReader
}

// waitOfLetter is the Until of a dead letter.
func (m *Machine) waitOfLetter(v *vhost, x *delayedRow, missing missingPart) int64 {
	if missing == aReader {
		return 0
	}
	if missing == aBudget {
		return m.nextTry(v)
	}
	limit := int64(letterRetryMax)
	if q := v.queue[x.Queue]; q != nil {
		limit += int64(len(q.delayed) / 10)
	}
	return m.header.Stamp + min(max(m.header.Stamp-x.Died, 1000), limit)
}

// tryLetter tries to publish a dead letter that has waited.
func (m *Machine) tryLetter(x *delayed, said *annotationData) {
	v := x.vhost
	q := v.queue[x.Queue]
	if q != nil && q.set.deadLetters {
		q.address(&x.delayedRow)
	}
	if missing := m.publishLetter(v, &x.delayedRow, said); missing != nothing {
		m.postpone(x, missing)
		return
	}
	m.endDelay(x)
	r := x.ref()
	m.dispose(v, q, &r)
}

func (m *Machine) postpone(x *delayed, missing missingPart) {
	x.vhost.countUnread(x, -1)
	x.Until = m.waitOfLetter(x.vhost, &x.delayedRow, missing)
	x.vhost.countUnread(x, 1)
	x.markOverBudget(missing == aBudget)
	m.fx.Unread = m.fx.Unread || missing == aReader
	m.touch(x)
}

// markOverBudget sets a dead letter's overBudget, and keeps its queue's count.
func (x *delayed) markOverBudget(over bool) {
	if over == x.overBudget {
		return
	}
	x.overBudget = over
	if q := x.vhost.queue[x.Queue]; q != nil && over {
		q.heldBack++
	} else if q != nil {
		q.heldBack--
	}
}

// countUnread counts a dead letter in or out among those that wait for a reader.
func (v *vhost) countUnread(x *delayed, n int) {
	if !x.isUnread() {
		return
	}
	if q := v.queue[x.Queue]; q != nil {
		q.unread += n
	}
	if v.toRead += n; n > 0 {
		v.unread = append(v.unread, x)
	}
}

// tidyUnread forgets those at the head of the list that have been read. It says whether any are
// left.
func (v *vhost) tidyUnread() bool {
	for len(v.unread) > 0 && !v.unread[0].isUnread() {
		v.unread[0] = nil
		v.unread = v.unread[1:]
	}
	return len(v.unread) > 0
}

// reading is the work that the entry at hand has done for a run of one vhost's dead letters.
type reading struct {
	vhost *vhost
	steps int
}

// applyLetterRead takes note of what the record of a dead letter says. One that could not be read
// is tried again after a while.
func (m *Machine) applyLetterRead(x *entry.LetterRead) {
	at, ok := searchVhost(m.vhosts, x.Vhost)
	if !ok {
		return
	}
	v := m.vhosts[at]
	i, ok := slices.BinarySearchFunc(v.delayed.list, x.Letter, func(x *delayed, id uint64) int { return compare(x.ID, id) })
	if !ok || !v.delayed.list[i].isUnread() {
		return
	}
	if m.reading.vhost != v {
		m.reading = reading{vhost: v}
	}
	if m.reading.steps >= m.budget.slice && m.header.guarded() { // the reader proposes it again
		m.fx.Unread = true
		return
	}
	letter := v.delayed.list[i]
	if said := readLetter(x.Record); said != nil {
		m.tryLetter(letter, said)
	} else {
		m.postpone(letter, aWay)
	}
	m.serve()
	m.reading.steps += m.steps
	m.fx.Unread = v.tidyUnread() || m.fx.Unread
}

// readAtHand is readLetter where the entry at hand carries the record.
func (m *Machine) readAtHand(x *delayedRow) *annotationData {
	if x.Loc.Index() != m.index {
		return nil
	}
	at := x.Loc.Offset()
	return readLetter(m.data[at : at+int(x.Size)])
}

// readLetter is what a record says of where its message goes, nil where it is none.
func readLetter(record []byte) *annotationData {
	var r message.Record
	if message.ParseRecord(record, &r) != nil {
		return nil
	}
	x := messageMeta{}
	x.read(r.Properties, true)
	p := annotationDataOf(&r, x.rank)
	p.Headers = message.AppendTable(nil, routedBy(&r))
	return p
}
