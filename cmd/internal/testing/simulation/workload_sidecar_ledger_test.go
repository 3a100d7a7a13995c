package simulation

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const smallFrameBytes = 8192

// publishOutcome is what a publisher knows of a message.
type publishOutcome string

const (
	mayArrive     publishOutcome = "in doubt"
	mustArrive    publishOutcome = "sent"
	wasNacked     publishOutcome = "nacked"
	wasRolledBack publishOutcome = "rolled back"
)

// onceLedger checks that each receiver gets a publisher's messages exactly once and in order.
type onceLedger struct {
	world     *World
	name      string
	class     string // of the vhost
	publisher *program
	rejects   bool // the queue has a limit
	keeps     int  // if not 0, the queue drops all but so many of the newest messages
	large     bool // some messages are large

	mu        sync.Mutex
	outcomes  []publishOutcome // by the message's number
	sent      []time.Time      // likewise
	receivers []*onceReceiver  // in the order in which a message passes them
	closes    []connectionEnd
}

type onceReceiver struct {
	name     string
	arrivals []numberedArrival
	has      map[int]bool
}

type numberedArrival struct {
	number      int
	at          time.Time
	redelivered bool
}

// connectionEnd describes a connection. Its err is nil if the program has closed it in order.
type connectionEnd struct {
	program               *program
	dialed, opened, ended time.Time
	err                   error
	sent                  int // the number of messages before the program's restart; 0 until then
}

// largeSizes are those of consecutive messages: above the size from which one travels in pieces, and just below it.
var largeSizes = []int{600_000, 520_000, 525_000}

// largeSize returns 0 for a small message.
func (l *onceLedger) largeSize(number int) int {
	const first, period = 4, 48
	if at := number%period - first; l.large && at >= 0 && at < len(largeSizes) {
		return largeSizes[at]
	}
	return 0
}

// body returns the body of a message. Some take two frames. No part of a large one equals another.
func (l *onceLedger) body(number int) []byte {
	word := fmt.Appendf(nil, "%d ", number)
	if size := l.largeSize(number); size > 0 {
		rest := make([]byte, size)
		_, _ = rand.NewChaCha8(sha256.Sum256(word)).Read(rest) // it never fails
		return append(word, rest...)
	}
	if number%16 == 15 {
		return bytes.Repeat(word, smallFrameBytes/len(word)+1)
	}
	return word
}

func (l *onceLedger) addReceiver(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.receivers = append(l.receivers, &onceReceiver{name: name, has: map[int]bool{}})
}

// add returns the number of a new message.
func (l *onceLedger) add() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.outcomes = append(l.outcomes, mayArrive)
	l.sent = append(l.sent, time.Now())
	return len(l.outcomes) - 1
}

// noteEnd records that a message's last frame is sent only now.
func (l *onceLedger) noteEnd(number int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sent[number] = time.Now()
}

func (l *onceLedger) decide(outcome publishOutcome, numbers ...int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, number := range numbers {
		l.outcomes[number] = outcome
	}
	l.debugf("%s: %v", outcome, numbers)
	if outcome == wasNacked && !l.rejects {
		l.world.Errorf("/%s: a queue without a limit has rejected the messages %v", l.name, numbers)
	}
}

func (l *onceLedger) debugf(format string, args ...any) {
	l.world.journal.log(l.world.elapsed(), "/"+l.name, "level=DEBUG "+fmt.Sprintf(format, args...))
}

// receive records a delivery, and returns its message's number.
func (l *onceLedger) receive(receiver string, d amqp.Delivery) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	word, _, _ := strings.Cut(string(d.Body), " ")
	number, err := strconv.Atoi(word)
	if err != nil || !bytes.Equal(d.Body, l.body(number)) {
		l.world.Errorf("/%s: the %s gets the damaged body %.40q", l.name, receiver, d.Body)
	}
	l.debugf("the %s gets %d", receiver, number)
	r := l.receivers[slices.IndexFunc(l.receivers, func(r *onceReceiver) bool { return r.name == receiver })]
	r.arrivals = append(r.arrivals, numberedArrival{number, time.Now(), d.Redelivered})
	r.has[number] = true
	return number
}

func (l *onceLedger) noteClose(c connectionEnd) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.world.Eventf("/%s: the %s has lost its connection: %v", l.name, c.program.name, c.err)
	c.ended = time.Now()
	l.closes = append(l.closes, c)
	if l.rejects && c.program == l.publisher { // a full queue may decide otherwise about resent messages
		for number := range l.outcomes {
			l.outcomes[number] = mayArrive
		}
	}
}

func (l *onceLedger) noteStart(p *program) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, c := range l.closes {
		if c.program == p && c.sent == 0 {
			l.closes[i].sent = len(l.outcomes)
		}
	}
}

// missing returns the messages that the last receiver must still get.
func (l *onceLedger) missing() (numbers []int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for number, outcome := range l.outcomes {
		displaced := l.keeps > 0 && number < len(l.outcomes)-l.keeps
		if outcome == mustArrive && !displaced && !l.receivers[len(l.receivers)-1].has[number] {
			numbers = append(numbers, number)
		}
	}
	return numbers
}

// AwaitProgress implements Clients.
func (l *onceLedger) AwaitProgress() {
	arrived := func() int {
		l.mu.Lock()
		defer l.mu.Unlock()
		return len(l.receivers[len(l.receivers)-1].has)
	}
	before := arrived()
	l.world.Await("the clients of /"+l.name+" make progress", func() error {
		if arrived() == before {
			return fmt.Errorf("%d messages have arrived, and %v are missing", before, l.missing())
		}
		return nil
	})
}

// check examines the closes and the arrivals, once the programs have ended.
func (l *onceLedger) check() {
	for _, c := range l.closes {
		if !slices.ContainsFunc(l.world.losses, c.isExplainedBy) {
			l.world.Errorf("/%s: the %s has noticed a fault: %v", l.name, c.program.name, c.err)
		}
	}
	for _, r := range l.receivers {
		seen := map[int]bool{}
		newest := -1
		for _, a := range r.arrivals {
			if problem := l.problemWith(r, a, seen[a.number], newest); problem != "" {
				l.world.Errorf("/%s: at %.3f, the %s gets message %d %s",
					l.name, a.at.Sub(l.world.began).Seconds(), r.name, a.number, problem)
				break
			}
			seen[a.number] = true
			newest = max(newest, a.number)
		}
	}
}

// problemWith returns the error in an arrival, or "".
func (l *onceLedger) problemWith(r *onceReceiver, a numberedArrival, repeated bool, newest int) string {
	promoted := slices.ContainsFunc(l.world.losses, func(x loss) bool { return a.at.After(x.from) })
	closed := func(name string) bool {
		return promoted && slices.ContainsFunc(l.closes, func(c connectionEnd) bool {
			return c.program.name == name && (c.sent == 0 || a.number < c.sent)
		})
	}
	switch outcome := l.outcomes[a.number]; {
	case outcome == wasNacked || outcome == wasRolledBack:
		return "although it was " + string(outcome)
	case repeated && !closed(r.name) && !closed(l.receivers[0].name) && !l.wasResent(a):
		return "again"
	case a.redelivered && !repeated && !closed(r.name) && !l.mayHaveLostDeliveries(a.at):
		return "as redelivered"
	case !repeated && l.wasDroppedInLostPart(a): // it returns among the messages that are delivered again
	case !repeated && a.number < newest && !closed(l.publisher.name) && !(promoted && l.publisher.connectsOften):
		return fmt.Sprint("after message ", newest)
	}
	return ""
}

// wasResent reports whether a message was published in a part of the log that an earlier promotion has lost.
// The sidecar repeats such a publish, and the manual says that the job is then delivered again.
func (l *onceLedger) wasResent(a numberedArrival) bool {
	const transit = time.Second
	sent := l.sent[a.number]
	return slices.ContainsFunc(l.world.losses, func(x loss) bool {
		return sent.Add(transit).After(x.from) && sent.Before(x.until) && a.at.After(x.from)
	})
}

// wasDroppedInLostPart reports whether a queue's limit may have dropped a message in a part of the log that a promotion has lost.
func (l *onceLedger) wasDroppedInLostPart(a numberedArrival) bool {
	displacer := a.number + l.keeps
	return l.keeps > 0 && displacer < len(l.sent) && l.wasResent(numberedArrival{number: displacer, at: a.at})
}

// mayHaveLostDeliveries reports whether a host has lost unsynced entries before a time. The vhost then flags
// the messages that those may have delivered.
func (l *onceLedger) mayHaveLostDeliveries(before time.Time) bool {
	rebooted := func(s *Site) bool { return slices.ContainsFunc(s.reboots, before.After) }
	return defersSyncs(l.class) && slices.ContainsFunc(l.world.Sites, rebooted)
}

// isExplainedBy reports whether the promotion of an asynchronous standby allows the close.
func (c connectionEnd) isExplainedBy(x loss) bool {
	const setupTime = time.Second
	why, ok := errors.AsType[*amqp.Error](c.err)
	if !ok || why.Code != amqp.ConnectionForced || !strings.Contains(why.Reason, "promoted") {
		return false
	}
	sawLostReplies := !c.program.seesOnlyConfirms || c.opened.Add(setupTime).After(x.from)
	return sawLostReplies && c.dialed.Before(x.until) && c.ended.After(x.from)
}
