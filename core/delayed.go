package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/internal/route"
	"github.com/understudy-mq/understudy/core/message"
)

// A message may have to wait before it is there for anybody: one that has come to an
// x-delayed-message exchange with an x-delay header, before that routes it; one that was given back
// to a queue with delayed retry, before it returns to its place; a dead letter
// (deadletter_pending.go). Each is a row of its own, mostly with a deadline of its own.

type delayedRow struct {
	Vhost  uint32
	ID     uint64
	Until  int64  // stamp
	Queue  uint32 // whose it is: it returns there, or died there, and the queue may have gone since; 0 for one that an exchange holds back
	Number uint64 // of a queue's
	Loc    message.Loc
	Size   uint32
	Flags  uint32 // of a queue's
	// Of one that is still to be routed:
	Exchange string
	TTL      int64
	Body     uint64
	// Of one that an exchange holds back:
	Parts       []message.Part
	Annotations annotationsRow // key, copies, headers, priority
	letterRow
	tracing           // of one that an exchange holds back
	transit           // of one that another fragment pulls
	Reports ReportSet // that the queue of a dead letter held
	Skips   ReportSet // the reports whose listeners it must not reach
}

type delayed struct {
	meta
	delayedRow
	timer   timer
	vhost   *vhost
	atQueue int // in queue.delayed
	// overBudget marks a dead letter whose last try was over budget. Only listings read it.
	overBudget bool
}

func (x *delayed) key(dst []byte) []byte { return keyOf(dst, tableDelayed, uint64(x.Vhost), x.ID) }

func (x *delayedRow) code(c *rowCoder) {
	c.u32(&x.Vhost)
	c.u64(&x.ID)
	c.i64(&x.Until)
	c.u32(&x.Queue)
	c.u64(&x.Number)
	if !c.hashing {
		c.u64((*uint64)(&x.Loc))
	}
	c.u32(&x.Size)
	c.u32(&x.Flags)
	c.str(&x.Exchange)
	c.i64(&x.TTL)
	c.u64(&x.Body)
	c.parts(&x.Parts)
	x.Annotations.code(c)
	reports := x.Reports|x.Skips != 0
	pulled := x.transit != transit{} || reports
	traced := x.tracing != tracing{}
	if c.tail(x.letterRow != letterRow{} || traced || pulled) {
		x.letterRow.code(c)
	}
	if c.tail(traced || pulled) {
		x.tracing.code(c)
	}
	if c.tail(pulled) {
		x.transit.code(c)
	}
	if c.tail(reports) {
		c.u8((*uint8)(&x.Reports))
	}
	if c.tail(x.Skips != 0) {
		c.u8((*uint8)(&x.Skips))
	}
}

func (x *delayedRow) visit(visit func(message.Loc, uint32)) {
	visit(x.Loc, x.Size)
	visitParts(x.Parts, visit)
}

func (v *vhost) addDelayed(row delayedRow) *delayed {
	row.Annotations.annotationData = v.sharing.shared(row.Annotations.annotationData)
	x := &delayed{delayedRow: row, vhost: v}
	// What returns at one time returns in its order: each is offered to consumers before the next.
	x.timer = timer{table: tableDelayed, vhost: v.Vhost, rank: row.Number, id: row.ID, owner: x}
	v.delayed.add(x)
	if q := v.queue[row.Queue]; q != nil {
		x.atQueue = len(q.delayed)
		q.delayed = append(q.delayed, x)
		q.inTransit += x.inTransit()
	}
	if peer := v.fragmentIndex(row.To); peer >= 0 {
		v.pulls.outgoing[peer] = append(v.pulls.outgoing[peer], x)
	}
	v.countUnread(x, 1)
	return x
}

// addDelay keeps a message until its time. Its reference to the content is the caller's.
func (m *Machine) addDelay(v *vhost, row delayedRow) *delayed {
	m.steps += stepsObject + row.Annotations.annotationData.steps() + len(row.Parts)*stepsVisit
	v.Delayed++
	m.touch(v)
	row.Vhost = v.Vhost
	row.ID = v.Delayed
	x := v.addDelayed(row)
	m.touch(x)
	return x
}

// endDelay ends a message's wait.
func (m *Machine) endDelay(x *delayed) {
	m.steps += stepsObject
	x.vhost.countUnread(x, -1)
	x.markOverBudget(false)
	if q := x.vhost.queue[x.Queue]; q != nil {
		if y := take(&q.delayed, x.atQueue); y != nil {
			y.atQueue = x.atQueue
		}
		q.inTransit -= x.inTransit()
	}
	x.gone = true
	x.vhost.delayed.tidy()
	m.touch(x)
}

func (x *delayed) timing() *timer { return &x.timer }
func (x *delayed) deadline() int64 {
	if x.isUnread() || x.To != 0 || x.vhost.suspended() {
		return 0
	}
	return max(x.Until, 1)
}

// due returns the message to its queue, or routes it.
func (x *delayed) due(m *Machine) {
	if x.gone {
		return
	}
	if x.Died != 0 {
		m.tryLetter(x, nil)
		return
	}
	v := x.vhost
	if x.Queue != 0 {
		m.endDelay(x)
		m.enqueue(v.queue[x.Queue], x.ref())
		return
	}
	p := x.Annotations.annotationData
	v.router.Waited(true)
	m.routes = m.routeKeys(v, x.Exchange, p.Key, p.tableOfHeaders, m.routes[:0], p.CC, p.BCC)
	v.router.Waited(false)
	if !m.routed(v, len(m.routes), 0) {
		m.holdBack(m.tooMuchRouting(v, x.Exchange))
		x.Until = m.nextTry(v)
		m.touch(x)
		return
	}
	m.endDelay(x)
	m.arrive(x)
	m.live.remove(uint64(x.Loc), x.Size)
}

// arrive enters a message whose delay is over into the queues that it is routed to.
func (m *Machine) arrive(x *delayed) {
	m.routes = m.skipListeners(x.vhost, m.routes, x.Skips)
	spread := x.Annotations.Spread
	if x.Annotations.Moved { // it is in a loop if its queues send it back here
		back := func(q *queue) bool { return q.diesAlone() && q.set.deadExchange == x.Exchange }
		m.routes, spread = m.limitSpread(x.vhost, x.Exchange, m.routes, spread, back)
	}
	if len(m.routes) == 0 {
		m.strays(x)
		m.live.removeParts(x.Parts)
		return
	}
	v := x.vhost
	m.freshen(v)
	v.Messages++
	m.touch(v)
	r := ready.Ref{Number: v.Messages, Loc: uint64(x.Loc), Size: x.Size}
	meta := messageMeta{rank: rank{x.Annotations.Priority, x.Annotations.Lowest}, ttl: x.TTL, body: x.Body}
	with := sideData{parts: x.Parts, annotations: x.Annotations.annotationData}
	if x.Trace != "" {
		with.tracing = &x.tracing
	}
	if m.header.Level >= 2 {
		with.annotations = x.Annotations.waited()
		with.annotations.Spread = spread
	}
	if m.refuses(v, meta.body) != nil {
		m.turnAway(v, r, &meta, with)
		return
	}
	m.enqueueAll(v, r, &meta, &with)
}

func (x *delayedRow) ref() ready.Ref {
	return ready.Ref{Number: x.Number, Loc: uint64(x.Loc), Size: x.Size, Flags: x.Flags}
}

// waited is what annotations say behind an exchange that has held the message back: nothing routes
// it by its headers here any more, and a client sees that it has waited.
func (t *annotationData) waited() *annotationData {
	p := *t
	p.Headers = nil
	p.Waited = true
	if p.Moved {
		p.BCC = nil
	}
	return &p
}

// heldBack are the exchanges that hold the publish at hand back, none for almost all, and for how
// long, in milliseconds.
func (m *Machine) heldBack(v *vhost) (exchanges []string, wait int64) {
	if v.delaying == 0 {
		return nil, 0
	}
	if m.header.Level >= 2 {
		if exchanges = v.router.Held(); len(exchanges) > 0 {
			wait = min(route.Wait(m.recordHeaders()), expiryMax)
		}
		return exchanges, wait
	}
	if x := v.exchange[string(m.record.Exchange)]; x == nil || !x.Delayed {
		return nil, 0
	}
	value, _ := m.recordHeaders().Get(route.HeaderDelay)
	if n, _ := message.Integer(value); n > 0 {
		return []string{string(m.record.Exchange)}, min(n, expiryMax)
	}
	return nil, 0
}

// delay has the publish at hand wait at an exchange.
func (m *Machine) delay(
	s *session, exchange string, x *entry.Publish, loc message.Loc, meta *messageMeta, wait int64, parts []message.Part, t *tracing,
) {
	v := s.vhost
	row := delayedRow{
		Until: m.header.Stamp + wait, Loc: loc, Size: uint32(len(x.Record)),
		Exchange: exchange, TTL: meta.ttl, Body: meta.body, Parts: parts, Skips: v.carried(s.Barred),
		Annotations: annotationsRow{sideRow{Vhost: v.Vhost}, m.newAnnotations(v, meta, true)},
	}
	if t != nil {
		row.tracing = *t
	}
	m.live.add(uint64(row.Loc), row.Size)
	m.live.addParts(parts)
	m.addDelay(v, row)
}

// retryAfter is how long a delivery that was given back waits before it returns to the queue; 0 is
// at once.
func (q *queue) retryAfter(flags uint32, outcome entry.Outcome) int64 {
	s := q.set
	failed := outcome == entry.Modified
	if s.retry == retryNone || s.retry == retryFailed && !failed || s.retry == retryReturned && failed {
		return 0
	}
	wait := s.retryMin * int64(max(flags>>countShift, 1))
	if s.retryMax != none {
		wait = min(wait, s.retryMax)
	}
	return min(wait, expiryMax)
}

// retryLater has a message wait that was given back to its queue.
func (m *Machine) retryLater(q *queue, r ready.Ref, wait int64) {
	m.addDelay(q.vhost, delayedRow{
		Until:  m.header.Stamp + wait,
		Queue:  q.ID,
		Number: r.Number,
		Loc:    message.Loc(r.Loc),
		Size:   r.Size,
		Flags:  r.Flags,
	})
}

// dropDelayed drops the delayed messages of a purged or deleted queue, and returns their number. It
// keeps dead letters that only wait to be read, and messages in transit to another fragment.
func (m *Machine) dropDelayed(q *queue) (n int) {
	for left := 0; len(q.delayed) > left; {
		x := q.delayed[left]
		if !x.droppable() {
			left++
			continue
		}
		m.dropOneDelayed(q, x) // another one takes its place in the list
		n++
	}
	return n
}

func (x *delayed) droppable() bool { return !x.isUnread() && x.To == 0 || x.vhost.Deleted }

func (m *Machine) dropOneDelayed(q *queue, x *delayed) {
	m.endDelay(x)
	r := x.ref()
	m.dispose(q.vhost, q, &r)
}
