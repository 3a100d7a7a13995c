package endpoint

import "github.com/understudy-mq/understudy/session"

// A channel's written deliveries are reported to the state machine when they reach one of these
// limits.
const (
	reportCount = 500
	// reportCountSettled applies to deliveries that the client settles. A settlement also proves that
	// they were written, and usually comes sooner.
	reportCountSettled = 1500
	reportBytes        = 1 << 20
)

// Reports batches the notifications to the state machine that a session's deliveries have reached
// the socket. It belongs to the writing goroutine.
type Reports struct {
	channels []unreported // indexed by channel number
	some     []uint16     // channels with unreported deliveries
}

type unreported struct {
	count, bytes int
	tag          uint64
	limit        int // the count that triggers a report
}

// Add counts a delivery that was written.
func (r *Reports) Add(e *session.Event) {
	if int(e.Channel) >= len(r.channels) {
		r.channels = append(r.channels, make([]unreported, int(e.Channel)+1-len(r.channels))...)
	}
	x := &r.channels[e.Channel]
	if x.count == 0 {
		r.some = append(r.some, e.Channel)
		x.limit = reportCountSettled
	}
	if e.NoAck || !e.Windowed {
		x.limit = reportCount
	}
	x.count++
	x.bytes += int(e.Size)
	x.tag = e.Tag
}

// Drop forgets the deliveries of a channel that is closed.
func (r *Reports) Drop(channel uint16) {
	if int(channel) < len(r.channels) {
		r.channels[channel] = unreported{}
	}
}

// Tell reports the written deliveries of each channel that has reached a limit, or with all of
// every channel. It returns whether unreported deliveries remain. It drops errors, because they
// mean that the session has ended, which session.Endpoint.Closed reports.
func (r *Reports) Tell(all bool, s Session) (left bool) {
	kept := r.some[:0]
	gone := false
	for _, number := range r.some {
		x := &r.channels[number]
		if x.count == 0 {
			continue
		}
		if gone || (!all && x.count < x.limit && x.bytes < reportBytes) {
			kept = append(kept, number)
			continue
		}
		gone = s.Written(number, x.tag) != nil
		*x = unreported{}
	}
	r.some = kept
	return len(kept) > 0
}

// ReadFailed must precede the close of a connection that cannot read a message. It reports all deliveries
// so far, so that only the unsent ones return to their queues.
func (r *Reports) ReadFailed(s Session, err error) {
	if own, ok := s.(*session.Session); ok {
		r.Tell(true, s)
		own.ReadFailed(err)
	}
}
