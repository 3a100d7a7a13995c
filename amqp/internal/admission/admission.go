package admission

import (
	"time"

	"github.com/understudy-mq/understudy/internal/fair"
)

const (
	// One connection is admitted in each guaranteedInterval under any load. Unused admissions add up to
	// guaranteedBurst.
	guaranteedInterval = 5 * time.Millisecond
	guaranteedBurst    = 50
	// sampleInterval is the pause before each reading of the gauge. The work of the connections that
	// were admitted last becomes visible meanwhile.
	sampleInterval = time.Millisecond
	// runnableTarget is the number of waiting goroutines for each processor that admissions may cause.
	runnableTarget = 4
)

// Gate admits new connections. A nil Gate admits them at once.
type Gate struct {
	gauge func() (runnable, processors int)
	front *fair.Turns // has one turn, whose holder owns the fields below

	due   time.Time // the time of the next guaranteed admission
	spare int       // the admissions that the last reading still allows
}

// New returns a Gate that reads gauge, or nil if gauge is nil.
func New(gauge func() (runnable, processors int)) *Gate {
	if gauge == nil {
		return nil
	}
	return &Gate{gauge: gauge, front: fair.NewTurns(1)}
}

// Wait returns when a connection is admitted, or when cancel is closed.
func (g *Gate) Wait(from fair.Source, cancel <-chan struct{}) {
	if g == nil {
		return
	}
	turn := g.front.Ask(from)
	defer turn.Release()
	if !turn.Wait(cancel) {
		return
	}
	for !g.take(time.Now()) {
		time.Sleep(sampleInterval)
		runnable, processors := g.gauge()
		g.spare = runnableTarget*processors - runnable
	}
}

// take uses up one admission, and reports whether there was any.
func (g *Gate) take(now time.Time) bool {
	if oldest := now.Add(-guaranteedBurst * guaranteedInterval); g.due.Before(oldest) {
		g.due = oldest
	}
	if g.due.Before(now) {
		g.due = g.due.Add(guaranteedInterval)
		return true
	}
	g.spare--
	return g.spare >= 0
}
