package core_test

import (
	"fmt"
	"maps"
	"slices"
	"sort"
	"strings"

	"pgregory.net/rapid"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

// model is a simple reference broker that recomputes everything from slices and maps. It does not
// predict which consumer gets a message. It accepts any with credit, and requires that none waits
// while a message is ready.
type model struct {
	t        *rapid.T
	now      int64  // stamp
	last     uint64 // message number
	queues   map[string]*modelQueue
	channels map[modelID]*modelChannel
	modelDelays
}

type modelID struct {
	session uint64
	number  uint16
}

type modelMessage struct {
	number      uint64
	redelivered bool
	priority    int
	expires     int64 // stamp, 0 for never
	failed      int
	death       string // of a dead letter: the queue that it left, and why
}

// modelQueue has its messages in the order of delivery. The dead-letter queue only counts its
// messages of each kind, because the model does not predict the order in which a command
// dead-letters them.
type modelQueue struct {
	name  string
	ready []modelMessage
	dead  map[string]int
	own   features // without policies
	features
}

// features are a model queue's settings. A queue with both priorities and expiry has no length
// limit, because it is unspecified whether an expired message of a higher priority frees its space
// in time.
type features struct {
	ttl, limit, priorities, failures int // 0 for none
	deadLetters, single, quorum      bool
	retry                            retry  // the delay of requeued messages
	timeout                          int    // acknowledgement timeout, 0 for half an hour
	overflow                         string // the overflow mode, if its arguments set a length limit
	inBytes                          bool   // its own length limit is declared as the equivalent number of bytes
}

// bodyBytes is how long every message's body is.
const bodyBytes = len("body")

const deadQueue = "dead"

type modelConsumer struct {
	tag, queue string
	age        int
	timeout    int // acknowledgement timeout, 0 to use the queue's
	priority   int
	limit      int
	noAck      bool
}

type modelDelivery struct {
	modelMessage
	queue    *modelQueue
	consumer *modelConsumer // nil for a get
	noAck    bool
	made     int64 // stamp
}

type modelChannel struct {
	id            modelID
	last, written uint64
	prefetch      int
	limit         int
	confirm       bool
	confirms      int // confirms that the current command should produce
	nacks         int // nacks that the current command should produce
	consumers     []*modelConsumer
	flight        map[uint64]modelDelivery
	refusal       bool // the current command should be refused
	late          bool // the machine refused it for a delivery that was not settled in time
	failed        bool // it was refused, and is not open again
	tx            bool
	targets       []*modelQueue // a queue for each copy of an uncommitted publish
	published     []func()      // the uncommitted publishes
	settled       [][]uint64    // the tags of each uncommitted settlement, parallel to outcomes
	outcomes      []entry.Outcome
	gets          int // expected returns of the current command
	getFrom       string
}

func newModel(t *rapid.T) *model {
	return &model{t: t, queues: map[string]*modelQueue{}, channels: map[modelID]*modelChannel{}}
}

func (m *model) open(id modelID) *modelChannel {
	h := &modelChannel{id: id, flight: map[uint64]modelDelivery{}}
	m.channels[id] = h
	return h
}

func (m *model) publish(h *modelChannel, priority, expiration int, queues ...string) {
	var to []*modelQueue // routed now, even if the queues change before the commit
	for _, name := range queues {
		to = append(to, m.queues[name])
	}
	if h.tx {
		h.published = append(h.published, func() { m.enter(priority, expiration, to) })
		h.targets = append(h.targets, to...)
		return
	}
	if free := slices.DeleteFunc(slices.Clone(to), m.full); !h.confirm && len(free) > 0 && len(free) < len(to) {
		m.enter(priority, expiration, slices.DeleteFunc(to, func(q *modelQueue) bool { return !m.full(q) }))
		to = free
	}
	taken := m.enter(priority, expiration, to)
	switch {
	case h.confirm && taken:
		h.confirms++
	case h.confirm:
		h.nacks++
	}
}

// commit applies a transaction's publishes and settlements.
func (m *model) commit(h *modelChannel) {
	added := map[*modelQueue]int{}
	for _, q := range h.targets {
		added[q]++
		if m.alive(q) && q.limit > 0 && q.rejects() && len(q.ready)+added[q] > q.limit {
			h.refusal = true
			m.fail(h)
			return
		}
	}
	for _, f := range h.published {
		f()
	}
	for i, tags := range h.settled {
		for _, tag := range inTurn(tags, h.outcomes[i]) {
			m.end(h, tag, h.outcomes[i])
		}
	}
	h.rollback()
}

func (h *modelChannel) rollback() {
	h.published = nil
	h.targets = nil
	h.settled = nil
	h.outcomes = nil
}

// gathered reports whether a delivery has an uncommitted settlement.
func (h *modelChannel) gathered(tag uint64) bool {
	return slices.ContainsFunc(h.settled, func(tags []uint64) bool { return slices.Contains(tags, tag) })
}

// enter adds a message to all its queues. If one rejects it, none gets it, and enter returns false.
func (m *model) enter(priority, expiration int, queues []*modelQueue) bool {
	m.last++
	if m.refused(queues) {
		for _, q := range queues {
			if q.overflow == "reject-publish-dlx" && m.full(q) {
				m.deadLetter(q, "maxlen")
			}
		}
		return false
	}
	for _, q := range queues {
		x := modelMessage{number: m.last, priority: min(priority, q.priorities)}
		ttl := expiration
		if q.ttl > 0 && (ttl == 0 || q.ttl < ttl) {
			ttl = q.ttl
		}
		if ttl > 0 {
			x.expires = m.now + int64(ttl)
		}
		q.put(x)
	}
	return true
}

func (m *model) refused(queues []*modelQueue) bool { return slices.ContainsFunc(queues, m.full) }

// full reports whether a queue is at its limit and rejects new messages.
func (m *model) full(q *modelQueue) bool {
	return m.alive(q) && q.limit > 0 && q.rejects() && len(q.ready) >= q.limit
}

func (f *features) rejects() bool { return f.overflow != "" && f.overflow != "drop-head" }

func (q *modelQueue) put(x modelMessage) {
	q.ready = append(q.ready, x)
	sort.Slice(q.ready, func(i, j int) bool {
		a, b := &q.ready[i], &q.ready[j]
		return a.priority > b.priority || (a.priority == b.priority && a.number < b.number)
	})
}

// end settles one delivery.
func (m *model) end(h *modelChannel, tag uint64, outcome entry.Outcome) {
	d := h.flight[tag]
	delete(h.flight, tag)
	if !m.alive(d.queue) || outcome == entry.Accepted {
		return
	}
	if outcome == entry.Rejected {
		m.deadLetter(d.queue, "rejected")
		return
	}
	d.redelivered = true
	if outcome == entry.Modified && !d.noAck {
		d.failed++
	}
	switch {
	case d.death != "":
		d.queue.dead[d.death]++
	case d.noAck:
		d.queue.put(d.modelMessage)
	case d.queue.failures > 0 && d.failed > d.queue.failures:
		m.deadLetter(d.queue, "delivery_limit")
	case d.queue.retry.wait(d.failed, outcome) > 0:
		m.retryLater(d.queue, d.modelMessage, d.queue.retry.wait(d.failed, outcome))
	default:
		d.queue.put(d.modelMessage)
	}
}

// deadLetter counts a dead letter, if the queue has a dead-letter exchange.
func (m *model) deadLetter(q *modelQueue, why string) {
	if !q.deadLetters {
		return
	}
	if q.limit > 0 && (why == "expired" || why == "maxlen") { // either cause may apply first
		why = "expired or maxlen"
	}
	m.last++
	m.queues[deadQueue].dead[why+" of "+q.name]++
}

// cleanUp drops overflowing and expired messages, in the same order as the state machine.
func (m *model) cleanUp() {
	for _, name := range slices.Sorted(maps.Keys(m.queues)) {
		q := m.queues[name]
		for q.limit > 0 && !q.rejects() && len(q.ready) > q.limit {
			lowest := q.ready[len(q.ready)-1].priority
			at := slices.IndexFunc(q.ready, func(x modelMessage) bool { return x.priority == lowest })
			q.ready = slices.Delete(q.ready, at, at+1)
			m.deadLetter(q, "maxlen")
		}
		m.expire(q, q.priorities)
	}
}

// expire drops expired messages from the head of each priority, from highest down to 0.
func (m *model) expire(q *modelQueue, highest int) {
	for p := highest; p >= 0; p-- {
		for {
			at := slices.IndexFunc(q.ready, func(x modelMessage) bool { return x.priority == p })
			if at < 0 || q.ready[at].expires == 0 || q.ready[at].expires > m.now {
				break
			}
			q.ready = slices.Delete(q.ready, at, at+1)
			m.deadLetter(q, "expired")
		}
	}
}

func (m *model) alive(q *modelQueue) bool {
	for _, x := range m.queues {
		if x == q {
			return true
		}
	}
	return false
}

// settle applies a Settle to the model, and expects a refusal for an unknown tag.
func (m *model) settle(h *modelChannel, x *entry.Settle) {
	there := func(tag uint64) bool {
		d, ok := h.flight[tag]
		return ok && !d.noAck && !h.gathered(tag)
	}
	var tags []uint64
	for _, tag := range slices.Sorted(maps.Keys(h.flight)) {
		covered := tag >= x.First && tag <= x.Last
		if x.Multiple {
			covered = x.Last == 0 || tag <= x.Last
		}
		if covered && there(tag) {
			tags = append(tags, tag)
		}
	}
	bad := (x.Multiple && x.Last != 0 && !there(x.Last)) || (!x.Multiple && len(tags) != int(x.Last-x.First+1))
	if bad {
		h.refusal = true
		m.fail(h)
		return
	}
	if h.tx {
		h.settled, h.outcomes = append(h.settled, tags), append(h.outcomes, x.Outcome)
		return
	}
	for _, tag := range inTurn(tags, x.Outcome) {
		m.end(h, tag, x.Outcome)
	}
}

// fail is release for a channel whose connection stays. It keeps its no-ack deliveries.
func (m *model) fail(h *modelChannel) {
	kept := maps.Clone(h.flight)
	maps.DeleteFunc(kept, func(_ uint64, d modelDelivery) bool { return !d.noAck })
	maps.DeleteFunc(h.flight, func(_ uint64, d modelDelivery) bool { return d.noAck })
	m.release(h, entry.Modified)
	h.flight = kept
	h.failed = true
}

// release is what the end of a channel does.
func (m *model) release(h *modelChannel, how entry.Outcome) {
	h.failed = false
	h.consumers = nil
	for _, tag := range inTurn(slices.Sorted(maps.Keys(h.flight)), how) {
		m.end(h, tag, how)
	}
	h.rollback()
	h.tx = false
	h.prefetch = 0
	h.limit = 0
	h.last = 0
	h.written = 0
	h.confirm = false
}

func (m *model) written(h *modelChannel, tag uint64) {
	h.written = max(h.written, min(tag, h.last))
	for _, tag := range slices.Sorted(maps.Keys(h.flight)) {
		if h.flight[tag].noAck && tag <= h.written {
			delete(h.flight, tag)
		}
	}
}

func (m *model) deleteQueue(name string) {
	delete(m.queues, name)
	for _, h := range m.channels {
		h.consumers = slices.DeleteFunc(h.consumers, func(c *modelConsumer) bool { return c.queue == name })
	}
}

// credit reports whether a consumer may get another delivery.
func (m *model) credit(h *modelChannel, c *modelConsumer) bool {
	return h.credit(c) && (!m.queues[c.queue].single || m.oldest(c.queue) == c)
}

// oldest returns a queue's oldest consumer, which is its single active consumer.
func (m *model) oldest(queue string) *modelConsumer {
	var first *modelConsumer
	for _, h := range m.channels {
		for _, c := range h.consumers {
			if c.queue == queue && (first == nil || c.age < first.age) {
				first = c
			}
		}
	}
	return first
}

// outranked reports whether a consumer of a higher priority could have had c's delivery.
func (m *model) outranked(c *modelConsumer) bool {
	for _, h := range m.channels {
		for _, x := range h.consumers {
			if x.queue == c.queue && x.priority > c.priority && m.credit(h, x) {
				return true
			}
		}
	}
	return false
}

// credit reports whether a consumer's deliveries in flight are below its limits.
func (h *modelChannel) credit(c *modelConsumer) bool {
	own := 0
	all := 0
	unwritten := 0
	for tag, d := range h.flight {
		if d.consumer == c && !d.noAck {
			own++
		}
		if d.consumer != nil && !d.noAck {
			all++
		}
		if d.consumer == c && tag > h.written {
			unwritten++
		}
	}
	if (c.limit > 0 && own >= c.limit) || (c.limit == 0 && unwritten >= 2000) {
		return false
	}
	return c.noAck || h.limit == 0 || all < h.limit
}

func (m *model) consumerOf(e *core.Effect) (*modelChannel, *modelConsumer) {
	h := m.channels[modelID{e.Session, e.Channel}]
	for _, c := range h.consumers {
		if c.tag == e.Name {
			return h, c
		}
	}
	m.t.Fatalf("delivery %d to consumer %s, which is not there", e.Tag, e.Name)
	return nil, nil
}

// take checks that a delivery is the first message of a queue under the channel's next tag.
func (m *model) take(e *core.Effect, h *modelChannel, q *modelQueue, c *modelConsumer, noAck bool) {
	if q.dead != nil {
		m.takeDead(e, h, q, noAck)
		return
	}
	m.expire(q, q.priorities)
	for (len(q.ready) == 0 || q.ready[0].number != e.Number) && m.comeNext() {
	}
	if len(q.ready) == 0 || q.ready[0].number != e.Number || q.ready[0].redelivered != e.Redelivered ||
		e.Tag != h.last+1 || e.NoAck != noAck {
		m.t.Fatalf("delivery %+v with tag %d of #%d is not the next of %v after tag %d", e.Kind, e.Tag, e.Number, q.ready, h.last)
	}
	if failed := failures(e); q.failures > 0 && failed != q.ready[0].failed {
		m.t.Fatalf("delivery of #%d shows %d failures, want %d", e.Number, failed, q.ready[0].failed)
	}
	h.last++
	h.flight[h.last] = modelDelivery{modelMessage: q.ready[0], queue: q, consumer: c, noAck: noAck, made: m.now}
	q.ready = q.ready[1:]
}

func failures(e *core.Effect) int {
	if e.Extra == nil {
		return 0
	}
	return int(e.Extra.Failed)
}

// takeDead checks that a delivered dead letter is one that the model expects.
func (m *model) takeDead(e *core.Effect, h *modelChannel, q *modelQueue, noAck bool) {
	if e.Extra == nil || len(e.Extra.Deaths) != 1 {
		m.t.Fatalf("a dead letter without its death: %+v", e)
	}
	d := e.Extra.Deaths[0]
	death := d.Reason + " of " + d.Queue
	if joint := "expired or maxlen of " + d.Queue; q.dead[death] == 0 && strings.Contains(joint, d.Reason) {
		death = joint
	}
	if q.dead[death] == 0 || e.Tag != h.last+1 {
		m.t.Fatalf("dead letter %q with tag %d is not expected: %v", death, e.Tag, q.dead)
	}
	q.dead[death]--
	h.last++
	h.flight[h.last] = modelDelivery{modelMessage: modelMessage{number: e.Number, death: death}, queue: q, noAck: noAck, made: m.now}
}

func (q *modelQueue) count() int {
	n := len(q.ready)
	for _, k := range q.dead {
		n += k
	}
	return n
}

// check compares a command's effects with what may happen.
func (m *model) check(effects []core.Effect) {
	for i := range effects {
		e := &effects[i]
		h := m.channels[modelID{e.Session, e.Channel}]
		switch e.Kind {
		case core.EffectDelivered:
			h, c := m.consumerOf(e)
			if !m.credit(h, c) || m.outranked(c) {
				m.t.Fatalf("consumer %s got delivery %d without credit, or before one of higher priority", c.tag, e.Tag)
			}
			m.take(e, h, m.queues[c.queue], c, c.noAck)
		case core.EffectGot:
			h.gets--
			m.take(e, h, m.queues[h.getFrom], nil, e.NoAck)
		case core.EffectGetEmpty:
			h.gets--
			q := m.queues[h.getFrom]
			m.expire(q, q.priorities)
			if q.count() > 0 {
				m.t.Fatalf("get of %s found nothing", h.getFrom)
			}
		case core.EffectConfirmed:
			h.confirms -= int(e.Count)
		case core.EffectNacked:
			h.nacks -= int(e.Count)
		case core.EffectRefused:
			if m.lateRefusal(h, e) {
				continue
			}
			if !h.refusal {
				m.t.Fatalf("refused: %s", e.Text)
			}
			h.refusal = false
		}
	}
	for m.comeNext() {
	}
	m.cleanUp()
	m.nothingOwed()
	m.nobodyWaits()
}

func (m *model) nothingOwed() {
	for id, h := range m.channels {
		if h.confirms != 0 || h.nacks != 0 || h.gets != 0 || h.refusal {
			m.t.Fatalf("channel %v is owed %d confirms, %d nacks, %d gets, refusal %v", id, h.confirms, h.nacks, h.gets, h.refusal)
		}
	}
}

func (m *model) nobodyWaits() {
	for _, h := range m.channels {
		for _, c := range h.consumers {
			if n := len(m.queues[c.queue].ready); n > 0 && m.credit(h, c) {
				m.t.Fatalf("consumer %s waits with credit, and %d messages are ready", c.tag, n)
			}
		}
	}
}

// compare checks the state machine's message counts against the model.
func (m *model) compare(x *core.Machine) {
	unacked := map[*modelQueue]int{}
	for _, h := range m.channels {
		for _, d := range h.flight {
			if !d.noAck {
				unacked[d.queue]++
			}
		}
	}
	var got, want []string
	for _, q := range coretest.Queues(&x.View, "/") {
		got = append(got, fmt.Sprintf("%s ready=%d unacked=%d", q.Name, q.Ready, q.Unacknowledged))
	}
	for _, name := range slices.Sorted(maps.Keys(m.queues)) {
		q := m.queues[name]
		want = append(want, fmt.Sprintf("%s ready=%d unacked=%d", name, q.count(), unacked[q]))
	}
	if !slices.Equal(got, want) {
		m.t.Fatalf("the machine has %v, want %v", got, want)
	}
}
