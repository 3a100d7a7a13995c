package sidecar

import (
	"log/slog"
	"sync"
	"time"
)

// warningPause is the time for which an identical warning is not repeated.
const warningPause = time.Minute

// Stats describes a Sidecar.
type Stats struct {
	// These are the present numbers of connections.
	Protected   int // including those that are waiting to resume
	Unprotected int // forwarded unchanged
	Waiting     int // for a node, to open or to resume

	BufferedBytes int64 // input that is kept for resending

	// These count since the start.
	Failovers uint64        // interruptions after which connections were resumed
	Resumes   uint64        // connections that were resumed
	Paused    time.Duration // the sum of the failovers' pauses
	Lost      uint64        // connections that were closed because they could not be resumed exactly
	Refused   uint64        // connections that were closed for bad input
	Overflows uint64        // times that input for an asynchronous standby was dropped at the memory limit
}

// Stats returns the sidecar's numbers.
func (s *Sidecar) Stats() Stats {
	s.report.mu.Lock()
	defer s.report.mu.Unlock()
	stats := s.report.stats
	stats.BufferedBytes = s.buffered.Load()
	return stats
}

// report counts and logs.
type report struct {
	log *slog.Logger

	mu     sync.Mutex
	stats  Stats
	warned map[[2]string]time.Time

	// A failover lasts while any connection is interrupted.
	interrupted int
	failover    failover
}

type failover struct {
	began, ended    time.Time
	cause, from, to string
	resumed         int
}

func (r *report) count(change func(*Stats)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.stats)
}

// warn logs a warning, unless it has just logged the same one.
func (r *report) warn(message, reason string, attributes ...any) {
	const remembered = 256
	r.mu.Lock()
	key := [2]string{message, reason}
	due := time.Since(r.warned[key]) >= warningPause
	if r.warned == nil || len(r.warned) >= remembered {
		r.warned = map[[2]string]time.Time{}
	}
	if due {
		r.warned[key] = time.Now()
	}
	r.mu.Unlock()
	if due {
		r.log.Warn(message, append(attributes, "reason", reason)...)
	}
}

// overflow reports that input is dropped which a standby may not have.
func (r *report) overflow() {
	r.count(func(s *Stats) { s.Overflows++ })
	r.warn("a promotion of the standby could now lose confirmed messages", "the standby is further behind than the memory limit allows")
}

// interrupt records that a connection has lost its node.
func (r *report) interrupt(node string, cause error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.interrupted == 0 {
		r.failover = failover{began: time.Now(), cause: cause.Error(), from: node}
	}
	r.interrupted++
}

// endInterruption reverses interrupt. node is "" if the connection was not resumed.
func (r *report) endInterruption(node string) {
	r.mu.Lock()
	r.interrupted--
	if node != "" {
		r.stats.Resumes++
		r.failover.resumed++
		r.failover.to = node
		r.failover.ended = time.Now()
	}
	f := r.failover
	pause := f.ended.Sub(f.began)
	hidden := r.interrupted == 0 && f.resumed > 0
	if hidden {
		r.stats.Failovers++
		r.stats.Paused += pause
	}
	r.mu.Unlock()
	if hidden {
		r.log.Info("hid a failover",
			"connections", f.resumed, "pause", pause.Round(time.Millisecond).String(), "from", f.from, "to", f.to, "cause", f.cause)
	}
}
