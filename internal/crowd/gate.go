package crowd

import "github.com/understudy-mq/understudy/internal/fair"

// GatePortion is the number of handshakes for each processor that begin in one lap. It is less than Portion, because a
// handshake and the requests that follow it take ten times as long as a wake-up.
const GatePortion = 4

// Gate is a Line for goroutines that may give up, in lanes by address. A nil Gate admits them at once.
type Gate struct {
	lap   Lap
	front *fair.Turns // has one turn, whose holder owns spare
	spare int         // what is left of the last portion
}

// NewGate returns a Gate, or nil if lap is nil.
func NewGate(lap Lap) *Gate {
	if lap == nil {
		return nil
	}
	return &Gate{lap: lap, front: fair.NewTurns(1)}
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
	if g.spare == 0 {
		g.spare = GatePortion * g.lap()
	}
	g.spare--
}
