package core

import (
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/core/internal/annotation"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/internal/route"
	"github.com/understudy-mq/understudy/core/internal/settings"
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

func (l *letterRow) code(c *codec.Coder) {
	c.I64(&l.Died)
	c.U8(&l.Reason)
	c.Text(&l.From)
	c.Bool(&l.Keyed)
	c.Text(&l.ToKey)
}

// deadLetter disposes of a rejected, expired or dropped message, and dead-letters it if its queue
// has a dead-letter exchange.
func (m *Machine) deadLetter(q *queue, r *ready.Ref, why annotation.Reason) {
	m.noteDeath(q, r, why)
	if q.set.DeadLetters && !q.vhost.Deleted {
		x := q.letterOf(&m.context, r, why)
		if missing := m.post(q, &x); missing != nothing {
			m.keepLetter(q.vhost, &x, missing)
			return
		}
	}
	m.dispose(q.vhost, q, r)
}

// noteDeath counts and traces the end of a message in its queue.
func (m *Machine) noteDeath(q *queue, r *ready.Ref, why annotation.Reason) {
	if m.observer != nil {
		m.observer.died(q, *r, why)
	}
	m.releaseKey(q, r) // the dead letter may wait, or return to this queue
	switch why {
	case annotation.Expired:
		q.vhost.ends(&m.context, StepExpired, r, q.ID, "")
	case annotation.MaxLength:
		q.vhost.ends(&m.context, StepDropped, r, q.ID, FaultQueueFull)
	case annotation.DeliveryLimit:
		q.vhost.ends(&m.context, StepDropped, r, q.ID, FaultDeliveryLimit)
	}
	countDeadLettered(&q.vhost.deadLettered, q, why)
}

func (q *queue) letterOf(cx *context, r *ready.Ref, why annotation.Reason) delayedRow {
	cx.steps += stepsLetter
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
		letterRow: letterRow{Died: max(cx.header.Stamp, 1), Reason: uint8(why), From: q.Name},
	}
	if why == annotation.Expired {
		x.Overdue = q.overdueFor(r)
	}
	q.address(&x)
	return x
}

// address sets a dead letter's exchange and routing key from the queue's settings.
func (q *queue) address(x *delayedRow) {
	x.Exchange = q.set.DeadExchange
	x.Keyed = q.set.HasDeadKey
	x.ToKey = q.set.DeadKey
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
	if q.vhost.isFresh(&m.context, &r) && !m.has(feature.SpreadLimit) { // with the gate, limitSpread bounds the work instead
		m.cascade++
		if m.cascade > m.bounds.cascades {
			return q.ifUnroutable(&m.context, x)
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
func (q *queue) ifUnroutable(cx *context, x *delayedRow) missingPart {
	if cx.has(feature.DeadLettersAwaitRoute) && q != nil && q.set.DeadNoLoss && annotation.Reason(x.Reason) != annotation.MaxLength {
		return needsRoute
	}
	return nothing
}

// publishLetter publishes a dead letter, or returns why it must wait. said is the routing data from
// its record, or nil if that has not been read. It skips full queues that reject it, and queues
// that would form a cycle without a client's reject. If the exchange is missing or the dead letter
// cannot arrive, ifUnroutable decides whether it is dropped.
func (m *Machine) publishLetter(v *vhost, x *delayedRow, said *annotation.Data) missingPart {
	if m.observer != nil {
		m.observer.focus(x.content(v))
	}
	q := v.queue[x.Queue]
	ifUnroutable := q.ifUnroutable(&m.context, x)
	if (x.Exchange != "" && v.exchange[x.Exchange] == nil) || v.sealed(x.Exchange) {
		if m.observer != nil && ifUnroutable == nothing {
			m.observer.deadLettered(v, x)
			m.observer.unroutable(v, x.Exchange, false)
		}
		return ifUnroutable
	}
	old := said
	if a := v.annotationsOf(x.Number); a != nil {
		old = a.Data
	}
	if old == nil && m.has(feature.LetterHeadersFromLog) && (q == nil || !q.set.DeadAlways) {
		return needsRead
	}
	p := x.afterDeath(old)
	p.EarlierFailures = q.failuresAtDeath(&m.context, x, old)
	key := m.screenLetter(v, x, said)
	routes := m.routeLetter(v, x, p, old, said)
	v.router.Screen(nil)
	m.deadLetterRoutes = routes[:0]
	size := p.Size()
	m.steps += size / 4
	if !v.routed(&m.context, len(routes), size+said.Size()) || !v.keysFit(&m.context, key, routes) {
		m.holdBack(v, m.tooMuchRouting(v, x.Exchange))
		return needsBudget
	}
	if m.unread || (said == nil && (v.deduplicating(routes) > 0 || v.needsFields(routes))) {
		return needsRead
	}
	if size > m.budget.sideRow && m.has(feature.WorkBudget) {
		m.holdBack(v, fmt.Sprintf("its history of deaths in %s exceeds the limit of %d bytes: purge the queue",
			v.named("queue", x.From), m.budget.sideRow))
		return needsBudget
	}
	routes = m.skipDuplicates(v, key, m.confineLetter(v, x, routes))
	full := false
	noLoss := q != nil && q.set.DeadNoLoss
	ring := false
	cycles := annotation.CyclesOf(p.Deaths)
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
	routes, p.Spread = v.limitSpread(&m.context, x.Exchange, routes, p.Spread, (*queue).diesAlone)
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
func (m *Machine) deliverLetter(v *vhost, x *delayedRow, p *annotation.Data, routes []uint32, meta messageMeta) {
	deadLetteredOf(&v.deadLettered, v.queue[x.Queue], annotation.Reason(x.Reason)).Arrived++
	v.freshen(&m.context)
	v.Messages++
	m.touch(v)
	n := ready.Ref{Number: v.Messages, Loc: uint64(x.Loc), Size: x.Size, Flags: v.letterFlags(x)}
	if t := v.tracedBy(x.Number); t != nil {
		t.dies(&m.context, x.Queue, len(routes), n.Number)
	}
	m.putSideData(v, &n, len(routes), sideData{of: x.Number, queue: x.Queue, annotations: p})
	meta.rank = rank{p.Priority, p.Lowest}
	meta.ttl = none
	meta.body = x.Body
	for _, id := range routes {
		m.live.Add(n.Loc, n.Size)
		to := v.queueByID(id)
		if m.excusesLetter(to, x) {
			to.addSlack(&m.context, n.Number, x.Body)
		}
		m.enter(to, n, &meta)
	}
}

// turnsAway reports whether a full queue rejects a dead letter. A queue that would dead-letter it
// again accepts it instead, which loses nothing and avoids following a chain of such queues.
func (q *queue) turnsAway(body uint64) bool {
	return q.refuses(body) && !(q.set.Overflow == settings.RejectPublishDLX && q.set.DeadLetters)
}

// annotation.AfterDeath returns a dead letter's annotations. old is those that it had in its queue, or nil.
func (x *delayedRow) afterDeath(old *annotation.Data) *annotation.Data {
	return annotation.AfterDeath(old, x.From, x.Exchange, annotation.Reason(x.Reason), x.Died)
}

// routeLetter sets a dead letter's routing key and returns its destination queues. It sets m.unread
// if routing needed headers that have not been read from the log.
func (m *Machine) routeLetter(v *vhost, x *delayedRow, p, old, said *annotation.Data) []uint32 {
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
		return v.routeKeys(&m.context, p.Exchange, p.Key, p.TableOfHeaders, m.deadLetterRoutes[:0], more...)
	}
	reports, _ := v.reportsOfLetter(x)
	v.router.Restrict(uint8(reports))
	defer v.router.Restrict(0)
	p.Headers = nil
	headers := m.noHeaders
	if said != nil {
		headers = said.TableOfHeaders
	}
	return v.routeKeys(&m.context, p.Exchange, p.Key, headers, m.deadLetterRoutes[:0], more...)
}

// missingHeaders is the router's callback for a dead letter whose headers have not been read. It
// records that they are needed.
func (m *Machine) missingHeaders() message.Table {
	m.unread = true
	return nil
}

// routeKeys appends to routes the queues that an exchange selects for key or any of the keys in
// more.
func (v *vhost) routeKeys(cx *context, exchange, key string, headers func() message.Table, routes []uint32, more ...[]string) []uint32 {
	v.router.Seed(v.Messages)
	keys := [][]byte{[]byte(key)}
	for _, list := range more {
		cx.steps += len(list) * stepsCopy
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
func (m *Machine) delayLetter(v *vhost, x *delayedRow, exchange string, p, old, said *annotation.Data) {
	waiting := *p
	waiting.Headers = said.Headers
	if !x.Keyed {
		waiting.BCC = old.BCC
	}
	row := delayedRow{
		Until:       m.header.Stamp + min(route.Wait(said.TableOfHeaders()), expiryMax),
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
		m.live.AddParts(row.Parts)
	}
	if t := v.tracedBy(x.Number); t != nil {
		row.tracing = tracing{t.Trace, v.nextDelay()}
		t.dies(&m.context, x.Queue, 0, row.Origin)
	}
	m.live.Add(uint64(row.Loc), row.Size)
	m.addDelay(v, row)
}

// lettersSpent reports whether the current command has done so much work that further dead letters
// must wait. Expiry and overflow stop earlier, and one slice of a long settlement usually stays
// below this limit.
func (cx *context) lettersSpent() bool {
	return cx.steps >= cx.budget.command-cx.budget.message && cx.has(feature.WorkBudget)
}

// diesAlone reports whether the queue dead-letters messages by its TTL or length limit, without any
// client action.
func (q *queue) diesAlone() bool {
	return q.set.DeadLetters && (q.set.TTL != none || q.trims)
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
func (v *vhost) limitSpread(cx *context, exchange string, routes []uint32, spread uint32, passesOn func(*queue) bool) ([]uint32, uint32) {
	if len(routes) <= 1 || !cx.has(feature.SpreadLimit) {
		return routes, spread
	}
	cx.steps += len(routes) * stepsVisit
	n := countQueues(v, routes, passesOn)
	switch {
	case n <= 1:
		return routes, spread
	case spread == 0:
		return routes, spreadOf(n)
	case int(spread)*n <= cx.budget.spread:
		return routes, spread * uint32(n)
	}
	v.noteOverrun(&cx.work.Dropped,
		fmt.Sprintf("copies of a dead letter were dropped at %s, because queues that dead-letter into each other "+
			"would have multiplied it beyond the limit of %d copies: remove the loop from their bindings",
			v.named("exchange", exchange), cx.budget.spread))
	return slices.DeleteFunc(routes, func(id uint32) bool { return passesOn(v.queueByID(id)) }), spread
}
