package sidecar

import (
	"log/slog"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/amqp/sidecar/internal/state"
)

// warningPause is the time for which an identical warning is not repeated.
const warningPause = time.Minute

// Stats describes a Sidecar.
type Stats struct {
	// These are the present numbers of connections.
	Protected   int // including those that are waiting to resume
	Unprotected int // forwarded unchanged
	Waiting     int // for a node, to open or to resume

	BufferedBytes int64 // input that is kept for resending, and output that applications have not read

	// These count since the start.
	Failovers uint64        // interruptions after which every application continued
	Resumes   uint64        // connections that were resumed
	Paused    time.Duration // the sum of those failovers' pauses, each from the node's last frame
	Lost      uint64        // connections that were closed because they could not be resumed exactly
	Refused   uint64        // connections that were closed for bad input
	Overflows uint64        // times that input for an asynchronous standby was dropped at the memory limit
	Discarded uint64        // publishes that were given up before a node was known to have stored them
}

// Stats returns the sidecar's numbers.
func (s *Sidecar) Stats() Stats {
	s.report.mu.Lock()
	defer s.report.mu.Unlock()
	stats := s.report.stats
	stats.BufferedBytes = s.shared.Used()
	return stats
}

// reportOn counts and logs what a connection's session has reported. c.mu is held.
func (s *Sidecar) reportOn(c *conn, r state.Report) {
	vhost := c.login.vhost
	switch r.Kind {
	case state.Discarded:
		s.report.discard(r.Count, r.Reason, vhost)
	case state.Lost:
		s.report.lose(r.Reason, vhost)
	case state.BadInput:
		s.report.badInput(r.Reason, c.app)
	case state.Overflow:
		s.report.overflow()
	case state.AtRisk:
		s.unreplicated.Add(r.Count)
	case state.Unread:
		s.report.warn("an application's last publishes may be lost", "its socket was closed while the sidecar had no room for them")
	case state.RefusedResend:
		s.report.warn("a node has refused a request after a failover", r.Reason, "vhost", vhost)
	case state.Continued:
		s.report.resumed()
	}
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
	resumed, lost   int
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

// discard reports publishes that the sidecar gives up. It logs every call, so that the numbers add up.
func (r *report) discard(publishes uint64, reason, vhost string) {
	r.count(func(s *Stats) { s.Discarded += publishes })
	r.log.Error("discarded publishes", "publishes", publishes, "vhost", vhost, "reason", reason)
}

// badInput reports an error of an application.
func (r *report) badInput(problem string, a *application) {
	r.count(func(s *Stats) { s.Refused++ })
	r.warn("closing a connection after an error of its application", problem, "application", a.RemoteAddr().String())
}

// lose reports a connection that is closed because of a failover.
func (r *report) lose(reason, vhost string) {
	r.count(func(s *Stats) {
		s.Lost++
		r.failover.lost++
		r.failover.ended = time.Now()
	})
	r.warn("closing a connection that cannot be resumed exactly", reason, "vhost", vhost)
}

// resumed records that a connection has a new link.
func (r *report) resumed() {
	r.count(func(s *Stats) {
		s.Resumes++
		r.failover.ended = time.Now()
	})
}

// interrupt records that a connection has had nothing from its node since a time.
func (r *report) interrupt(node string, cause error, since time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.interrupted == 0 {
		r.failover = failover{began: since, cause: cause.Error(), from: node}
	}
	r.interrupted++
}

// endInterruption reverses interrupt. node is "" if the connection was not resumed.
func (r *report) endInterruption(node string) {
	r.mu.Lock()
	r.interrupted--
	if node != "" {
		r.failover.resumed++
		r.failover.to = node
	}
	f := r.failover
	over := r.interrupted == 0
	hidden := over && f.resumed > 0 && f.lost == 0
	if hidden {
		r.stats.Failovers++
		r.stats.Paused += f.ended.Sub(f.began)
	}
	r.mu.Unlock()
	pause := f.ended.Sub(f.began).Round(time.Millisecond).String()
	if hidden {
		r.log.Info("hid a failover", "connections", f.resumed, "pause", pause, "from", f.from, "to", f.to, "cause", f.cause)
	} else if over && f.lost > 0 {
		r.log.Warn("could not hide a failover", "closed", f.lost, "resumed", f.resumed, "pause", pause, "from", f.from, "cause", f.cause)
	}
}
