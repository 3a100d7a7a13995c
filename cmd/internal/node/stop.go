package node

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Stop drains the node. It becomes unready, transfers leadership, closes its clients with 320 so
// that they reconnect elsewhere, and writes a checkpoint. It returns when ctx ends at the latest.
func (n *Node) Stop(ctx context.Context) error {
	n.draining.Store(true)
	n.log.Info("stopping", "clients", n.clients.Open())
	n.groups.Node().HandOver(ctx)
	n.closeClients(ctx)
	n.reports.flush(ctx)
	done := make(chan error, 1)
	go func() {
		n.levels.record()
		err := n.groups.Node().Stop(ctx)
		n.runner.Stop()
		err = errors.Join(err, n.admin.Close(), n.metricsServer.Close(), n.socketServer.Close(), n.site.Close())
		n.background.Wait()
		for _, group := range n.groups.All() { // or the node's own sessions would retry their last command forever
			n.broker.Unregistered(group, "node is being stopped")
		}
		done <- errors.Join(err, n.release())
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return fmt.Errorf("the node did not stop in time: %w", ctx.Err())
	}
}

// closeClients uses at most half of the remaining time.
func (n *Node) closeClients(ctx context.Context) {
	if end, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(end)/2)
		defer cancel()
	}
	if err := n.clients.Close(ctx, "node is being stopped"); err != nil {
		n.log.Warn("clients", "error", err)
	}
}

// release closes whatever start has opened.
func (n *Node) release() error {
	var errs []error
	if n.admin != nil {
		_ = n.admin.Close() // of a node that did not come up, too
	}
	if n.metricsServer != nil {
		_, _ = n.metricsServer.Close(), n.socketServer.Close()
	}
	for _, l := range n.listeners {
		_ = l.Close() // a server may have closed it
	}
	n.linkPort.Close()
	n.closeLinks()
	if n.audit != nil {
		errs = append(errs, n.audit.Close())
	}
	if n.store != nil {
		errs = append(errs, n.store.Close())
	}
	return errors.Join(append(errs, n.closeTracing(), n.dir.Close())...)
}
