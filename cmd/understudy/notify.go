package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/node"
)

// A service manager that has started the process (systemd's Type=notify) waits until it hears that the node is up, and ends it if that takes
// too long: a log to read, or a snapshot to fetch, may take any time. So it is asked for more, again and again.

const (
	heraldEvery = 5 * time.Second
	heraldMore  = 30 * time.Second // that is asked for each time
	// aloneTimeout is how long a node without a majority counts as starting. Then it counts as up: the manager, or a person, may be about
	// to start the others one after the other.
	aloneTimeout = 2 * heraldEvery
)

// tell tells the service manager something, if there is one; what cannot be told is not worth a word.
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

// needs asks the service manager for time.
func needs(more time.Duration) string {
	return fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d\n", more.Microseconds())
}

// herald tells the service manager once a node is up.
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
