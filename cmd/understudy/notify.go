package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/node"
)

// systemd (Type=notify) kills a service that does not report readiness in time. Replaying a log or
// loading a snapshot can take any time, so the node keeps extending the timeout.

const (
	heraldEvery = 5 * time.Second
	heraldMore  = 30 * time.Second // the length of each extension
	// aloneTimeout is how long a node without a quorum counts as starting. It then reports
	// readiness, because the other nodes may be started one after the other.
	aloneTimeout = 2 * heraldEvery
)

// tell notifies the service manager, if there is one. Errors are ignored.
func tell(what string) {
	address := os.Getenv("NOTIFY_SOCKET")
	if address == "" {
		return
	}
	c, err := net.Dial("unixgram", address)
	if err != nil {
		return
	}
	defer c.Close()
	if c.SetWriteDeadline(time.Now().Add(time.Second)) == nil {
		_, _ = c.Write([]byte(what))
	}
}

// needs returns the notification that extends the service manager's timeout.
func needs(more time.Duration) string {
	return fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d\n", more.Microseconds())
}

// herald notifies the service manager once the node has started.
func herald(ctx context.Context, n *node.Node) {
	look := time.NewTicker(heraldEvery)
	defer look.Stop()
	for alone := time.Duration(0); alone < aloneTimeout; {
		select {
		case <-n.Started():
			tell("READY=1\nSTATUS=serving clients")
			return
		case <-ctx.Done():
			return
		case <-look.C:
			tell(needs(heraldMore))
			if alone += heraldEvery; !n.Alone() {
				alone = 0
			}
		}
	}
	tell("READY=1\nSTATUS=waiting for a quorum")
	select {
	case <-n.Started():
		tell("STATUS=serving clients")
	case <-ctx.Done():
	}
}
