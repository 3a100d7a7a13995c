package node

import (
	"context"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/jsontable"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// home returns the group of the first vhost.
func home(n *Node) uint64 {
	at, _ := n.VhostHome(firstVhost)
	return at.Group
}

// confirmPolicy sets the policy that decides whether the first vhost's confirms wait for the
// standby.
func confirmPolicy(t *testing.T, n *Node, fields ...message.Field) {
	t.Helper()
	definition := message.AppendTable(nil, message.Table(fields))
	eventually(t, "the vhost is there", func() bool {
		_, ok := n.VhostHome(firstVhost)
		return ok
	})
	pattern := ".*"
	policy := api.NewPolicy{Pattern: &pattern, ApplyTo: "vhost", Definition: jsontable.DecodeRaw(definition)}
	// The policy is set only once, because each change of it resets the gate.
	if err := n.management.SetPolicy(t.Context(), "", false, firstVhost, "confirms", policy); err != nil {
		t.Fatal(err)
	}
}

// confirming opens a channel in confirm mode, and declares a queue.
func confirming(t *testing.T, n *Node) *amqp.Channel {
	t.Helper()
	return channelWithConfirms(t, dial(t, n))
}

func channelWithConfirms(t *testing.T, c *amqp.Connection) *amqp.Channel {
	t.Helper()
	ch, err := c.Channel()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ch.QueueDeclare("q", true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	if err := ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	return ch
}

func publish(t *testing.T, ch *amqp.Channel) *amqp.DeferredConfirmation {
	t.Helper()
	c, err := ch.PublishWithDeferredConfirmWithContext(t.Context(), "", "q", false, false, amqp.Publishing{Body: []byte("body")})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// mustConfirm waits for a confirm.
func mustConfirm(t *testing.T, c *amqp.DeferredConfirmation) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	if ok, err := c.WaitContext(ctx); err != nil || !ok {
		t.Fatalf("confirmed %v, %v", ok, err)
	}
}

func (n *Node) gateState() entry.GateState { return n.groups.Link(home(n)).Confirms }

func TestASyncConfirmIsAPromiseOfTheStandbyToo(t *testing.T) {
	simulate(t, func(t *testing.T) {
		from, to := pair(t)
		source, standby := start(t, from), start(t, to)
		ready(t, source, standby)
		confirmPolicy(t, source, message.Field{Key: "link-confirm", Value: "sync"})
		eventually(t, "the standby holds the gate", func() bool { return source.gateState() == entry.GateUp })
		ch := confirming(t, source)
		mustConfirm(t, publish(t, ch))
		stop(t, standby)
		c := publish(t, ch)
		eventually(t, "the confirm waits", func() bool { return source.gate.Held(home(source)) > 0 })
		if c.Acked() {
			t.Error("a message that the standby has not is confirmed")
		}
		standby = start(t, to)
		mustConfirm(t, c)
		follows(t, source, standby)
		stop(t, source)
		if _, err := standby.site.ForcePromote(t.Context()); err != nil {
			t.Fatal(err)
		}
		ch = confirming(t, standby) // the promoted cluster has the policy but no standby, and must not block
		mustConfirm(t, publish(t, ch))
	})
}

func TestAnAbsentStandbyDegradesConfirmsByPolicy(t *testing.T) {
	simulate(t, func(t *testing.T) {
		from, to := pair(t)
		source, standby := start(t, from), start(t, to)
		ready(t, source, standby)
		confirmPolicy(t, source, message.Field{Key: "link-confirm", Value: "sync"},
			message.Field{Key: "link-on-loss", Value: "degrade(300ms)"})
		eventually(t, "the standby holds the gate", func() bool { return source.gateState() == entry.GateUp })
		ch := confirming(t, source)
		stop(t, standby)
		mustConfirm(t, publish(t, ch))
		// On a busy host the primary may have stopped waiting for the standby earlier, and the standby's
		// last report may make it wait again briefly.
		eventually(t, "the gate is degraded", func() bool { return source.gateState() == entry.GateDegraded })
		start(t, to)
		eventually(t, "the standby holds the gate again", func() bool { return source.gateState() == entry.GateUp })
	})
}
