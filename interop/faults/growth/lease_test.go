//go:build interop

package growth

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/harness"
)

// The standby never calls the proxy. Without the witness, it first calls only a follower of the
// system group, and then no node.
func TestAProxyHasTheLeaseExactlyWhileAnyNodeOfItsSiteHas(t *testing.T) {
	const after = 6 * time.Second
	witness, killWitness := harness.StartWitness(t)
	p := harness.StartPair(t, harness.PairOptions{Nodes: 3, SourceSpare: 1, StandbyNodes: 1, Args: append(witness, "--groups", "1")})
	must(t, errors.Join(p.Source.JoinProxy(t.Context(), 4), p.Protect(after)))
	proxy := p.Source.Node(4)
	idle, err := amqp.Dial(proxy.URL())
	must(t, err)
	defer idle.Close()
	closed := idle.NotifyClose(make(chan *amqp.Error, 1))

	leader, _, err := p.Source.WaitLeader(0, harness.Patience)
	must(t, err)
	p.CutLink(1, leader)
	p.CutLink(1, leader%3+1)
	killWitness()
	select {
	case reason := <-closed:
		t.Fatalf("the proxy has closed its client while another node had the lease: %v", reason)
	case <-time.After(after): // longer than any lease
	}

	p.CutLinks()
	const why = "reaches neither its standby nor the witness"
	select {
	case reason := <-closed:
		if reason == nil || !strings.Contains(reason.Reason, why) {
			t.Fatalf("the client was closed with %v", reason)
		}
	case <-time.After(harness.Patience):
		t.Fatal("the proxy keeps its client without a lease")
	}
	if _, err := amqp.Dial(proxy.URL()); err == nil || proxy.Ready(t.Context()) {
		t.Errorf("the proxy takes clients without a lease: %v", err)
	}

	p.HealLinks()
	must(t, harness.Await(harness.Patience, func(context.Context) error {
		c, err := amqp.Dial(proxy.URL())
		if err == nil {
			err = c.Close()
		}
		return err
	}))
	loadVhosts(t, 1, proxy).finish()
}
