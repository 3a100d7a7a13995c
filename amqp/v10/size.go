package v10

import (
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// A receiver's max-message-size is checked when a message has been encoded, since only then its
// size is known. Before feature.UnsentDeliveriesReturn, the state machine would drop a pre-settled
// delivery that is too large. Such a link then consumes with acknowledgements, and this side
// acknowledges what it has sent. So does every pre-settled link in a sidecar, where a delivery can
// wait for the client's window.

// sizeUnlimited is larger than any message; some clients write "no limit" as a huge number.
const sizeUnlimited = 1 << 30

// fits reports whether a message is within the link's max-message-size. If not, the link ends,
// which returns the delivery to its queue without counting it as failed.
func (s *sender) fits(l *outLink, pieces [][]byte) bool {
	if l.sizeMax == 0 {
		return true
	}
	size := 0
	for _, p := range pieces {
		size += len(p)
	}
	if size > l.sizeMax {
		s.refuse(l, refuse(messageSize, "a message of %d bytes exceeds the link's max-message-size of %d and stays in its queue: attach with a higher limit", size, l.sizeMax))
	}
	return size <= l.sizeMax
}

const (
	timeoutArgument = "x-consumer-timeout"
	// timeoutMillisMax is the longest timeout that the state machine accepts.
	timeoutMillisMax int64 = 10 * 365 * 24 * 3600 * 1000
)

// liftTimeout frees a pre-settled link from the consumer timeout, which would end it while a delivery
// waits for the client's window. An invalid timeout stays, so that the link is refused like any other.
func (l *inLink) liftTimeout() {
	at := slices.IndexFunc(l.asks, func(f message.Field) bool { return f.Key == timeoutArgument })
	if at < 0 {
		l.asks = append(l.asks, message.Field{Key: timeoutArgument, Value: timeoutMillisMax})
	} else if asked, _ := message.Integer(l.asks[at].Value); asked > 0 {
		l.asks[at].Value = max(asked, timeoutMillisMax)
	}
}

// acknowledge records a delivery that the client gets pre-settled, and that this side acknowledges on its behalf.
func (s *sender) acknowledge(l *link, tag uint64) {
	l.encodedUpTo.Store(tag)
	if n := len(s.encoded); n == 0 || s.encoded[n-1] != l {
		s.encoded = append(s.encoded, l)
	}
}

// acknowledgeWritten makes the reading goroutine acknowledge the deliveries of a successful write.
func (s *sender) acknowledgeWritten() {
	for _, l := range s.encoded {
		if l.writtenUpTo.Swap(l.encodedUpTo.Load()) != 0 {
			continue // a call is pending
		}
		s.call(func(r *receiver) {
			if in := r.attached.find(l); in != nil {
				r.acknowledgeUpTo(in, l.writtenUpTo.Swap(0))
			}
		})
	}
	clear(s.encoded)
	s.encoded = s.encoded[:0]
}

// acknowledgeUpTo acknowledges a link's deliveries up to tag, unless that is 0.
func (r *receiver) acknowledgeUpTo(l *inLink, tag uint64) {
	if tag != 0 {
		r.session.Settle(l.channel, entry.Accepted|entry.Settled, true, 0, tag)
	}
}
