package v091

import (
	"slices"
	"sync"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

// wanted is what the receiver expects of an answer that the machine will give on a channel.
type wanted struct {
	purpose purpose
	quietly bool        // the client wants no answer
	method  wire.Method // the endpoint's own answer, for wantMethod
	source  string      // the exchange that the queue is bound to, for wantHosts
	queue   string      // the queue that is sent a message, for wantHosts and what follows there
}

// purpose says which answer is expected, and what is made of it.
type purpose uint8

const (
	wantStatus      purpose = iota // the session's status, for the message of a basic.get
	wantCounts                     // the session's status, for a queue.declare-ok
	wantMethod                     // the session's status, in whose place the endpoint answers by itself
	wantName                       // the name of a queue that the client left to name
	wantNameQuietly                // the same, but the client wants no answer
	wantNothing                    // the name of a queue that the client named itself
	wantBound                      // an ordinary binding
	wantHosts                      // a binding whose queue is sent the addresses of the cluster's nodes
	wantGeneration                 // a binding whose queue is sent the cluster's generation
	wantSession                    // a binding whose queue is sent the session's status, which is asked for next
	wantAnnounced                  // the session's status, for a message to a queue
)

func (w purpose) ofName() bool { return w == wantName || w == wantNameQuietly }

// answers is where the receiver notes what answers are to be made of, and learns the names of
// queues that the machine chose: re-declared without a name, a named session's queue has the name
// that it had.
type answers struct {
	mu       sync.Mutex
	expected map[uint16][]wanted
	names    map[uint16]string // the last one, by channel
	learners map[uint16]func() // by channel, who is called once its names are known, or will never be
}

// expect notes what the next such answer on a channel is wanted for.
func (a *answers) expect(channel uint16, w wanted) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.expected == nil {
		a.expected = map[uint16][]wanted{}
		a.names = map[uint16]string{}
		a.learners = map[uint16]func(){}
	}
	a.expected[channel] = append(a.expected[channel], w)
}

// take takes what an answer was wanted for; name is what it says.
func (a *answers) take(channel uint16, name string) (w wanted, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	list := a.expected[channel]
	if len(list) == 0 {
		return wanted{}, false
	}
	w = list[0]
	a.expected[channel] = list[1:]
	if w.purpose.ofName() {
		a.names[channel] = name
		a.learnt(channel)
	}
	return w, true
}

// name answers the name of the queue that the channel declared last without one, "" if it never
// will be known. While the machine has not said it, ok is false, and learner is called when that
// may have changed. It must not block.
func (a *answers) name(channel uint16, learner func()) (name string, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if slices.ContainsFunc(a.expected[channel], func(w wanted) bool { return w.purpose.ofName() }) {
		a.learners[channel] = learner
		return "", false
	}
	return a.names[channel], true
}

func (a *answers) learnt(channel uint16) {
	if learner := a.learners[channel]; learner != nil {
		delete(a.learners, channel)
		learner()
	}
}

// drop forgets what was expected on a channel that is shut, or on which the machine has refused
// something: no answer comes any more.
func (a *answers) drop(channel uint16) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.expected, channel)
	delete(a.names, channel)
	a.learnt(channel)
}
