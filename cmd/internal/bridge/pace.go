package bridge

import "time"

const (
	// Timeouts for a destination that sends no confirms. The bridge reports itself as waiting after
	// blockedAfter if the destination gave a reason, and after silentAfter if not. It reconnects when
	// the timeout named silence has passed.
	blockedAfter = time.Second
	silentAfter  = 5 * time.Second
	silence      = time.Minute
	// carefulFor is how long messages go one at a time to a destination that has refused one without
	// ending the channel. Such a broker may accept the next message out of order.
	carefulFor = 10 * time.Second
)

// pace decides how many messages may await their confirms.
type pace struct {
	window       int // starts at 1 on each channel and grows with each confirm
	suspects     int // how many messages to send singly, to find the one that closed the channel
	largest      int // size of the largest confirmed message
	carefulUntil time.Time
	refusal      error     // set if the destination has refused a message on this channel
	progress     time.Time // when the destination last confirmed or refused a message
}

// allows reports whether t may be sent while other messages are in flight. A message larger than
// any confirmed so far is sent alone: if it is too large, the broker ends the channel and drops
// pending confirms.
func (p *pace) allows(t *transit, flying []*transit) bool {
	if p.refusal != nil {
		return false
	}
	if len(flying) == 0 {
		return true
	}
	return len(flying) < p.window && p.suspects == 0 && t.size <= p.largest && (flying[0] == nil || flying[0].size <= p.largest)
}

func (p *pace) confirmed(t *transit) {
	p.largest = max(p.largest, t.size)
	p.suspects = max(p.suspects-1, 0)
	if p.progress.After(p.carefulUntil) {
		p.window = min(p.window+1, prefetchMax)
	}
}
