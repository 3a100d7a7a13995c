package replication

import (
	"context"
	"time"
)

// insistAgain is the time after which commands that have shown no effect are sent again.
const insistAgain = time.Second

// Await waits until holds returns true, and evaluates it after each change of the group on this
// node. It returns the error of ctx if that ends first. Safe from any goroutine.
func (g *Group) Await(ctx context.Context, holds func() bool) error {
	for {
		changed := g.Changed() // get the channel before testing the condition, so that no change is missed
		if holds() {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Insist repeatedly sends idempotent commands with send (Control or ControlLocal), until done
// reports that this node has applied their effect. It returns the error of send or ctx; the
// commands may still be applied afterwards. Safe from any goroutine.
func (g *Group) Insist(ctx context.Context, send func(commands []byte) error, commands []byte, done func() bool) error {
	for {
		if err := send(commands); err != nil {
			return err
		}
		once, cancel := context.WithTimeout(ctx, insistAgain)
		err := g.Await(once, done)
		cancel()
		if err == nil || ctx.Err() != nil {
			return err
		}
	}
}
