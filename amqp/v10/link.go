package v10

import (
	"sync"
	"sync/atomic"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/internal/expression"
	"github.com/understudy-mq/understudy/core/selector"
)

// shared is what receiver and sender tell each other.
type shared struct {
	*endpoint.Status
	readers *endpoint.Readers

	mu   sync.Mutex
	free []uint16 // channels of links that have ended
}

// release gives the channel of a link back that the machine has closed.
func (s *shared) release(channel uint16) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.free = append(s.free, channel)
}

// freed answers the channels that were given back since.
func (s *shared) freed() (list []uint16) {
	s.mu.Lock()
	defer s.mu.Unlock()
	list = s.free
	s.free = nil
	return list
}

// link is what both machines know of a link.
type link struct {
	name      string
	handle    uint32 // the client's, and ours
	channel   uint16 // of the session
	publisher bool   // the client sends on it
	initial   uint32 // delivery-count of a publisher's first message
	queue     string // that a publisher sends to, "" for an exchange
	second    bool   // a publisher settles first (rcv-settle-mode second)
	// Of a consumer:
	presettled   bool                // its deliveries are sent settled
	acknowledges bool                // and this side acknowledges them to the machine (size.go)
	sizeMax      int                 // its max-message-size, 0 for none
	browses      bool                // it gets copies of a queue's messages
	selector     *selector.Selector  // of a browser; may be nil
	expressions  []expression.Filter // of a stream's reader
	// Of one whose terminus is kept:
	kept   endpoint.Session // that of the terminus; nil for other links
	mapped bool             // the client has said what is unsettled, and wants to hear it too
	holds  map[uint64]bool  // deliveries that a consumer still has

	credit    atomic.Uint64 // of a consumer: deliveries that its client takes in all
	sentUpTo  atomic.Uint64 // tag of the last delivery that is to be acknowledged, or 0
	reads     atomic.Bool   // a stream
	received  atomic.Uint64 // messages of a publisher
	granted   atomic.Uint64 // messages that it may have sent in all
	unsettled transfers
}

// run is transfers in a row whose outcomes are not known yet, all with higher ids than the first.
type run struct {
	first, count uint32
	settled      bool // by the client: it wants no answer
}

// transfers are a publisher's messages that the machine has not answered, in order. Safe from any
// goroutine.
type transfers struct {
	mu   sync.Mutex
	runs []run
	at   int // of the oldest
}

func (t *transfers) add(id uint32, settled bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n := len(t.runs); n > t.at {
		if last := &t.runs[n-1]; last.settled == settled && last.first+last.count == id && id != 0 {
			last.count++
			return
		}
	}
	t.runs = append(t.runs, run{id, 1, settled})
}

// take answers the oldest of n transfers at most that follow each other; 0 of them where there are
// none.
func (t *transfers) take(n uint32) run {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.at == len(t.runs) {
		return run{}
	}
	first := &t.runs[t.at]
	out := run{first.first, min(n, first.count), first.settled}
	first.first, first.count = first.first+out.count, first.count-out.count
	if first.count > 0 {
		return out
	}
	if t.at++; t.at == len(t.runs) || t.at > creditMax { // there are no more than that to move
		t.runs = append(t.runs[:0], t.runs[t.at:]...)
		t.at = 0
	}
	return out
}
