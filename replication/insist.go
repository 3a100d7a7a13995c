package replication

import (
	"context"
	"time"
)

// insistAgain is the time after which commands that have shown no effect are sent again.
const insistAgain = time.Second

// Await waits until holds, which reads what this node has applied of the group, answers true. An
// error is ctx's: it has ended before. Safe from any goroutine.
func (g *Group) Await(ctx context.Context, holds func() bool) error {
	for {
		changed := g.Changed() // asked for before anybody looks, so that no change is missed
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

// Insist sends idempotent commands by send, which is Control or ControlLocal, until done says that
// what this node has applied shows their effect. An error is send's, or ctx's: it has ended before,
// and the commands may still be carried out. Safe from any goroutine.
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
