package pacing

import (
	"sync/atomic"

	"github.com/understudy-mq/understudy/session"
)

// ackDelay decides whether acknowledgements may be delayed for batching. They have no reply, so a
// client can only miss the credit that they return. While that is a small share of its prefetch,
// the client still has deliveries to work on, or the queue has none for it. Message groups are the
// exception: a group's next message waits for the acknowledgement.
//
// The counts are estimates that err towards submitting early. Only a client that mixes single and
// multiple acknowledgements out of order can be delayed when it should not be.
type ackDelay struct {
	prefetch  uint64 // the smallest that the client has set; 0 for none
	settled   uint64 // deliveries settled; never more than were sent
	submitted uint64 // settled as of the last urgent burst

	grouped atomic.Bool // the client has got a message of a queue with message groups
}

func (a *ackDelay) observe(delivery *session.Event) {
	if delivery.Grouped && !a.grouped.Load() {
		a.grouped.Store(true)
	}
}

// record counts n settled deliveries, and reports whether the client needs their credit now.
func (a *ackDelay) record(n, delivered uint64) bool {
	a.settled = min(a.settled+min(n, delivered), delivered)
	return (a.prefetch > 0 && ackCreditShare*(a.settled-a.submitted) >= a.prefetch) || a.grouped.Load()
}

func (a *ackDelay) setPrefetch(n uint64) {
	if n > 0 && (a.prefetch == 0 || n < a.prefetch) {
		a.prefetch = n
	}
}
