package bridge

import "time"

const (
	// blockedAfter and silentAfter are the times without a confirm after which a bridge reports that
	// it waits, with and without a reason from the destination. After silence it reconnects.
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
	suspects     int // messages that go alone, because one of them ended the channel
	largest      int // size of the largest confirmed message
	carefulUntil time.Time
	refusal      error     // of a message on this channel
	progress     time.Time // of the last answer
}

// allows reports whether t may be sent behind the messages in flight. A message of a new record
// size goes alone: if it is too large, the broker ends the channel and drops pending confirms.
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
