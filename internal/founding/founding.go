package founding

import (
	"errors"
	"math"
	"time"
)

const (
	// Timeout is the usual time for which a node waits for those that do not answer.
	Timeout = 20 * time.Second
	// Forever is the timeout of a node that needs every answer.
	Forever time.Duration = math.MaxInt64
)

// The reasons why a node may not found a cluster.
var (
	ErrExists     = errors.New("the cluster exists already")
	errUnanswered = errors.New("a node that may have the cluster's data has not answered")
	errListening  = errors.New("the members of an existing cluster may still call")
)

// Evidence is the knowledge of a node without data about an existing cluster.
type Evidence struct {
	Exists     bool          // another node has a cluster, or had one when it last answered
	Unanswered bool          // a node or registry has not answered
	Waited     time.Duration // since this node began to search

	Listen  time.Duration // the time that members which this node does not know need to call it
	Timeout time.Duration // the time after which missing answers no longer count
}

// Check returns nil if the node may found a cluster, and otherwise the reason.
func (e Evidence) Check() error {
	switch {
	case e.Exists:
		return ErrExists
	case e.Unanswered && e.Waited < e.Timeout:
		return errUnanswered
	case e.Waited < e.Listen:
		return errListening
	}
	return nil
}
