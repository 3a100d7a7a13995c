package core

import (
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/internal/route"
	"github.com/understudy-mq/understudy/core/message"
)

// A message that no consumer has accepted is a dead letter where its queue says so: a new message,
// with a number of its own and the old content, so that it goes behind all others. Its annotations
// say how it died. Mostly it is published in the step in which its queue loses it;
// deadletter_pending.go has those that must wait.

// letterRow is how a message died that waits to be published once more, and where its queue sends
// it, which may be gone by then. The exchange is delayedRow's.
type letterRow struct {
	Died   int64 // stamp; 0 for what is no dead letter
	Reason uint8
	From   string // the queue
	Keyed  bool   // the queue gives its dead letters a key: ToKey
	ToKey  string
}

func (l *letterRow) code(c *rowCoder) {
	c.i64(&l.Died)
	c.u8(&l.Reason)
	c.str(&l.From)
	c.boolean(&l.Keyed)
	c.str(&l.ToKey)
}

// deadLetter ends a message that no consumer has accepted: it is dead-lettered where its queue says
// so.
func (m *Machine) deadLetter(q *queue, r *ready.Ref, why reason) {
	switch why {
	case reasonExpired:
		m.ends(StepExpired, q.vhost, r, q.ID, "")
	case reasonMaxLength:
		m.ends(StepDropped, q.vhost, r, q.ID, TroubleQueueFull)
	case reasonDeliveryLimit:
		m.ends(StepDropped, q.vhost, r, q.ID, TroubleDeliveryLimit)
	}
	if q.set.deadLetters && !q.vhost.Deleted {
		q.vhost.deadLettered[why]++
		m.steps += stepsLetter
		x := delayedRow{
			Vhost:     q.Vhost,
			Queue:     q.ID,
			Number:    r.Number,
			Loc:       message.Loc(r.Loc),
			Size:      r.Size,
			Flags:     r.Flags,
			Body:      q.bodyOf(r),
			Reports:   q.Holds,
			Skips:     q.vhost.carried(q.Shuns),
			letterRow: letterRow{Died: max(m.header.Stamp, 1), Reason: uint8(why), From: q.Name},
		}
		q.address(&x)
		if missing := m.post(q, &x); missing != nothing {
			m.keepLetter(q.vhost, &x, missing)
			return
		}
	}
	m.dispose(q.vhost, q, r)
}

// address says where a queue sends a dead letter.
func (q *queue) address(x *delayedRow) {
	x.Exchange = q.set.deadExchange
	x.Keyed = q.set.hasDeadKey
	x.ToKey = q.set.deadKey
}

// missingPart is the reason why a dead letter must wait.
type missingPart uint8

const (
	nothing missingPart = iota
	aReader             // the leader must first read the message from the log
	aWay                // it has no destination, and its queue dead-letters at least once
	aBudget             // routing it is over budget
)

// post is publishLetter for a message that has died in this very step.
func (m *Machine) post(q *queue, x *delayedRow) missingPart {
	r := x.ref()
	if m.isFresh(q.vhost, &r) && !m.header.guarded() { // limitSpread has replaced this
		if m.cascade++; m.cascade > m.bounds.cascades {
			q.vhost.noteLimit(&m.work.Limits.Cascades, "queue", q.Name)
			return m.noWay(q, x)
		}
	}
	if q.unread > 0 { // it would overtake them
		return aReader
	}
	if m.lettersSpent() { // the reader's commands carry it on, in order
		return aReader
	}
	missing := m.publishLetter(q.vhost, x, nil)
	if missing == aReader && !m.lettersSpent() {
		if said := m.readAtHand(x); said != nil {
			m.steps += len(said.Headers)
			missing = m.publishLetter(q.vhost, x, said)
		}
	}
	return missing
}

// noWay is what becomes of a dead letter that cannot arrive: it is dropped, unless its queue lets
// go of none that would be lost. What was too much for a queue cannot stay there, though. q may be
// nil.
func (m *Machine) noWay(q *queue, x *delayedRow) missingPart {
	if m.header.Level >= 2 && q != nil && q.set.deadNoLoss && reason(x.Reason) != reasonMaxLength {
		return aWay
	}
	return nothing
}

// publishLetter publishes a dead letter, or says what it lacks for that; said is what its record
// says, nil where nobody has read it. It is dropped where the exchange is missing, where it leads
// nowhere, for each queue that turns it away, and for each queue that it has come from by itself,
// without a client's reject; or it waits (noWay).
func (m *Machine) publishLetter(v *vhost, x *delayedRow, said *annotationData) missingPart {
	q := v.queue[x.Queue]
	noWay := m.noWay(q, x)
	if x.Exchange != "" && v.exchange[x.Exchange] == nil || v.sealed(x.Exchange) {
		return noWay
	}
	old := said
	if a := v.annotations.of[x.Number]; a != nil {
		old = a.annotationData
	}
	if old == nil && m.header.Level >= 2 && (q == nil || !q.set.deadAlways) {
		return aReader
	}
	p := afterDeath(x, old)
	p.EarlierFailures = m.failuresAtDeath(q, x, old)
	routes := m.routeLetter(v, x, p, old, said)
	m.deadLetterRoutes = routes[:0]
	size := p.size()
	m.steps += size / 4
	if !m.routed(v, len(routes), size+said.size()) {
		m.holdBack(m.tooMuchRouting(v, x.Exchange))
		return aBudget
	}
	if m.unread {
		return aReader
	}
	if size > m.budget.sideRow && m.header.guarded() {
		m.holdBack(fmt.Sprintf("its history of deaths in %s exceeds the limit of %d bytes: purge the queue",
			v.named("queue", x.From), m.budget.sideRow))
		return aBudget
	}
	routes = m.confineLetter(v, x, routes)
	full := false
	noLoss := q != nil && q.set.deadNoLoss
	ring := false
	cycles := cyclesOf(p.Deaths)
	routes = slices.DeleteFunc(routes, func(id uint32) bool {
		to := v.queueByID(id)
		if m.steps += stepsVisit; cycles(to.Name) {
			ring = true
			return true
		}
		refuses := to.turnsAway(x.Body)
		full = full || refuses
		return refuses && !noLoss
	})
	if ring && p.Spread == 0 && m.header.guarded() { // the message has entered the ring in as many copies as it has members
		p.Spread = spreadOf(countQueues(v, routes, (*queue).diesAlone))
	}
	routes, p.Spread = m.limitSpread(v, x.Exchange, routes, p.Spread, (*queue).diesAlone)
	held := v.router.Held()
	if noWay != nothing && (full || len(routes)+len(held) == 0) {
		return noWay
	}
	for _, name := range held {
		m.delayLetter(v, x, name, p, old, said)
	}
	if len(routes) > 0 {
		m.deliverLetter(v, x, p, routes)
	}
	return nothing
}

// deliverLetter enters a dead letter into its queues.
func (m *Machine) deliverLetter(v *vhost, x *delayedRow, p *annotationData, routes []uint32) {
	v.arrived++
	m.freshen(v)
	v.Messages++
	m.touch(v)
	n := ready.Ref{Number: v.Messages, Loc: uint64(x.Loc), Size: x.Size}
	if t := v.tracedBy(x.Number); t != nil {
		m.dies(t, x.Queue, len(routes), n.Number)
	}
	m.putSideData(v, &n, len(routes), sideData{of: x.Number, queue: x.Queue, annotations: p})
	meta := messageMeta{rank: rank{p.Priority, p.Lowest}, ttl: none, body: x.Body}
	for _, id := range routes {
		m.live.add(n.Loc, n.Size)
		m.enter(v.queueByID(id), n, &meta)
	}
}

// turnsAway says whether a queue is too full for a dead letter. One that would dead-letter it in
// turn takes it: nothing is lost that way, and no chain of such queues has to be walked.
func (q *queue) turnsAway(body uint64) bool {
	return q.refuses(body) && !(q.set.overflow == rejectPublishDLX && q.set.deadLetters)
}

// afterDeath is what a message becomes by dying; old is what was known of it, nil for one that came
// by the default exchange.
func afterDeath(x *delayedRow, old *annotationData) *annotationData {
	d := Death{Queue: x.From, Reason: reasonNames[x.Reason], Count: 1, Time: x.Died / 1000, Published: true}
	p := &annotationData{
		Moved: true, Exchange: x.Exchange, Key: x.From, FirstQueue: x.From, FirstReason: x.Reason,
	}
	if old != nil {
		p.Key = old.Key
		p.CC = old.CC
		p.Headers = old.Headers
		p.NewKey = old.NewKey
		p.Waited = old.Waited
		p.Priority = old.Priority
		p.Lowest = old.Lowest
		if why := reason(x.Reason); why == reasonExpired || why == reasonMaxLength {
			p.Spread = old.Spread
		}
		if old.Moved {
			p.FirstQueue = old.FirstQueue
			p.FirstReason = old.FirstReason
			d.Published = false
			d.Exchange = old.Exchange
			d.Keys = append([]string{old.Key}, old.CC...)
			p.Deaths = old.Deaths
		}
	}
	p.Deaths = died(p.Deaths, d)
	return p
}

// died adds a death in front: the one of the same queue and reason is counted up instead. deaths
// stays as it is.
func died(deaths []Death, d Death) []Death {
	at := slices.IndexFunc(deaths, func(x Death) bool { return x.Queue == d.Queue && x.Reason == d.Reason })
	out := make([]Death, 0, len(deaths)+1)
	if at < 0 {
		return append(append(out, d), deaths...)
	}
	again := deaths[at]
	again.Count++
	return append(append(append(out, again), deaths[:at]...), deaths[at+1:]...)
}

// routeLetter finds the queues of a dead letter and gives it its key. Machine.unread says
// afterwards whether its headers were asked for and nobody has read them.
func (m *Machine) routeLetter(v *vhost, x *delayedRow, p, old, said *annotationData) []uint32 {
	var more [][]string
	switch {
	case x.Keyed:
		p.Key = x.ToKey
		p.CC = nil
		p.NewKey = true
	case old != nil:
		more = [][]string{old.CC, old.BCC}
	}
	m.unread = false
	if m.header.Level < 2 {
		return m.routeKeys(v, p.Exchange, p.Key, p.tableOfHeaders, m.deadLetterRoutes[:0], more...)
	}
	reports, _ := v.reportsOfLetter(x)
	v.router.Restrict(uint8(reports))
	defer v.router.Restrict(0)
	p.Headers = nil
	headers := m.noHeaders
	if said != nil {
		headers = said.tableOfHeaders
	}
	return m.routeKeys(v, p.Exchange, p.Key, headers, m.deadLetterRoutes[:0], more...)
}

func (t *annotationData) tableOfHeaders() message.Table { return tableOf(t.Headers) }

// missingHeaders stands for headers that nobody has read.
func (m *Machine) missingHeaders() message.Table {
	m.unread = true
	return nil
}

// routeKeys finds the queues that an exchange leads to by a key and any more.
func (m *Machine) routeKeys(v *vhost, exchange, key string, headers func() message.Table, routes []uint32, more ...[]string) []uint32 {
	v.router.Seed(v.Messages)
	keys := [][]byte{[]byte(key)}
	for _, list := range more {
		m.steps += len(list) * stepsCopy
		for _, key := range list {
			keys = append(keys, []byte(key))
		}
	}
	if len(keys) == 1 {
		return v.router.Route([]byte(exchange), keys[0], headers, routes)
	}
	return v.router.RouteAll([]byte(exchange), keys, headers, routes)
}

// delayLetter has a dead letter wait at an exchange that delays.
func (m *Machine) delayLetter(v *vhost, x *delayedRow, exchange string, p, old, said *annotationData) {
	waiting := *p
	waiting.Headers = said.Headers
	if !x.Keyed {
		waiting.BCC = old.BCC
	}
	row := delayedRow{
		Until:       m.header.Stamp + min(route.Wait(said.tableOfHeaders()), expiryMax),
		Loc:         x.Loc,
		Size:        x.Size,
		Exchange:    exchange,
		TTL:         none,
		Body:        x.Body,
		Skips:       x.Skips,
		Annotations: annotationsRow{sideRow{Vhost: v.Vhost}, &waiting},
	}
	if t := v.contents.of[x.Number]; t != nil {
		row.Parts = t.Parts
		m.live.addParts(row.Parts)
	}
	if t := v.tracedBy(x.Number); t != nil {
		row.tracing = tracing{t.Trace, v.nextDelay()}
		m.dies(t, x.Queue, 0, row.Origin)
	}
	m.live.add(uint64(row.Loc), row.Size)
	m.addDelay(v, row)
}

// cyclesOf returns a function that reports whether a message that died these deaths would come to a
// queue again without anybody's reject.
func cyclesOf(deaths []Death) func(queue string) bool {
	if at := slices.IndexFunc(deaths, func(d Death) bool { return d.Reason == reasonNames[reasonRejected] }); at >= 0 {
		deaths = deaths[:at]
	}
	var index map[string]bool
	const scansMax = 8 // before an index pays
	scans := 0
	return func(queue string) bool {
		if scans++; scans <= scansMax || len(deaths) <= scansMax {
			return slices.ContainsFunc(deaths, func(d Death) bool { return d.Queue == queue })
		}
		if index == nil {
			index = make(map[string]bool, len(deaths))
			for i := range deaths {
				index[deaths[i].Queue] = true
			}
		}
		return index[queue]
	}
}

// lettersSpent reports whether further dead letters of the command at hand have to wait. Expiry and
// overflow stop by themselves before that, and a part of a long settlement mostly fits in between.
func (m *Machine) lettersSpent() bool {
	return m.steps >= m.budget.command-m.budget.message && m.header.guarded()
}

// diesAlone reports whether the queue dead-letters messages without a client's doing.
func (q *queue) diesAlone() bool {
	return q.set.deadLetters && (q.set.ttl != none || q.trims)
}

func countQueues(v *vhost, routes []uint32, is func(*queue) bool) (n int) {
	for _, id := range routes {
		if is(v.queueByID(id)) {
			n++
		}
	}
	return n
}

func spreadOf(copies int) uint32 {
	if copies <= 1 {
		return 0
	}
	return uint32(copies)
}

// limitSpread keeps dead letters from multiplying: n queues that expire or overflow into each other
// would make n! of them. If a letter that has multiplied before would do so beyond the limit, the
// queues that would pass it on are taken out of its routes. It returns those, and the new spread.
func (m *Machine) limitSpread(v *vhost, exchange string, routes []uint32, spread uint32, passesOn func(*queue) bool) ([]uint32, uint32) {
	if len(routes) <= 1 || !m.header.guarded() {
		return routes, spread
	}
	m.steps += len(routes) * stepsVisit
	n := countQueues(v, routes, passesOn)
	switch {
	case n <= 1:
		return routes, spread
	case spread == 0:
		return routes, spreadOf(n)
	case int(spread)*n <= m.budget.spread:
		return routes, spread * uint32(n)
	}
	m.noteOverrun(&m.work.Dropped,
		fmt.Sprintf("copies of a dead letter were dropped at %s, because queues that dead-letter into each other "+
			"would have multiplied it beyond the limit of %d copies: remove the loop from their bindings",
			v.named("exchange", exchange), m.budget.spread))
	return slices.DeleteFunc(routes, func(id uint32) bool { return passesOn(v.queueByID(id)) }), spread
}
