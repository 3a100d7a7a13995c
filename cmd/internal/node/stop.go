package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// Stop drains the node. It becomes unready, transfers leadership, drains and closes its clients so
// that they reconnect elsewhere, and writes a checkpoint. It returns when ctx ends at the latest.
func (n *Node) Stop(ctx context.Context) error {
	n.caughtUp = n.isCaughtUp()
	n.migrations.Suspend(ctx)
	n.draining.Store(true)
	n.log.Info("stopping", "clients", n.clients.Open())
	n.groups.Node().HandOver(ctx)
	if err := n.drain.Stop(ctx, "node is being stopped"); err != nil {
		n.log.Warn("the drain has run out of time, so unconfirmed publishes may be lost: consider a higher drain-seconds", "error", err)
	}
	n.reports.flush(ctx)
	done := make(chan error, 1)
	go func() { done <- n.close(ctx) }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return fmt.Errorf("the node did not stop in time: %w", ctx.Err())
	}
}

// finishDrain runs just before the node leaves its groups. A failed start and the offline tools have begun no drain.
func (n *Node) finishDrain(ctx context.Context) {
	if n.draining.Load() {
		n.drain.FinishStop(ctx)
	}
}

// onClose registers a cleanup function that runs when the node closes.
func (n *Node) onClose(f func() error) {
	n.closers = append(n.closers, func(context.Context) error { return f() })
}

// close closes everything that the node has opened, in reverse order.
func (n *Node) close(ctx context.Context) error { return n.closeDownTo(ctx, 0) }

// closeDownTo closes the node's resources in reverse order, except the oldest ones. keep is the
// number that stay open.
func (n *Node) closeDownTo(ctx context.Context, keep int) (err error) {
	for _, f := range slices.Backward(n.closers[keep:]) {
		err = errors.Join(err, f(ctx))
	}
	n.closers = n.closers[:keep]
	return err
}

// stopWork ends the tasks, the HTTP servers and the node's own sessions.
func (n *Node) stopWork() error {
	n.runner.Stop()
	for _, group := range n.groups.All() { // otherwise internal sessions would retry their last command forever
		n.broker.Unregistered(group, "node is being stopped")
	}
	return nil
}
