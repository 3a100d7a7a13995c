package panics

import (
	"fmt"
	"log/slog"
	"runtime/debug"

	"github.com/understudy-mq/understudy/internal/invariant"
)

// Scope is the kind of work that a panic ends. It is a label of a metric.
type Scope string

// The kinds of work to which a panic can be confined.
const (
	Connection Scope = "connection" // an AMQP connection
	Request    Scope = "request"    // a request to the admin or metrics port
	Peer       Scope = "peer"       // a connection or request of another node
	Link       Scope = "link"       // a request or task of the standby link
	Bridge     Scope = "bridge"     // a shovel or federation link
	Exporter   Scope = "exporter"   // the export of traces, metrics or audit records
	Task       Scope = "task"       // a background task of the node
	Apply      Scope = "apply"      // the state machine of a group
)

// Scopes lists every kind of work to which a panic can be confined.
func Scopes() []Scope { return []Scope{Connection, Request, Peer, Link, Bridge, Exporter, Task, Apply} }

// Error is a recovered panic.
type Error struct {
	Scope Scope
	Value string // the argument of panic, truncated to valueRunesMax
}

const (
	message       = "recovered from a panic"
	valueRunesMax = 500
)

// Error implements error.
func (e *Error) Error() string { return "panic: " + e.Value }

// Report logs the result of recover with the stack of the panic. Call it from the deferred
// function.
func Report(log *slog.Logger, scope Scope, value any) *Error {
	if broken, ok := value.(invariant.Violation); ok { // a test would take it for a lost connection, and pass
		panic(broken)
	}
	e := &Error{Scope: scope, Value: fmt.Sprintf("%.*s", valueRunesMax, fmt.Sprint(value))}
	if log != nil {
		log.Error(message, "scope", string(scope), "error", e, "stack", string(debug.Stack()))
	}
	return e
}

// Recover stops a panic, logs it and calls cleanup, which may be nil. It must be deferred directly.
func Recover(log *slog.Logger, scope Scope, cleanup func()) {
	if value := recover(); value != nil {
		_ = Report(log, scope, value)
		if cleanup != nil {
			_ = Try(log, scope, func() error {
				cleanup()
				return nil
			})
		}
	}
}

// Try returns the result of f, or logs its panic and returns that as an *Error.
func Try(log *slog.Logger, scope Scope, f func() error) (err error) {
	defer func() {
		if value := recover(); value != nil {
			err = Report(log, scope, value)
		}
	}()
	return f()
}
