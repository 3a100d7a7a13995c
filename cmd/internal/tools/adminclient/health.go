package adminclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
	"github.com/understudy-mq/understudy/internal/task"
)

// Verdict returns the cluster's health as the node sees it.
func (c *Client) Verdict() (s api.Status, err error) {
	// This request fails for a user who may not monitor, whose status would lack the problems.
	if _, err := c.Get("/api/problems"); err != nil {
		return s, err
	}
	err = c.Fetch("/api/status", &s)
	return s, err
}

const (
	stopPoll = time.Second

	// unreadyFor is how long a node must be out of service before its shutdown is no longer delayed to
	// protect the quorum. It is much longer than a leader election.
	unreadyFor = 30 * time.Second

	// unresolvedFor is how long the DNS name of the cluster's Kubernetes Service must be missing
	// before the cluster counts as deleted.
	unresolvedFor = 5 * time.Second

	// explainAgain is the time after which the reason for a wait is printed again.
	explainAgain = time.Minute
)

// HealthPath returns the path of a health check. The check "ready" ignores a slow disk here, because
// its callers decide whether a node is restarted or still counts towards a quorum.
func HealthPath(check string) string {
	if check == "ready" {
		return "/health/ready?slow=200"
	}
	return "/health/" + check
}

// AwaitSafeStop waits until the node can stop without harm to the quorum, and returns the reason
// why it can. service is the DNS name of the cluster, or empty; the wait also ends if that name
// vanishes.
func (c *Client) AwaitSafeStop(ctx context.Context, service string) (reason string, err error) {
	c.Timeout = 10 * time.Second
	return stopGate{
		log: c.Progress,
		check: func(name string) error {
			_, err := c.Ask(ctx, http.MethodGet, HealthPath(name), nil)
			return err
		},
		deleted: func() bool { return service != "" && isUnknownHost(ctx, service) },
	}.wait(ctx)
}

// isUnknownHost reports whether DNS says that a name does not exist. A failing resolver does not
// count.
func isUnknownHost(ctx context.Context, name string) bool {
	_, err := net.DefaultResolver.LookupHost(ctx, name)
	dns, ok := errors.AsType[*net.DNSError](err)
	return ok && dns.IsNotFound
}

// stopGate delays the shutdown of a node while the quorum needs it.
type stopGate struct {
	log     io.Writer
	check   func(name string) error // queries /health/NAME
	deleted func() bool             // reports whether the cluster's Service is gone
}

// wait returns the reason why the node may stop, or an error once ctx ends.
func (g stopGate) wait(ctx context.Context) (reason string, err error) {
	lastReady := time.Now()
	lastResolved := time.Now()
	for explained := (time.Time{}); ; {
		refusal := g.check("may-stop")
		if refusal == nil {
			return "the cluster keeps its quorum without this node", nil
		}
		if console.IsUsage(refusal) {
			return "", refusal
		}
		if time.Since(explained) >= explainAgain {
			explained = time.Now()
			fmt.Fprintln(g.log, "waiting until this node can stop:", safetext.Escape(safetext.Redact(refusal.Error())))
		}
		if err := g.check("ready"); err == nil || api.IsFilling(err) { // a node that copies streams has its vote
			lastReady = time.Now()
		} else if time.Since(lastReady) >= unreadyFor {
			return "this node is not ready, so stopping it loses nothing", nil
		}
		if !g.deleted() {
			lastResolved = time.Now()
		} else if time.Since(lastResolved) >= unresolvedFor {
			return "the cluster is being removed", nil
		}
		if !task.Sleep(ctx, stopPoll) {
			return "", errors.New("--timeout has passed, and stopping this node is still unsafe: run understudy problems to find the failed node")
		}
	}
}
