package daemon

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/internal/task"
)

// systemd (Type=notify) kills a service that does not report readiness in time. Replaying a log or
// loading a snapshot can take any time, so the node keeps extending the timeout.

const (
	extendInterval = 5 * time.Second
	extension      = 30 * time.Second // the length of each extension
	// aloneTimeout is how long a node without a quorum counts as starting. It then reports
	// readiness, because the other nodes may be started one after the other.
	aloneTimeout = 2 * extendInterval
)

// notify notifies the service manager, if there is one. Errors are ignored.
func notify(what string) {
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

// extendTimeout returns the notification that extends the service manager's timeout.
func extendTimeout(more time.Duration) string {
	return fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d\n", more.Microseconds())
}

// announce notifies the service manager once the node has started, and then of each change of its state.
func announce(ctx context.Context, n *node.Node) {
	if os.Getenv("NOTIFY_SOCKET") == "" {
		return
	}
	awaitStart(ctx, n)
	for shown := ""; task.Sleep(ctx, extendInterval); {
		if status := statusOf(n); status != shown {
			notify("STATUS=" + status)
			shown = status
		}
	}
}

// statusOf returns one line on the node's health.
func statusOf(n *node.Node) string {
	s := n.Management().Health.Service()
	return strings.ReplaceAll(cmp.Or(s.Reason, s.Incomplete, "serving clients"), "\n", " ")
}

func awaitStart(ctx context.Context, n *node.Node) {
	ticker := time.NewTicker(extendInterval)
	defer ticker.Stop()
	for alone := time.Duration(0); alone < aloneTimeout; {
		select {
		case <-n.Started():
			notify("READY=1\nSTATUS=" + statusOf(n))
			return
		case <-ctx.Done():
			return
		case <-ticker.C:
			notify(extendTimeout(extension))
			alone += extendInterval
			if !n.Alone() {
				alone = 0
			}
		}
	}
	notify("READY=1\nSTATUS=waiting for a quorum")
	select {
	case <-n.Started():
		notify("STATUS=" + statusOf(n))
	case <-ctx.Done():
	}
}
