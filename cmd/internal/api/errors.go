package api

import "errors"

// Each type of error selects the status of an admin API response. The response has its text.
type (
	// Forbidden (403) means that the caller may not do this.
	Forbidden struct{ Err error }
	// NotFound (404) means that an object named in the request does not exist.
	NotFound struct{ Err error }
	// Conflict (409) means that the request does not fit the cluster's state. Retrying does not help.
	Conflict struct{ Err error }
	// Precondition (412) means that a setting forbids the request.
	Precondition struct{ Err error }
	// Unavailable (503) means that the cluster cannot do it now. Retrying may help.
	Unavailable struct{ Err error }
)

func (e Forbidden) Error() string    { return e.Err.Error() }
func (e NotFound) Error() string     { return e.Err.Error() }
func (e Conflict) Error() string     { return e.Err.Error() }
func (e Precondition) Error() string { return e.Err.Error() }
func (e Unavailable) Error() string  { return e.Err.Error() }

// ErrNoUser is returned for a request about a user who does not exist.
var ErrNoUser = errors.New("no such user")

// A node that is not ready for one of these reasons may still be draining its clients.
var (
	ErrStopping = errors.New("node is stopping")
	ErrDrained  = errors.New("node is drained: connect to another node")
)
