package mqtt

import (
	"sync"
	"time"
)

// unreadPings makes the sender answer the client's pings unseen while the socket is not read, as in an alarm or
// a stall of the disk. The client would otherwise disconnect, and lose its publishes.
type unreadPings struct {
	interval   time.Duration // of the heartbeats; 0 for none
	heartbeats func(silence, beat time.Duration)
	timer      *time.Timer

	mu        sync.Mutex
	away      bool // the reader is not at the socket
	answering bool
}

// leaveSocket precedes work that can block the reader.
func (p *unreadPings) leaveSocket() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.away || p.interval == 0 {
		return
	}
	p.away = true
	if p.timer == nil {
		p.timer = time.AfterFunc(p.interval/2, p.answer)
	} else {
		p.timer.Reset(p.interval / 2)
	}
}

func (p *unreadPings) answer() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.away {
		p.answering = true
		p.heartbeats(p.interval, p.interval)
	}
}

// stop ends the answers, because the reader returns to the socket or has finished.
func (p *unreadPings) stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.away {
		p.away = false
		p.timer.Stop()
	}
	if p.answering {
		p.answering = false
		p.heartbeats(p.interval, 0)
	}
}
