package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/spf13/cobra"
)

const (
	stopPoll = time.Second

	// unreadyFor is how long a node must be out of service before it is no longer worth keeping. It is
	// much longer than a leader election.
	unreadyFor = 30 * time.Second

	// unresolvedFor is how long the Service's name must be missing before it counts as deleted.
	unresolvedFor = 5 * time.Second
)

func preStopCommand() *cobra.Command {
	var service string
	var timeout time.Duration
	cmd := verb("pre-stop", "Wait until a node can stop without a loss of quorum; for shutdown hooks", cobra.NoArgs,
		func(c *client, _ []string) error {
			ctx, cancel := context.WithTimeout(context.Background(), timeout)
			defer cancel()
			c.timeout = 10 * time.Second
			reason, err := stopGate{
				log: c.progress,
				check: func(name string) error {
					_, err := c.ask(ctx, http.MethodGet, "/health/"+name, nil)
					return err
				},
				deleted: func() bool { return service != "" && isUnknownHost(ctx, service) },
			}.wait(ctx)
			if err == nil && c.json {
				reason = compact(map[string]string{"reason": reason})
			}
			if err == nil {
				_, err = fmt.Fprintln(c.out, reason)
			}
			return err
		})
	cmd.Long = `Wait until the node at --admin-url can stop without a loss of quorum. The Helm chart runs this as its
preStop hook, so that an update does not stop a second node while one is down. It needs no password.

The wait also ends if the node has not been ready for 30 seconds, or if the DNS name in --service no
longer exists because the whole cluster is being removed. The exit code is 1 after --timeout.`
	cmd.Flags().DurationVar(&timeout, "timeout", time.Hour, "maximum time to wait")
	cmd.Flags().StringVar(&service, "service", "", "DNS name of the cluster; stop waiting when it no longer exists")
	return cmd
}

// isUnknownHost reports whether DNS says that a name does not exist. A failing resolver does not
// count.
func isUnknownHost(ctx context.Context, name string) bool {
	_, err := net.DefaultResolver.LookupHost(ctx, name)
	dns, ok := errors.AsType[*net.DNSError](err)
	return ok && dns.IsNotFound
}

// stopGate decides when a node that is about to be stopped may go.
type stopGate struct {
	log     io.Writer
	check   func(name string) error // queries /health/NAME
	deleted func() bool             // reports whether the cluster's Service is gone
}

// wait returns the reason why the node may stop, or an error once ctx ends.
func (g stopGate) wait(ctx context.Context) (reason string, err error) {
	lastReady := time.Now()
	lastResolved := time.Now()
	for first := true; ; first = false {
		refusal := g.check("may-stop")
		if refusal == nil {
			return "the cluster keeps its quorum without this node", nil
		}
		if errors.As(refusal, new(usageError)) {
			return "", refusal
		}
		if first {
			fmt.Fprintln(g.log, "waiting until this node can stop:", safeError{refusal})
		}
		if g.check("ready") == nil {
			lastReady = time.Now()
		} else if time.Since(lastReady) >= unreadyFor {
			return "this node is not ready, so stopping it loses nothing", nil
		}
		if !g.deleted() {
			lastResolved = time.Now()
		} else if time.Since(lastResolved) >= unresolvedFor {
			return "the cluster is being removed", nil
		}
		select {
		case <-time.After(stopPoll):
		case <-ctx.Done():
			return "", errors.New("--timeout has passed, and stopping this node is still unsafe: run understudy problems to find the failed node")
		}
	}
}
