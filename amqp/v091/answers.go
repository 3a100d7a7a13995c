package v091

import (
	"slices"
	"sync"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

// wanted tells the sender how to handle a pending reply of the state machine on a channel.
type wanted struct {
	purpose purpose
	quietly bool        // the client set no-wait
	method  wire.Method // the endpoint's own answer, for wantMethod
	source  string      // the exchange that the queue is bound to, for wantHosts
	queue   string      // the queue that gets the status message, for wantHosts and the later purposes
}

// purpose says which reply of the state machine is expected, and how it is used. Exact sessions store it:
// never renumber it.
type purpose uint8

const (
	wantStatus      purpose = iota // the session's status, for the message of a basic.get
	wantCounts                     // the session's status, for a queue.declare-ok
	wantMethod                     // the session's status, as a placeholder for a reply of the endpoint
	wantName                       // the name of a server-named queue
	wantNameQuietly                // the name of a server-named queue that was declared with no-wait
	wantNothing                    // the name of a queue that the client named itself
	wantBound                      // an ordinary binding
	wantHosts                      // a binding whose queue is sent the addresses of the cluster's nodes
	wantGeneration                 // a binding whose queue is sent the cluster's generation
	wantSession                    // a binding whose queue is sent the session's status, which is asked for next
	wantAnnounced                  // the session's status, for a message to a queue
)

func (w purpose) ofName() bool { return w == wantName || w == wantNameQuietly }

// answers is shared by receiver and sender. The receiver records how pending replies must be
// handled, and learns the names of server-named queues. Only the state machine knows those, because
// a named session that declares such a queue again gets its earlier name.
type answers struct {
	mu       sync.Mutex
	expected map[uint16][]wanted
	names    map[uint16]string // name of the last server-named queue, by channel
	learners map[uint16]func() // by channel; called when a pending name arrives or its declare fails
}

// expect records what the sender must do with the state machine's reply to a channel's latest
// request.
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

// take removes and returns the instructions for a channel's oldest pending reply from the state
// machine. name is the queue name in the reply.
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

// name returns the name of the channel's last server-named queue, or "" if the declare failed.
// While the reply is pending, ok is false, and learner is called when that may have changed.
// learner must not block.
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

// drop forgets the pending replies of a channel that has failed, because they will
// never arrive.
func (a *answers) drop(channel uint16) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.expected, channel)
	delete(a.names, channel)
	a.learnt(channel)
}
