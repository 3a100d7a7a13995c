package core

import (
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/annotation"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A dead letter may have to wait in the queue that it died in, for one of two reasons.
//
// Its record must be read. Routing may need the original keys, headers and priority. The state
// machine cannot read content, and has kept routing data only if the queue had a dead-letter
// exchange when the message arrived. The leader reads the record from its log and proposes it as a
// command. Later dead letters of the queue wait too, to keep their order.
//
// It has no destination. With the at-least-once strategy, a dead letter leaves its queue only when
// it arrives in another. It is retried at intervals that grow with its age.

// Unread is a dead letter that waits for the leader to read its record from the log.
type Unread struct {
	Vhost  uint32
	Letter uint64
	Loc    message.Loc
	Size   uint32
	Trace  string // entry.Publish.Trace of its message, "" for one that is not traced
}

// Unread returns up to limit dead letters that each wait for an entry.LetterRead, in the order in
// which to read them. Effects.Unread signals that there are some.
func (m *View) Unread(limit int) (list []Unread) {
	vhosts := slices.DeleteFunc(slices.Clone(m.vhosts), func(v *vhost) bool { return v.toRead == 0 })
	for i, v := range vhosts {
		share := len(list) + (limit-len(list)+len(vhosts)-i-1)/(len(vhosts)-i) // a fair share, so that no vhost starves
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

// Read returns the command that supplies a dead letter's record. Pass an empty record if it is
// unreadable.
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

func (x *delayed) isStranded() bool { return x.Died != 0 && x.Until != 0 && !x.gone }

// letterRetryMax is the longest retry interval of an unroutable dead letter, in milliseconds. It is
// extended if very many wait in the queue.
const letterRetryMax = 10_000

// keepLetter keeps a dead letter in its queue until it can be published.
func (m *Machine) keepLetter(v *vhost, x *delayedRow, missing missingPart) {
	if missing != needsRead {
		m.pauseAfterLetter(v, x, nil, 1)
	}
	x.Until = v.waitOfLetter(x, missing)
	m.addDelay(v, *x).markOverBudget(missing == needsBudget)
	m.fx.Unread = m.fx.Unread || missing == needsRead
}

// waitOfLetter returns the time of a dead letter's next try, or 0 if it waits for its record to be
// read.
func (v *vhost) waitOfLetter(x *delayedRow, missing missingPart) int64 {
	if missing == needsRead {
		return 0
	}
	if missing == needsBudget {
		return v.nextTry()
	}
	limit := int64(letterRetryMax)
	if q := v.queue[x.Queue]; q != nil {
		limit += int64(q.delayed.len() / 10)
	}
	return v.header.Stamp + min(max(v.header.Stamp-x.Died, 1000), limit)
}

// tryLetter tries to publish a dead letter that has waited.
func (m *Machine) tryLetter(x *delayed, said *annotation.Data) {
	v := x.vhost
	q := v.queue[x.Queue]
	if q != nil && q.set.DeadLetters {
		q.address(&x.delayedRow)
	}
	if missing := m.publishLetter(v, &x.delayedRow, said); missing != nothing {
		m.postpone(x, missing)
		return
	}
	x.end(&m.context)
	r := x.ref()
	m.dispose(v, q, &r)
}

func (m *Machine) postpone(x *delayed, missing missingPart) {
	m.pauseAfterLetter(x.vhost, &x.delayedRow, nil, 1)
	x.vhost.countLetter(x, -1)
	x.Until = x.vhost.waitOfLetter(&x.delayedRow, missing)
	x.vhost.countLetter(x, 1)
	m.paceLeftLetters(x)
	x.markOverBudget(missing == needsBudget)
	m.fx.Unread = m.fx.Unread || missing == needsRead
	m.touch(x)
}

// markOverBudget records whether routing a dead letter last exceeded the work limit, and updates
// its queue's count of such dead letters.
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

// countLetter adds n, which is 1 or -1, to the counts of dead letters that wait for a route, or for the leader
// to read their record from the log, if x is one.
func (v *vhost) countLetter(x *delayed, n int) {
	if x.isStranded() {
		if v.stranded == nil {
			v.stranded = map[uint32]int{}
		}
		v.stranded[x.Queue] += n
		if v.stranded[x.Queue] == 0 {
			delete(v.stranded, x.Queue)
		}
	}
	if !x.isUnread() {
		return
	}
	if q := v.queue[x.Queue]; q != nil {
		q.unread += int32(n)
	}
	v.toRead += n
	if n > 0 {
		v.unread = append(v.unread, x)
	}
}

// tidyUnread drops the dead letters that have been read from the head of v.unread, and reports
// whether any remain.
func (v *vhost) tidyUnread() bool {
	for len(v.unread) > 0 && !v.unread[0].isUnread() {
		v.unread[0] = nil
		v.unread = v.unread[1:]
	}
	return len(v.unread) > 0
}

// letterWork counts the current entry's work on consecutive dead letters of one vhost.
type letterWork struct {
	vhost *vhost
	steps int
}

// applyLetterRead routes a waiting dead letter with the record that the leader has read. If the
// record was unreadable, it is retried later.
func (m *Machine) applyLetterRead(x *entry.LetterRead) {
	at, ok := searchVhost(m.vhosts, x.Vhost)
	if !ok {
		return
	}
	v := m.vhosts[at]
	letter := m.openDelayed(v, x.Letter)
	if letter == nil || !letter.isUnread() {
		return
	}
	if m.letters.vhost != v {
		m.letters = letterWork{vhost: v}
	}
	if m.letters.steps >= m.budget.slice && m.has(feature.WorkBudget) { // the leader will propose it again
		m.fx.Unread = true
		return
	}
	if said := m.readLetter(x.Record); said != nil {
		m.tryLetter(letter, said)
	} else {
		m.postpone(letter, needsRoute)
	}
	m.serve()
	m.wakeAfterRead(v.queue[letter.Queue])
	m.letters.steps += m.steps
	m.fx.Unread = v.tidyUnread() || m.fx.Unread
}

// readFromEntry returns a dead letter's routing data if its record is in the entry being applied,
// and otherwise nil.
func (m *Machine) readFromEntry(x *delayedRow) *annotation.Data {
	if x.Loc.Index() != m.index {
		return nil
	}
	at := x.Loc.Offset()
	return m.readLetter(m.data[at : at+int(x.Size)])
}

// readLetter returns a record's routing data, or nil if the record is malformed.
func (m *Machine) readLetter(record []byte) *annotation.Data {
	var r message.Record
	if message.ParseRecord(record, &r) != nil {
		return nil
	}
	x := messageMeta{}
	x.read(r.Properties, true)
	p := annotation.Of(&r, x.rank.priority, x.rank.lowest)
	p.Headers = m.fieldsOf(&r)
	return p
}
