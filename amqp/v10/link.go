package v10

import (
	"sync"
	"sync/atomic"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/internal/expression"
	"github.com/understudy-mq/understudy/core/selector"
)

// shared is the state that a connection's reading and writing goroutines both use.
type shared struct {
	*endpoint.Status
	readers *endpoint.Readers

	mu   sync.Mutex
	free []uint16 // channels of links that have ended
}

// release frees a link's channel number, after the state machine has closed the channel.
func (s *shared) release(channel uint16) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.free = append(s.free, channel)
}

// freed returns the channels that were released since the last call.
func (s *shared) freed() (list []uint16) {
	s.mu.Lock()
	defer s.mu.Unlock()
	list = s.free
	s.free = nil
	return list
}

// link is the state of a link that the connection's reading and writing goroutines both use.
type link struct {
	name      string
	handle    uint32 // both sides use the client's handle
	channel   uint16 // the link's channel in the state machine
	publisher bool   // the client is the link's sender
	initial   uint32 // delivery-count of a publisher's first message
	queue     string // a publisher's target queue; "" for an exchange
	second    bool   // a publisher settles first (rcv-settle-mode second)
	// The following fields are for a consumer.
	presettled   bool                // deliveries are sent pre-settled
	acknowledges bool                // the endpoint acknowledges pre-settled deliveries to the state machine (size.go)
	sizeMax      int                 // the client's max-message-size; 0 for none
	browses      bool                // the link is a queue browser, and gets copies of messages
	selector     *selector.Selector  // a browser's selector; may be nil
	expressions  []expression.Filter // a stream consumer's filters
	// The following fields are for a resumable link, whose state the broker keeps after a detach.
	kept   endpoint.Session // the terminus's own session; nil for other links
	mapped bool             // the client sent an unsettled map, and expects one in reply
	holds  map[uint64]bool  // tags of the deliveries that a consumer still has

	// With acknowledges, these are the tags of the last encoded delivery, and of the last written one
	// that is not acknowledged yet.
	encodedUpTo, writtenUpTo atomic.Uint64

	credit    atomic.Uint64 // a consumer's cumulative credit: delivery-count plus link-credit
	reads     atomic.Bool   // the link consumes from a stream
	received  atomic.Uint64 // messages received from a publisher
	granted   atomic.Uint64 // cumulative credit granted to a publisher
	unsettled transfers
}

// run is a range of consecutive delivery ids whose outcomes are pending. It never wraps around.
type run struct {
	first, count uint32
	settled      bool // pre-settled, so the client expects no disposition
}

// transfers lists, in order, a publisher's messages that the state machine has not yet confirmed or
// refused. It is safe from any goroutine.
type transfers struct {
	mu   sync.Mutex
	runs []run
	at   int // index of the oldest run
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

// take removes and returns up to n of the oldest transfers, with consecutive ids. The count is 0 if
// none is pending.
func (t *transfers) take(n uint32) run {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.at == len(t.runs) {
		return run{}
	}
	first := &t.runs[t.at]
	out := run{first.first, min(n, first.count), first.settled}
	first.first += out.count
	first.count -= out.count
	if first.count > 0 {
		return out
	}
	t.at++
	if t.at == len(t.runs) || t.at > creditMax { // at most creditMax runs remain to be copied
		t.runs = append(t.runs[:0], t.runs[t.at:]...)
		t.at = 0
	}
	return out
}
