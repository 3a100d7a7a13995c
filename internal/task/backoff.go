package task

import (
	"time"

	"github.com/cenkalti/backoff/v7"
)

// Backoff gives the pauses between attempts: NextBackOff returns the next one, and Reset starts
// again with the first. It belongs to one goroutine.
type Backoff = backoff.ExponentialBackOff

// Doubling returns pauses that double from first to longest. They have no random part.
func Doubling(first, longest time.Duration) *Backoff {
	return &Backoff{InitialInterval: first, Multiplier: 2, MaxInterval: longest}
}
