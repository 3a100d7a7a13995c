//go:build interop

package stacks

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/loopback"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// sites are a primary of three nodes and a standby of one, behind HAProxy. Only the vhost "/" waits for the standby.
type sites struct {
	*harness.Pair
	balancer string
	// serving is the node that the balancer prefers: the primary's first, until the standby takes over.
	serving *harness.Node
}

func startSites(t *testing.T) *sites {
	p := harness.StartPair(t, harness.PairOptions{Nodes: 3, StandbyNodes: 1, Direct: true, Args: []string{"--groups", "1"}})
	must(t, p.RequireSync(t.Context(), "block"))
	s := &sites{Pair: p, balancer: loopback.Addresses(t, 1)[0], serving: p.Source.Node(1)}
	s.startBalancer(t)
	return s
}

func amqpURL(address, vhost string) string { return "amqp://guest:guest@" + address + "/" + vhost }

// balancerOptions matches the lines of the manual's configuration for HAProxy that have no address.
var balancerOptions = regexp.MustCompile(`(?s)listen amqp\n +bind :5672\n(.*?\n) +server `)

// startBalancer runs HAProxy with the manual's options. It sends all clients to one node, so that
// they all meet that node's fault, and it allows slow health checks on a busy host.
func (s *sites) startBalancer(t *testing.T) {
	page, err := os.ReadFile("../../../docs/production.md")
	must(t, err)
	options := balancerOptions.FindSubmatch(page)
	if options == nil {
		t.Fatalf("docs/production.md has no configuration for HAProxy that matches %s", balancerOptions)
	}
	config := fmt.Appendf(nil, "global\nmaxconn 400\nlisten amqp\nbind %s\nbalance first\ntimeout check 1m\n%s", s.balancer, options[1])
	for i, n := range slices.Concat(s.Source.Members(), s.Standby.Members()) {
		_, port, _ := strings.Cut(n.Admin, ":")
		config = fmt.Appendf(config, "server node%d %s port %s\n", i+1, n.AMQP, port)
	}
	file := filepath.Join(t.TempDir(), "haproxy.cfg")
	must(t, os.WriteFile(file, config, 0o600))
	cmd := exec.CommandContext(t.Context(), "haproxy", "-db", "-f", file)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	cmd.Stderr = t.Output()
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	harness.Eventually(t, func(context.Context) error {
		conn, err := net.Dial("tcp", s.balancer)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

// fault is a column of the table.
type fault struct {
	name    string
	planned bool
	slow    bool // another client never acknowledges, so the drain takes its whole time
	cause   func(*sites, *testing.T)
}

const killFault = "kill"

// faults begins with the kill, with which the planned faults are compared.
var faults = []fault{
	{name: killFault, cause: (*sites).kill},
	{name: "site lost", cause: (*sites).loseSite},
	{name: "restart", planned: true, cause: (*sites).restart},
	{name: "switchover", planned: true, cause: (*sites).switchOver},
	{name: "slow restart", planned: true, slow: true, cause: (*sites).restart},
	{name: "slow switchover", planned: true, slow: true, cause: (*sites).switchOver},
}

func (s *sites) kill(t *testing.T) {
	s.serving.Kill9()
	s.startAgain(t)
}

func (s *sites) restart(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	defer cancel()
	if code, err := s.serving.Terminate(ctx); err != nil || code != 0 {
		t.Fatalf("stopping the node: exit code %d, error %v", code, err)
	}
	s.startAgain(t)
}

func (s *sites) startAgain(t *testing.T) {
	must(t, s.serving.Start())
	must(t, s.Source.WaitReady(harness.Timeout))
}

func (s *sites) switchOver(t *testing.T) { s.takeOver(t, "switchover") }

func (s *sites) loseSite(t *testing.T) {
	s.Source.KillAll()
	s.takeOver(t, "promote")
}

func (s *sites) takeOver(t *testing.T, how string) {
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	defer cancel()
	s.serving = s.Standby.Node(1)
	_, err := s.serving.Promote(ctx, how)
	must(t, err)
}

// holdDelivery starts a consumer that never acknowledges its message.
func (s *sites) holdDelivery(t *testing.T) {
	conn, err := amqp.Dial(s.serving.URL())
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	must(t, err)
	_, err = ch.QueueDeclare("held", true, false, false, false, nil)
	must(t, err)
	_, err = ch.Consume("held", "", false, false, false, false, nil)
	must(t, err)
	must(t, ch.Publish("", "held", false, false, amqp.Publishing{}))
	harness.Eventually(t, func(ctx context.Context) error {
		q, err := s.serving.Queue(ctx, "held")
		if err == nil && q.Unacked != 1 {
			return fmt.Errorf("the consumer holds %d messages, want 1", q.Unacked)
		}
		return err
	})
}
