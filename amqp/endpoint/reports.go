package endpoint

import "github.com/understudy-mq/understudy/session"

// Bounds of what a channel's deliveries may come to before the machine hears that they were
// written.
const (
	reportCount = 500
	// reportCountSettled is for those that their client settles, which tells the machine as much, and
	// mostly sooner.
	reportCountSettled = 1500
	reportBytes        = 1 << 20
)

// Reports counts the deliveries of a session that the machine wants to hear of when they have
// reached the socket, and tells it of many at once. It belongs to the writing goroutine.
type Reports struct {
	channels []unreported // by number
	some     []uint16     // channels that have some
}

type unreported struct {
	count, bytes int
	tag          uint64
	limit        int // of count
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

// Tell tells the machine of channels with many deliveries, or with all of every channel, and
// answers whether some are left. Where the session is gone there is nobody to tell, and the
// endpoint hears of it (session.Endpoint.Closed).
func (r *Reports) Tell(all bool, s Session) (left bool) {
	kept := r.some[:0]
	gone := false
	for _, number := range r.some {
		x := &r.channels[number]
		if x.count == 0 {
			continue
		}
		if gone || !all && x.count < x.limit && x.bytes < reportBytes {
			kept = append(kept, number)
			continue
		}
		gone = s.Written(number, x.tag) != nil
		*x = unreported{}
	}
	r.some = kept
	return len(kept) > 0
}
