package stomp

import (
	"strings"
	"sync"
)

// pendingMax limits the replies that wait for the state machine. Beyond it the client is not read.
const pendingMax = 8192

// result is a kind of result of the state machine. The results of one kind arrive in the order of
// their commands, so the receiver and the sender identify a result by counting.
type result int

const (
	confirmed result = iota // a publish outside a transaction is confirmed or rejected
	applied                 // a Consume, Cancel or ConfirmSelect has succeeded
	committed               // a Discharge has succeeded
	resultKinds
)

// output is work for the writing goroutine.
type output interface{ send(*sender) }

type outputFunc func(*sender)

func (f outputFunc) send(s *sender) { f(s) }

// receipt is the id of a RECEIPT frame.
type receipt string

func (id receipt) send(s *sender) {
	s.frame(&frame{command: "RECEIPT", headers: []header{{"receipt-id", string(id)}}}, nil)
}

// receiptOf returns the receipt that a frame asks for, or nil.
func receiptOf(f *frame) output {
	if id, ok := f.lookup("receipt"); ok {
		return receipt(strings.Clone(id))
	}
	return nil
}

// reply is output that waits for a result of the state machine.
type reply struct {
	output
	kind   result
	number uint64
}

// replies is the queue of pending replies, in the order of the client's frames.
type replies struct {
	mu       sync.Mutex
	expected [resultKinds]uint64
	pending  []reply
}

// expect counts a command that is about to be encoded, and queues the output that is due once its
// result arrives. It skips nil elements.
func (q *replies) expect(kind result, due ...output) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.expected[kind]++
	for _, o := range due {
		if o != nil {
			q.pending = append(q.pending, reply{o, kind, q.expected[kind]})
		}
	}
}

// take removes the oldest reply if its result has arrived. resumes reports that the queue has just
// ceased to be full.
func (q *replies) take(arrived *[resultKinds]uint64) (x reply, resumes bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.pending) == 0 || q.pending[0].number > arrived[q.pending[0].kind] {
		return reply{}, false
	}
	x = q.pending[0]
	q.pending[0] = reply{}
	q.pending = q.pending[1:]
	return x, len(q.pending) == pendingMax
}

func (q *replies) full() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.pending) > pendingMax
}
