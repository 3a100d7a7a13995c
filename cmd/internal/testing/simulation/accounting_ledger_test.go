package simulation

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// publishResult is what a publisher knows about its message.
type publishResult string

const (
	publishUnknown  publishResult = "its publisher heard nothing of it"
	publishAccepted publishResult = "it was confirmed"
	publishFlushed  publishResult = "its publisher then closed cleanly"
	publishRefused  publishResult = "it was refused"
)

// trackedMessage is one publish. No publisher sends a message twice.
type trackedMessage struct {
	name    string // the end of its body
	key     string
	from    *trackedVisit
	sent    time.Duration
	outcome publishResult
}

// trackedQueue is a queue with one binding.
type trackedQueue struct {
	name, key string
	arguments string        // members of a JSON object
	letters   *trackedQueue // gets its dead letters and nothing else; nil if no rule of the queue removes messages
	refuses   bool          // it may be full, and then refuses publishes
	owner     *clientStyle  // the only client that can read it, or nil for a shared queue
	consumers int           // the clients that read it during the run
	emptied   time.Duration // when its last purge or deletion was complete
}

// trackedCopy is a message in one of its queues.
type trackedCopy struct {
	message *trackedMessage
	queue   *trackedQueue
}

// sighting is a delivery that a node has written to a socket.
type sighting struct {
	to *trackedVisit
	at time.Duration
}

// copyOutcome is the result of the accounting for one copy.
type copyOutcome string

const (
	copyKept         copyOutcome = "still in the queue"
	copyWritten      copyOutcome = "written without the need for an acknowledgement"
	copyAcknowledged copyOutcome = "written and acknowledged"
	copyDeadLettered copyOutcome = "dead-lettered by a limit or a TTL"
	copyEmptied      copyOutcome = "purged or deleted"
	copyFull         copyOutcome = "missed by a full queue"
	copyRefused      copyOutcome = "refused"
	copyNotAccepted  copyOutcome = "not accepted"

	copyLost     copyOutcome = "LOST"
	copyRepeated copyOutcome = "DELIVERED AGAIN after a delivery that needed no acknowledgement"
	copyAstray   copyOutcome = "DELIVERED although refused, or not routed to this queue"
)

// copyLedger has the clients' side of a run. Together with the wiretap it decides the outcome of each copy.
type copyLedger struct {
	world  *World
	queues []*trackedQueue

	mu           sync.Mutex
	messages     []*trackedMessage
	byName       map[string]*trackedMessage
	visits       []*trackedVisit
	acknowledged map[trackedCopy]bool

	sightings map[trackedCopy][]sighting // filled by audit
}

// newMessage records a publish that is about to be sent, and returns it with its body.
func (l *copyLedger) newMessage(from *trackedVisit, key string, paddingBytes int) (*trackedMessage, []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	name := fmt.Sprintf("<message %d>", len(l.messages))
	m := &trackedMessage{name: name, key: key, from: from, sent: l.world.elapsed(), outcome: publishUnknown}
	l.messages = append(l.messages, m)
	l.byName[name] = m
	return m, []byte(strings.Repeat(".", paddingBytes) + name)
}

func (l *copyLedger) addVisit(v *trackedVisit) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.visits = append(l.visits, v)
}

// acknowledge records that a client is about to acknowledge a delivery.
func (l *copyLedger) acknowledge(q *trackedQueue, body string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.acknowledged[trackedCopy{l.byName[strings.TrimLeft(body, ".")], q}] = true
}

// audit fails the run for each queue with a copy that breaks the rule, and counts the outcomes. All clients must have ended.
func (l *copyLedger) audit() map[copyOutcome]int {
	l.readWiretap()
	counts := map[copyOutcome]int{}
	for _, q := range l.queues {
		byOutcome := map[copyOutcome][]*trackedMessage{}
		for _, m := range l.messages {
			if c := (trackedCopy{m, q}); m.key == q.key || len(l.sightings[c]) > 0 {
				outcome := l.outcomeOf(c)
				byOutcome[outcome] = append(byOutcome[outcome], m)
				counts[outcome]++
			}
		}
		for _, outcome := range []copyOutcome{copyLost, copyRepeated, copyAstray} {
			if wrong := byOutcome[outcome]; len(wrong) > 0 {
				story := l.story(trackedCopy{wrong[0], q})
				l.world.Errorf("queue %s: %d messages are %s. The first is %s", q.name, len(wrong), outcome, story)
			}
		}
	}
	return counts
}

func (l *copyLedger) readWiretap() {
	l.sightings = map[trackedCopy][]sighting{}
	for _, v := range l.visits {
		l.world.wiretap.eachBody(v.address, v.trailerBytes(), func(body string, at time.Duration) {
			c := trackedCopy{l.byName[body], v.queue}
			l.sightings[c] = append(l.sightings[c], sighting{v, at})
		})
	}
	for list := range maps.Values(l.sightings) {
		slices.SortStableFunc(list, func(a, b sighting) int { return cmp.Compare(a.at, b.at) })
	}
}

func (l *copyLedger) outcomeOf(c trackedCopy) copyOutcome {
	m, q := c.message, c.queue
	seen, letters := l.sightings[c], l.sightings[trackedCopy{m, q.letters}]
	final := slices.IndexFunc(seen, func(s sighting) bool { return !s.to.mustAcknowledge(m) })
	switch {
	case m.key != q.key, m.outcome == publishRefused && len(seen) > 0:
		return copyAstray
	case m.outcome == publishRefused:
		return copyRefused
	case final >= 0 && (len(letters) > 0 || repeats(m, seen[final], seen[final+1:])):
		return copyRepeated
	case slices.ContainsFunc(seen, func(s sighting) bool { return s.to.isLast }):
		return copyKept
	case final >= 0:
		return copyWritten
	case len(seen) > 0 && l.acknowledged[c]:
		return copyAcknowledged
	case len(letters) > 0:
		return copyDeadLettered
	case !l.wasAccepted(m):
		return copyNotAccepted
	case m.sent <= q.emptied:
		return copyEmptied
	case q.refuses && q.letters == nil && !m.from.acknowledges && len(seen) == 0:
		return copyFull
	}
	return copyLost
}

// repeats reports whether a later sighting proves that a copy has outlasted its final delivery. An older connection that
// acknowledges proves nothing: it may still have been writing a delivery that was requeued before the final one.
func repeats(m *trackedMessage, final sighting, later []sighting) bool {
	return slices.ContainsFunc(later, func(s sighting) bool { return !s.to.mustAcknowledge(m) || s.to.began > final.at })
}

// wasAccepted reports whether the broker has told the publisher so, or has delivered the message from any queue.
func (l *copyLedger) wasAccepted(m *trackedMessage) bool {
	delivers := func(q *trackedQueue) bool { return len(l.sightings[trackedCopy{m, q}]) > 0 }
	return m.outcome != publishUnknown || slices.ContainsFunc(l.queues, delivers)
}

// story describes a message's way through all its queues, and the consumers that may have taken the copy.
func (l *copyLedger) story(c trackedCopy) string {
	const suspectsMax = 8
	m := c.message
	lines := []string{
		fmt.Sprintf("%s with the key %s.", m.name, m.key),
		fmt.Sprintf("%8.3f  sent by %v; %s", m.sent.Seconds(), m.from, m.outcome),
	}
	for _, q := range l.queues {
		for _, s := range slices.Concat(l.sightings[trackedCopy{m, q}], l.sightings[trackedCopy{m, q.letters}]) {
			lines = append(lines, fmt.Sprintf("%8.3f  written to %v", s.at.Seconds(), s.to))
		}
	}
	lines = append(lines, "The next consumers of "+c.queue.name+" were:")
	suspects := slices.DeleteFunc(slices.Clone(l.visits), func(v *trackedVisit) bool { return v.queue != c.queue || v.ended < m.sent })
	for _, v := range suspects[:min(len(suspects), suspectsMax)] {
		lines = append(lines, fmt.Sprintf("%8.3f  %v, until %.3f: %s", v.began.Seconds(), v, v.ended.Seconds(), v.result))
	}
	return strings.Join(lines, "\n")
}
