package amqp_test

import (
	"fmt"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// mixedModel is a slow and simple reference broker, made of lists of messages. It does not predict
// which of several consumers gets a message. It checks that the consumer was eligible, and that
// none waits while a message is ready.
type mixedModel struct {
	now    int64 // Unix ms
	step   int
	queues []*mixedQueue
	takers []*taker
	waits  []*waiting
}

// waiting is a message that a delayed-message exchange still holds.
type waiting struct {
	content
	until         int64
	exchange, key string
}

// mixedQueue has a queue's features, and its ready messages in order.
type mixedQueue struct {
	name        string
	arguments   message.Table
	priorities  int
	limit       int // maximum length in messages; 0 is unlimited
	refuses     bool
	ttl         int
	failures    int // failed deliveries allowed per message; 0 is unlimited
	quorum      bool
	dead        string // dead-letter exchange, which routes to the queue "dead"
	deadKey     string
	deadLetters bool
	ready       []*stored
}

// stored is a message in one queue.
type stored struct {
	content
	exchange, key string
	rank          int // order within its priority; messages dead-lettered in one step have equal ranks
	priority      int
	expires       int64
	redelivered   bool
	failed        int
	acquired      int  // requeues, failed or not
	failedEarlier int  // failed deliveries in the queue that dead-lettered the message
	remarks       look // annotations from modified outcomes, visible over both protocols
	death         *death
	waited        bool // an exchange has delayed the message
}

// death is how a message became a dead letter.
type death struct {
	queue, reason string
	at            int64
	exchange      string
	keys          []any
	expiration    int
	keyed         bool
	either        bool // the cause may be either expiry or overflow
}

// taker is a recipient of messages: an AMQP 0-9-1 consumer, an AMQP 1.0 link, or a channel's
// basic.get calls, which have no fixed queue.
type taker struct {
	name   string
	v10    bool
	queue  *mixedQueue
	credit int // remaining credit; negative means unlimited
	noAck  bool
	held   []holding
	came   []arrival // this step's deliveries that are not yet matched with the model
}

type holding struct {
	*stored
	from *mixedQueue
	id   uint64 // delivery tag, or AMQP 1.0 delivery id
}

type arrival struct {
	look
	id uint64
}

func (m *mixedModel) queue(name string) *mixedQueue {
	for _, q := range m.queues {
		if q.name == name {
			return q
		}
	}
	return nil
}

func (q *mixedQueue) put(x *stored) {
	q.ready = append(q.ready, x)
	slices.SortStableFunc(q.ready, func(a, b *stored) int {
		if a.priority != b.priority {
			return b.priority - a.priority
		}
		return a.rank - b.rank
	})
}

// publish publishes a message to an exchange of the model.
func (m *mixedModel) publish(x content, exchange, key string, settled bool) (routed, taken bool) {
	if wait := x.route().delay; exchange == "later" && wait > 0 {
		m.waits = append(m.waits, &waiting{x, m.now + int64(wait), exchange, key})
		return true, true
	}
	return m.enter(x, exchange, key, false, settled)
}

// arrive enqueues the delayed messages that are due.
func (m *mixedModel) arrive() {
	m.waits = slices.DeleteFunc(m.waits, func(x *waiting) bool {
		over := x.until <= m.now
		if over {
			m.enter(x.content, x.exchange, x.key, true, true)
			for m.matchOne() { // a waiting consumer gets each message before the next arrives, regardless of priority
			}
		}
		return over
	})
}

// enter adds a message to all of its queues, or to none if one of them refuses it. If its publisher awaits no
// outcome, only that queue misses it.
func (m *mixedModel) enter(x content, exchange, key string, waited, settled bool) (routed, taken bool) {
	r := x.route()
	var to []*mixedQueue
	for _, q := range m.queues {
		if slices.ContainsFunc(slices.Concat([]string{key}, r.copies, r.blind), func(key string) bool {
			return leads(exchange, key, q.name, r.headers)
		}) {
			to = append(to, q)
		}
	}
	full := func(q *mixedQueue) bool { return q.refuses && len(q.ready) >= q.limit }
	if !settled && slices.ContainsFunc(to, full) {
		return true, false
	}
	for _, q := range slices.DeleteFunc(slices.Clone(to), full) {
		s := &stored{
			content:  x,
			exchange: exchange,
			key:      key,
			rank:     2 * m.step,
			priority: q.rank(r.priority),
			remarks:  look{},
			waited:   waited,
		}
		ttl := r.ttl
		if q.ttl > 0 && (ttl == 0 || q.ttl < ttl) {
			ttl = q.ttl
		}
		if ttl > 0 {
			s.expires = m.now + int64(ttl)
		}
		q.put(s)
	}
	return len(to) > 0, true
}

// rank returns a message's effective priority in this queue. Pass -1 for a message without a
// priority.
func (q *mixedQueue) rank(priority int) int {
	if priority < 0 && q.quorum {
		return 4
	}
	return min(max(priority, 0), q.priorities)
}

// deadLetter dead-letters a message, or drops it if the queue has no dead-letter exchange.
func (m *mixedModel) deadLetter(q *mixedQueue, x *stored, reason string) {
	if !q.deadLetters {
		return
	}
	r := x.route()
	letter := &stored{content: x.content, exchange: q.dead, key: x.key, rank: 2*m.step + 1, remarks: x.remarks, waited: x.waited}
	if q.quorum {
		letter.failedEarlier = x.failed
	}
	letter.death = &death{
		queue:      q.name,
		reason:     reason,
		at:         m.now,
		exchange:   x.exchange,
		keys:       []any{x.key},
		expiration: r.ttl,
		keyed:      q.deadKey != "",
	}
	letter.death.either = reason != "rejected" && q.limit > 0 && x.expires > 0 && x.expires <= m.now
	for _, key := range r.copies {
		letter.death.keys = append(letter.death.keys, key)
	}
	if q.deadKey != "" {
		letter.key = q.deadKey
	}
	m.queue("dead").put(letter)
}

// giveBack requeues a delivery at its original position.
func (m *mixedModel) giveBack(h holding, failed bool) {
	h.redelivered = true
	h.acquired++
	if failed {
		h.failed++
	}
	if h.from.failures > 0 && h.failed > h.from.failures {
		m.deadLetter(h.from, h.stored, "delivery_limit")
		return
	}
	h.from.put(h.stored)
}

// release requeues all unsettled deliveries of a consumer.
func (m *mixedModel) release(x *taker, failed bool) {
	for _, h := range x.held {
		m.giveBack(h, failed)
	}
	x.held = nil
}

func (m *mixedModel) drop(x *taker) {
	m.takers = slices.DeleteFunc(m.takers, func(y *taker) bool { return x == y })
}

// expire drops the expired messages at the head of each priority.
func (m *mixedModel) expire(q *mixedQueue) (dropped bool) {
	for p := range q.priorities + 1 {
		for {
			at := slices.IndexFunc(q.ready, func(x *stored) bool { return x.priority == p })
			if at < 0 || q.ready[at].expires == 0 || q.ready[at].expires > m.now {
				break
			}
			x := q.ready[at]
			q.ready = slices.Delete(q.ready, at, at+1)
			m.deadLetter(q, x, "expired")
			dropped = true
		}
	}
	return dropped
}

// shorten drops messages above the queue's length limit, starting with the oldest of the lowest
// priority.
func (m *mixedModel) shorten(q *mixedQueue) (dropped bool) {
	for q.limit > 0 && !q.refuses && len(q.ready) > q.limit {
		lowest := q.ready[len(q.ready)-1].priority
		at := slices.IndexFunc(q.ready, func(x *stored) bool { return x.priority == lowest })
		x := q.ready[at]
		q.ready = slices.Delete(q.ready, at, at+1)
		m.deadLetter(q, x, "maxlen")
		dropped = true
	}
	return dropped
}

// match pairs each received delivery with an expected one, or returns the mismatch.
func (m *mixedModel) match() error {
	for moved := true; moved; {
		moved = false
		for m.matchOne() {
			moved = true
		}
		for _, q := range m.queues {
			moved = m.expire(q) || moved
			moved = m.shorten(q) || moved
		}
	}
	for _, x := range m.takers {
		for _, a := range x.came {
			return fmt.Errorf("%s got what was not due:\n  %s", x.name, m.nearest(x, a))
		}
		if x.queue != nil && x.credit != 0 && len(x.queue.ready) > 0 {
			return fmt.Errorf("%s has credit for %d, and gets nothing of the %d in %s", x.name, x.credit, len(x.queue.ready), x.queue.name)
		}
	}
	return nil
}

// heads returns the messages that may be delivered next. Messages dead-lettered in one step have no
// defined order.
func (q *mixedQueue) heads() (list []*stored) {
	for _, x := range q.ready {
		if x.priority == q.ready[0].priority && x.rank == q.ready[0].rank {
			list = append(list, x)
		}
	}
	return list
}

func (m *mixedModel) matchOne() bool {
	for _, x := range m.takers {
		if x.queue == nil || x.credit == 0 || len(x.came) == 0 {
			continue
		}
		m.expire(x.queue)
		for _, s := range x.queue.heads() {
			if x.came[0].unlike(s.seen(x.v10, x.queue)) == "" || (s.diedOtherwise() && x.came[0].unlike(s.seen(x.v10, x.queue)) == "") {
				m.take(x, x.queue, s)
				return true
			}
		}
	}
	return false
}

// diedOtherwise switches the dead-letter reason of a message that both expired and overflowed,
// because the broker may report either.
func (x *stored) diedOtherwise() bool {
	if x.death == nil || !x.death.either {
		return false
	}
	x.death.reason = map[string]string{"expired": "maxlen", "maxlen": "expired"}[x.death.reason]
	return true
}

// take records in the model a delivery that the consumer has already received.
func (m *mixedModel) take(x *taker, q *mixedQueue, s *stored) {
	q.ready = slices.DeleteFunc(q.ready, func(y *stored) bool { return s == y })
	if !x.noAck {
		x.held = append(x.held, holding{s, q, x.came[0].id})
	}
	x.came = x.came[1:]
	if x.credit > 0 {
		x.credit--
	}
}

// nearest describes how a received message differs from the expected one.
func (m *mixedModel) nearest(x *taker, a arrival) string {
	if x.queue == nil || len(x.queue.ready) == 0 {
		return fmt.Sprintf("there is nothing, and %.300v came", a.look)
	}
	best := ""
	for _, s := range x.queue.heads() {
		if d := a.unlike(s.seen(x.v10, x.queue)); best == "" || len(d) < len(best) {
			best = d
		}
	}
	return best
}

// seen returns the fields that a client should see when it receives this message.
func (x *stored) seen(v10 bool, q *mixedQueue) look {
	l, said := x.over091(), "headers."
	if v10 {
		l, said = x.over10(), "annotation "
		l["first"], l["failed"] = fmt.Sprint(!x.redelivered && x.death == nil), fmt.Sprint(x.failed+x.failedEarlier)
		l["annotation x-exchange"], l["annotation x-routing-key"] = shown(x.exchange), shown(x.key)
	} else {
		l["redelivered"], l["exchange"], l["routing-key"] = fmt.Sprint(x.redelivered), x.exchange, x.key
	}
	if q.quorum && x.failed > 0 {
		l[said+"x-delivery-count"] = shown(int64(x.failed))
	}
	if q.quorum && x.acquired > 0 {
		l[said+"x-acquired-count"] = shown(int64(x.acquired))
	}
	if x.waited { // the message must not be delayed again if a consumer republishes it
		l[said+"x-delay"] = shown(-x.route().delay)
	}
	for key, value := range x.remarks {
		l[said+key] = value
	}
	if x.death != nil {
		x.death.show(l, v10)
	}
	return l
}

func (d *death) show(l look, v10 bool) {
	said := "headers."
	if v10 {
		said = "annotation "
	}
	for _, which := range []string{"first", "last"} {
		for key, value := range map[string]string{"queue": d.queue, "reason": d.reason, "exchange": d.exchange} {
			l[said+"x-"+which+"-death-"+key] = shown(value)
		}
	}
	if !v10 {
		t := message.Table{
			{Key: "count", Value: int64(1)},
			{Key: "reason", Value: d.reason},
			{Key: "queue", Value: d.queue},
			{Key: "exchange", Value: d.exchange},
			{Key: "time", Value: message.Timestamp(d.at / 1000)},
			{Key: "routing-keys", Value: d.keys},
		}
		if d.expiration > 0 {
			t = append(t, message.Field{Key: "original-expiration", Value: fmt.Sprint(d.expiration)})
		}
		l["headers.x-death"] = shown([]any{t})
		delete(l, "expiration")
		if d.keyed {
			delete(l, "headers.CC")
		}
		return
	}
	at := amqp10.Timestamp(d.at / 1000 * 1000)
	symbols := amqp10.Map{}
	for key, value := range map[string]any{
		"queue":        d.queue,
		"reason":       d.reason,
		"count":        uint64(1),
		"first-time":   at,
		"last-time":    at,
		"exchange":     d.exchange,
		"routing-keys": d.keys,
	} {
		symbols = append(symbols, amqp10.Pair{Key: amqp10.Symbol(key), Value: value})
	}
	if d.expiration > 0 {
		symbols = append(symbols, amqp10.Pair{Key: amqp10.Symbol("ttl"), Value: uint32(d.expiration)})
	}
	l["annotation x-opt-deaths"] = shown(amqp10.Array{symbols})
	if _, octets := l["bare"]; d.keyed && !octets {
		delete(l, "annotation x-cc")
	}
	delete(l, "ttl")
}

// keys are the routing keys of messages and bindings. Some are also queue names.
var keys = []string{"plain", "quorum", "a.b", "a.c", "b"}

// bindings lead from exchanges to queues, by a key or a pattern.
var bindings = []struct {
	exchange, key, queue string
	headers              message.Table
}{
	{exchange: "amq.direct", key: "a.b", queue: "plain"},
	{exchange: "amq.direct", key: "a.b", queue: "ranked"},
	{exchange: "amq.direct", key: "b", queue: "short"},
	{exchange: "amq.fanout", queue: "plain"},
	{exchange: "amq.fanout", queue: "full"},
	{exchange: "amq.fanout", queue: "aged"},
	{exchange: "amq.topic", key: "a.*", queue: "ranked"},
	{exchange: "amq.topic", key: "#.c", queue: "aged"},
	{exchange: "amq.topic", key: "#", queue: "quorum"},
	{
		exchange: "amq.headers",
		queue:    "plain",
		headers:  message.Table{{Key: "x-match", Value: "all"}, {Key: "colour", Value: "red"}, {Key: "size", Value: int32(1)}},
	},
	{
		exchange: "amq.headers",
		queue:    "ranked",
		headers:  message.Table{{Key: "x-match", Value: "any"}, {Key: "colour", Value: "blue"}, {Key: "size", Value: int32(0)}},
	},
	{exchange: "letters", queue: "dead"},
	{exchange: "later", key: "a.b", queue: "plain"},
	{exchange: "later", key: "b", queue: "ranked"},
	{exchange: "hashed", key: "1", queue: "aged"},
	{exchange: "spread", queue: "short"},
	{exchange: "any", queue: "quorum"},
}

// exchanges are the exchanges to declare, with their types. A type that chooses among queues gets
// only one queue.
var exchanges = []struct{ name, kind string }{
	{"letters", "fanout"},
	{"later", "x-delayed-message"},
	{"hashed", "x-consistent-hash"},
	{"spread", "x-modulus-hash"},
	{"any", "x-random"},
}

// leads reports whether an exchange routes a message with this key and these headers to a queue.
func leads(exchange, key, queue string, headers map[string]any) bool {
	if exchange == "" {
		return key == queue
	}
	for _, b := range bindings {
		if b.exchange != exchange || b.queue != queue {
			continue
		}
		switch exchange {
		case "amq.direct", "later":
			if b.key == key {
				return true
			}
		case "amq.topic":
			if b.key == "#" || (b.key == "a.*" && strings.HasPrefix(key, "a.")) || (b.key == "#.c" && strings.HasSuffix(key, ".c")) {
				return true
			}
		case "amq.headers":
			colour := headers["colour"] == b.headers[1].Value
			size := headers["size"] == b.headers[2].Value
			if (colour && size) || ((colour || size) && b.headers[0].Value == "any") {
				return true
			}
		default:
			return true
		}
	}
	return false
}

// mixedQueues returns the queues that each run of the randomized test declares.
func mixedQueues() []*mixedQueue {
	letters := func(q *mixedQueue, exchange, key string) *mixedQueue {
		q.deadLetters = true
		q.dead = exchange
		q.deadKey = key
		if q.arguments = append(q.arguments, message.Field{Key: "x-dead-letter-exchange", Value: exchange}); key != "" {
			q.arguments = append(q.arguments, message.Field{Key: "x-dead-letter-routing-key", Value: key})
		}
		return q
	}
	long := func(key string, n int) message.Table { return message.Table{{Key: key, Value: int64(n)}} }
	return []*mixedQueue{
		{name: "plain"},
		letters(&mixedQueue{name: "ranked", arguments: long("x-max-priority", 5), priorities: 5}, "letters", ""),
		letters(&mixedQueue{name: "short", arguments: long("x-max-length", 3), limit: 3}, "", "dead"),
		{
			name:      "full",
			arguments: append(long("x-max-length", 4), message.Field{Key: "x-overflow", Value: "reject-publish"}),
			limit:     4,
			refuses:   true,
		},
		letters(&mixedQueue{name: "aged", arguments: long("x-message-ttl", 2000), ttl: 2000}, "letters", "old"),
		letters(&mixedQueue{
			name:       "quorum",
			arguments:  append(long("x-delivery-limit", 2), message.Field{Key: "x-queue-type", Value: "quorum"}),
			failures:   2,
			quorum:     true,
			priorities: 31,
		}, "letters", ""),
		{name: "dead"},
	}
}
