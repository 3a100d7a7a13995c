package standby

import (
	"fmt"
	"sync"
	"time"
)

// route is a kind of message, which determines the queues that it passes through.
type route string

const (
	work    route = "work"    // consumed normally
	aged    route = "aged"    // expires and is dead-lettered
	picky   route = "picky"   // rejected by its consumer and dead-lettered
	later   route = "later"   // delayed by its exchange
	twins   route = "tx"      // published in a transaction, to one of two queues
	calls   route = "calls"   // a request with a reply address
	replies route = "replies" // a reply to an exclusive queue
	direct  route = "direct"  // a reply by direct reply-to, which is not acknowledged
)

// ends are the queues in which each kind of test message ends, as consumers name them in the
// history.
var ends = map[route][]string{
	work: {"work"}, aged: {"dead"}, picky: {"dead"}, later: {"late"}, twins: {"tx-a", "tx-b"},
	calls: {"calls"}, replies: {"replies"}, direct: {"direct"},
}

// message is one publish and what became of it. Times are wall clock.
type message struct {
	id        string
	route     route
	vhost     int
	sent      time.Time // when the message was first sent
	again     int       // the number of resends
	by        place     // the confirming node, or until then the first node tried
	confirmed time.Time // zero if never confirmed
	delay     time.Duration
	batch     int  // the transaction's number, 0 for none
	undone    bool // rolled back
	came      bool // delivered to a consumer
}

// death is the queue and reason in a dead letter's x-death header.
type death struct{ queue, reason string }

// seen is one delivery.
type seen struct {
	id          string
	queue       string
	by          place
	redelivered bool
	at          time.Time
	death       *death
}

// history is what all clients of a round did.
type history struct {
	mu        sync.Mutex
	messages  map[string]*message
	seen      []seen
	confirmed int
	behind    [vhosts]int // by vhost: plain messages not yet delivered
}

// crowded reports whether a vhost's consumers have not kept up with its publishers.
func (h *history) crowded(vhost int) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.behind[vhost] > backlog
}

// repeat notes that a message is sent again.
func (h *history) repeat(m *message) {
	h.mu.Lock()
	defer h.mu.Unlock()
	m.again++
}

// begin notes that a message is sent, for the first time or again.
func (h *history) begin(m message) *message {
	h.mu.Lock()
	defer h.mu.Unlock()
	if was := h.messages[m.id]; was != nil {
		was.again++
		return was
	}
	m.sent = time.Now()
	h.messages[m.id] = &m
	if m.route == work {
		h.behind[m.vhost]++
	}
	return &m
}

// settle records that a node has confirmed the messages.
func (h *history) settle(by place, ms ...*message) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, m := range ms {
		m.confirmed = time.Now()
		m.by = by
		h.confirmed++
	}
}

func (h *history) deliver(s seen) {
	h.mu.Lock()
	defer h.mu.Unlock()
	s.at = time.Now()
	h.seen = append(h.seen, s)
	if m := h.messages[s.id]; m != nil && m.route == work && !m.came {
		m.came = true
		h.behind[m.vhost]--
	}
}

func (h *history) confirms() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.confirmed
}

func (h *history) deliveries() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.seen)
}

// flowing returns an error unless every kind of message was confirmed in every vhost since the
// given time.
func (h *history) flowing(since time.Time) error {
	type kind struct {
		route route
		vhost int
	}
	const enough = 3
	h.mu.Lock()
	defer h.mu.Unlock()
	count := map[kind]int{}
	for _, m := range h.messages {
		if m.confirmed.After(since) {
			count[kind{m.route, m.vhost}]++
		}
	}
	for _, r := range []route{work, aged, picky, later, twins, calls, replies} {
		for v := range vhosts {
			if n := count[kind{r, v}]; n < enough {
				return fmt.Errorf("%d of %d messages of %s were confirmed in vhost %s", n, enough, r, vhostName(v))
			}
		}
	}
	return nil
}

// lastDue returns the time by which all delayed messages are due. It counts from each confirm,
// because a resent message's delay may begin long after its first sending.
func (h *history) lastDue() (last time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, m := range h.messages {
		if due := m.confirmed.Add(m.delay); m.route == later && due.After(last) {
			last = due
		}
	}
	return last
}

// confirmedSince reports whether the promoted cluster has confirmed something after a moment.
func (h *history) confirmedSince(at time.Time) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, m := range h.messages {
		if !m.by.source && m.confirmed.After(at) {
			return true
		}
	}
	return false
}

// firstPromoted returns the time of the promoted cluster's first confirm or delivery, or zero. It
// does not lock h.mu.
func (h *history) firstPromoted() (first time.Time) {
	earlier := func(by place, at time.Time) {
		if !by.source && !at.IsZero() && (first.IsZero() || at.Before(first)) {
			first = at
		}
	}
	for _, m := range h.messages {
		earlier(m.by, m.confirmed)
	}
	for _, s := range h.seen {
		earlier(s.by, s.at)
	}
	return first
}
