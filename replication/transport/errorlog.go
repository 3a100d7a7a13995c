package transport

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"strings"
	"sync"
	"time"
)

const (
	// tellEvery is how often a persistent error with a peer is logged. Connections are retried every
	// second.
	tellEvery = 30 * time.Second
	// causesMax limits the distinct errors that are logged for a peer within tellEvery.
	causesMax = 4
	// soundAfter is how long a connection must last for its next failure to be logged as a new one.
	soundAfter = silenceMax
	// upWithin is how long dial errors for a new peer are not logged, because the nodes of a cluster
	// do not start at the same moment.
	upWithin = 5 * time.Second
	// errorLogsMax limits the peers whose errors on incoming connections are tracked separately,
	// because a caller can claim any id.
	errorLogsMax = 64
)

// errorLog limits the logging of one peer's connection failures: each cause is logged when it is
// new, and then once per tellEvery. The zero value is ready to use. It is safe from any goroutine.
type errorLog struct {
	begun time.Time // when the peer became known

	mu         sync.Mutex
	told       map[string]time.Time // when each cause was last logged
	suppressed int                  // failures suppressed since the last one logged
	foreign    time.Time            // when a refusal of another cluster was last logged
	last       bool                 // the last message logged was a failure
}

// tell reports whether to log a failure, and how many were suppressed before it.
func (x *errorLog) tell(err error, now time.Time) (suppressed int, say bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	maps.DeleteFunc(x.told, func(_ string, at time.Time) bool { return now.Sub(at) >= tellEvery })
	c := cause(err)
	if _, ok := x.told[c]; ok || len(x.told) == causesMax || x.starting(err, now) || errors.Is(err, ErrUndecided) {
		x.suppressed++
		return 0, false
	}
	if x.told == nil {
		x.told = map[string]time.Time{}
	}
	x.told[c] = now
	x.last = true
	suppressed = x.suppressed
	x.suppressed = 0
	return suppressed, true
}

// level returns the level at which to log a failure. The nodes of a rejoining site change their
// cluster one after another, so a refusal of another cluster is a warning only if it lasts.
func (x *errorLog) level(err error, now time.Time) slog.Level {
	if !strings.HasSuffix(err.Error(), otherCluster) {
		return slog.LevelWarn
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	before := x.foreign
	if x.foreign = now; now.Sub(before) < 2*tellEvery {
		return slog.LevelWarn
	}
	return slog.LevelInfo
}

// starting reports whether err is a dial error for a peer that may still be starting.
func (x *errorLog) starting(err error, now time.Time) bool {
	var op *net.OpError
	return now.Sub(x.begun) < upWithin && errors.As(err, &op) && op.Op == "dial"
}

// connected reports whether to log a successful connection, which is so only after a logged
// failure.
func (x *errorLog) connected() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	say := x.last
	x.last = false
	return say
}

// over lets a peer's errors be logged again after a long-lived connection has ended. Very recent
// ones stay suppressed, because the peer's other connection has just logged them.
func (x *errorLog) over(now time.Time) {
	x.mu.Lock()
	defer x.mu.Unlock()
	maps.DeleteFunc(x.told, func(_ string, at time.Time) bool { return now.Sub(at) >= soundAfter })
	x.suppressed = 0
}

// cause returns an error's text without the addresses of a network error, whose local port differs
// each time.
func cause(err error) string {
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return fmt.Sprintf("%s: %v", op.Op, op.Err)
	}
	return err.Error()
}

// incomingErrors returns the errorLog for the incoming connections of a peer.
func (t *Transport) incomingErrors(from uint64) *errorLog {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.errorLogs[from] == nil && len(t.errorLogs) >= errorLogsMax {
		from = 0 // share the errorLog of callers that never identified themselves
	}
	if t.errorLogs[from] == nil {
		t.errorLogs[from] = &errorLog{}
	}
	return t.errorLogs[from]
}
