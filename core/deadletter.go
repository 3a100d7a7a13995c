package core

import (
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/internal/route"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A dead letter is a new message with the old content. It gets a new number, so it goes to the end
// of its queue, and its annotations record how it died. Usually it is published by the command that
// removes it from its queue; deadletter_pending.go handles those that must wait.

// letterRow holds a pending dead letter's cause and routing key, because its queue may be deleted
// before it is published. The exchange is in delayedRow.
type letterRow struct {
	Died   int64 // timestamp of the death; 0 if the row is not a dead letter
	Reason uint8
	From   string // the queue that the message died in
	Keyed  bool   // ToKey replaces the message's routing key
	ToKey  string
}

func (l *letterRow) code(c *rowCoder) {
	c.i64(&l.Died)
	c.u8(&l.Reason)
	c.str(&l.From)
	c.boolean(&l.Keyed)
	c.str(&l.ToKey)
}

// deadLetter disposes of a rejected, expired or dropped message, and dead-letters it if its queue
// has a dead-letter exchange.
func (m *Machine) deadLetter(q *queue, r *ready.Ref, why reason) {
	m.noteDeath(q, r, why)
	if q.set.deadLetters && !q.vhost.Deleted {
		x := m.letterOf(q, r, why)
		if missing := m.post(q, &x); missing != nothing {
			m.keepLetter(q.vhost, &x, missing)
			return
		}
	}
	m.dispose(q.vhost, q, r)
}

// noteDeath counts and traces the end of a message in its queue.
func (m *Machine) noteDeath(q *queue, r *ready.Ref, why reason) {
	if m.observer != nil {
		m.observer.died(q, *r, why)
	}
	m.releaseKey(q, r) // the dead letter may wait, or return to this queue
	switch why {
	case reasonExpired:
		m.ends(StepExpired, q.vhost, r, q.ID, "")
	case reasonMaxLength:
		m.ends(StepDropped, q.vhost, r, q.ID, TroubleQueueFull)
	case reasonDeliveryLimit:
		m.ends(StepDropped, q.vhost, r, q.ID, TroubleDeliveryLimit)
	}
	q.vhost.deadLettered.count(q, why)
}

func (m *Machine) letterOf(q *queue, r *ready.Ref, why reason) delayedRow {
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
	if why == reasonExpired {
		x.Overdue = q.overdueFor(r)
	}
	q.address(&x)
	return x
}

// address sets a dead letter's exchange and routing key from the queue's settings.
func (q *queue) address(x *delayedRow) {
	x.Exchange = q.set.deadExchange
	x.Keyed = q.set.hasDeadKey
	x.ToKey = q.set.deadKey
}

// missingPart is the reason why a dead letter must wait.
type missingPart uint8

const (
	nothing     missingPart = iota
	needsRead               // the leader must first read the message from the log
	needsRoute              // it has no destination, and its queue dead-letters at least once
	needsBudget             // routing it is over budget
)

// post publishes the dead letter of a message that has died in the current command, or returns why
// the letter must wait.
func (m *Machine) post(q *queue, x *delayedRow) missingPart {
	r := x.ref()
	if m.isFresh(q.vhost, &r) && !m.has(feature.SpreadLimit) { // with the gate, limitSpread bounds the work instead
		m.cascade++
		if m.cascade > m.bounds.cascades {
			return m.ifUnroutable(q, x)
		}
	}
	if q.unread > 0 { // do not overtake earlier dead letters that wait to be read
		return needsRead
	}
	if m.lettersSpent() { // later LetterRead commands publish the rest, in order
		return needsRead
	}
	missing := m.publishLetter(q.vhost, x, nil)
	if missing == needsRead && !m.lettersSpent() {
		if said := m.readFromEntry(x); said != nil {
			m.steps += len(said.Headers)
			missing = m.publishLetter(q.vhost, x, said)
		}
	}
	return missing
}

// ifUnroutable decides whether an unroutable dead letter waits or is dropped. It waits only if its
// queue dead-letters at least once, and it did not die of overflow. q may be nil.
func (m *Machine) ifUnroutable(q *queue, x *delayedRow) missingPart {
	if m.has(feature.DeadLettersAwaitRoute) && q != nil && q.set.deadNoLoss && reason(x.Reason) != reasonMaxLength {
		return needsRoute
	}
	return nothing
}

// publishLetter publishes a dead letter, or returns why it must wait. said is the routing data from
// its record, or nil if that has not been read. It skips full queues that reject it, and queues
// that would form a cycle without a client's reject. If the exchange is missing or the dead letter
// cannot arrive, ifUnroutable decides whether it is dropped.
func (m *Machine) publishLetter(v *vhost, x *delayedRow, said *annotationData) missingPart {
	if m.observer != nil {
		m.observer.focus(x.content(v))
	}
	q := v.queue[x.Queue]
	ifUnroutable := m.ifUnroutable(q, x)
	if (x.Exchange != "" && v.exchange[x.Exchange] == nil) || v.sealed(x.Exchange) {
		if m.observer != nil && ifUnroutable == nothing {
			m.observer.deadLettered(v, x)
			m.observer.unroutable(v, x.Exchange, false)
		}
		return ifUnroutable
	}
	old := said
	if a := v.annotationsOf(x.Number); a != nil {
		old = a.annotationData
	}
	if old == nil && m.has(feature.LetterHeadersFromLog) && (q == nil || !q.set.deadAlways) {
		return needsRead
	}
	p := afterDeath(x, old)
	p.EarlierFailures = m.failuresAtDeath(q, x, old)
	key := m.screenLetter(v, x, said)
	routes := m.routeLetter(v, x, p, old, said)
	v.router.Screen(nil)
	m.deadLetterRoutes = routes[:0]
	size := p.size()
	m.steps += size / 4
	if !m.routed(v, len(routes), size+said.size()) || !m.keysFit(v, key, routes) {
		m.holdBack(m.tooMuchRouting(v, x.Exchange))
		return needsBudget
	}
	if m.unread || (said == nil && (v.deduplicating(routes) > 0 || v.needsFields(routes))) {
		return needsRead
	}
	if size > m.budget.sideRow && m.has(feature.WorkBudget) {
		m.holdBack(fmt.Sprintf("its history of deaths in %s exceeds the limit of %d bytes: purge the queue",
			v.named("queue", x.From), m.budget.sideRow))
		return needsBudget
	}
	routes = m.skipDuplicates(v, key, m.confineLetter(v, x, routes))
	full := false
	noLoss := q != nil && q.set.deadNoLoss
	ring := false
	cycles := cyclesOf(p.Deaths)
	routes = slices.DeleteFunc(routes, func(id uint32) bool {
		to := v.queueByID(id)
		m.steps += stepsVisit
		if cycles(to.Name) {
			ring = true
			return true
		}
		refuses := to.turnsAway(x.Body) && !m.excusesLetter(to, x)
		full = full || refuses
		return refuses && !noLoss
	})
	if ring && p.Spread == 0 && m.has(feature.SpreadLimit) { // on first entering a loop, count one copy per looping queue
		p.Spread = spreadOf(countQueues(v, routes, (*queue).diesAlone))
	}
	routes, p.Spread = m.limitSpread(v, x.Exchange, routes, p.Spread, (*queue).diesAlone)
	held := v.router.Held()
	if ifUnroutable != nothing && (full || (len(routes)+len(held) == 0 && !key.absorbed())) {
		return ifUnroutable
	}
	if m.observer != nil {
		m.observer.deadLettered(v, x)
	}
	m.concludeKey(v, key, len(routes)+len(held))
	if m.observer != nil && len(routes)+len(held) == 0 && !key.absorbed() {
		m.observer.lostLetter(v, x, full, ring)
	}
	for _, name := range held {
		m.delayLetter(v, x, name, p, old, said)
	}
	if len(routes) > 0 {
		m.deliverLetter(v, x, p, routes, messageMeta{key: key, keys: v.keysOfRouted(p.Key, said)})
	}
	m.pauseAfterLetter(v, x, routes, len(held))
	return nothing
}

// deliverLetter enters a dead letter into its queues. meta has only its keys.
func (m *Machine) deliverLetter(v *vhost, x *delayedRow, p *annotationData, routes []uint32, meta messageMeta) {
	v.deadLettered.of(v.queue[x.Queue], reason(x.Reason)).Arrived++
	m.freshen(v)
	v.Messages++
	m.touch(v)
	n := ready.Ref{Number: v.Messages, Loc: uint64(x.Loc), Size: x.Size, Flags: v.letterFlags(x)}
	if t := v.tracedBy(x.Number); t != nil {
		m.dies(t, x.Queue, len(routes), n.Number)
	}
	m.putSideData(v, &n, len(routes), sideData{of: x.Number, queue: x.Queue, annotations: p})
	meta.rank = rank{p.Priority, p.Lowest}
	meta.ttl = none
	meta.body = x.Body
	for _, id := range routes {
		m.live.add(n.Loc, n.Size)
		to := v.queueByID(id)
		if m.excusesLetter(to, x) {
			m.addSlack(to, n.Number, x.Body)
		}
		m.enter(to, n, &meta)
	}
}

// turnsAway reports whether a full queue rejects a dead letter. A queue that would dead-letter it
// again accepts it instead, which loses nothing and avoids following a chain of such queues.
func (q *queue) turnsAway(body uint64) bool {
	return q.refuses(body) && !(q.set.overflow == rejectPublishDLX && q.set.deadLetters)
}

// afterDeath returns a message's annotations with this death added. old is its previous
// annotations, or nil. Without them, the queue's name is taken as the original routing key.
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

// died returns a copy of deaths with d at the front. If an entry has the same queue and reason,
// that entry is incremented and moved to the front instead.
func died(deaths []Death, d Death) []Death {
	at := slices.IndexFunc(deaths, func(x Death) bool { return x.Queue == d.Queue && x.Reason == d.Reason })
	out := make([]Death, 0, len(deaths)+1)
	if at < 0 {
		return append(append(out, d), deaths...)
	}
	again := deaths[at]
	again.Count++
	again.Redriven = false
	return append(append(append(out, again), deaths[:at]...), deaths[at+1:]...)
}

// routeLetter sets a dead letter's routing key and returns its destination queues. It sets m.unread
// if routing needed headers that have not been read from the log.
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
	if !m.has(feature.LetterHeadersFromLog) {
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

// missingHeaders is the router's callback for a dead letter whose headers have not been read. It
// records that they are needed.
func (m *Machine) missingHeaders() message.Table {
	m.unread = true
	return nil
}

// routeKeys appends to routes the queues that an exchange selects for key or any of the keys in
// more.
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

// delayLetter stores a dead letter until its delay at a delayed exchange has elapsed.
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
		Late:        v.inBurst() || v.wasLate(x),
		Overdue:     v.lateness(x),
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

// cyclesOf returns a function that reports whether routing to a queue would be a cycle: the message
// has died there since a client last rejected it or an operator moved it.
func cyclesOf(deaths []Death) func(queue string) bool {
	if at := slices.IndexFunc(deaths, func(d Death) bool { return d.Reason == reasonNames[reasonRejected] || d.Redriven }); at >= 0 {
		deaths = deaths[:at]
	}
	var index map[string]bool
	const scansMax = 8 // beyond this, a map is faster than linear searches
	scans := 0
	return func(queue string) bool {
		scans++
		if scans <= scansMax || len(deaths) <= scansMax {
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

// lettersSpent reports whether the current command has done so much work that further dead letters
// must wait. Expiry and overflow stop earlier, and one slice of a long settlement usually stays
// below this limit.
func (m *Machine) lettersSpent() bool {
	return m.steps >= m.budget.command-m.budget.message && m.has(feature.WorkBudget)
}

// diesAlone reports whether the queue dead-letters messages by its TTL or length limit, without any
// client action.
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

// limitSpread stops dead letters from multiplying: n queues that expire or overflow into each other
// would make n! copies. If a dead letter that has already multiplied would exceed the limit, the
// queues that would forward it are removed from routes. It returns the remaining routes and the new
// number of copies.
func (m *Machine) limitSpread(v *vhost, exchange string, routes []uint32, spread uint32, passesOn func(*queue) bool) ([]uint32, uint32) {
	if len(routes) <= 1 || !m.has(feature.SpreadLimit) {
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
