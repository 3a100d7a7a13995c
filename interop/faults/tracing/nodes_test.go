package tracing

import (
	"fmt"
	"slices"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/spans"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// The subtests share three nodes, so one failure may make the later subtests fail too.
func TestTracingOnThreeNodes(t *testing.T) {
	r, args := collect(t)
	c := harness.Start(t, harness.Options{Nodes: 3, Args: args})
	dial(t, c.Node(1), nil).declare("first", nil) // makes the vhost's group the busiest, which is how leads finds it

	t.Run("a message that expires is told of once", func(t *testing.T) {
		x := dial(t, c.Node(2), nil)
		x.declare("mortal", nil)
		x.publish("mortal", "m", "50")
		s := find(t, r, "expire mortal", any)
		if publish := find(t, r, "publish mortal", any); s.Parent != publish.ID {
			t.Errorf("the parent of %+v is not %s", s, publish.ID)
		}
		x.publish("mortal", "m", "50")
		find(t, r, "expire mortal", func(x *spans.Span) bool { return x.ID != s.ID })
		if n := of(r, "expire mortal"); n != 2 {
			t.Errorf("%d spans for two messages", n)
		}
	})

	t.Run("a named session goes on with the next attempt", func(t *testing.T) {
		leader, other := leads(t, c)
		who := amqp.Table{"x-session-id": "case-12-of-tracing", "x-session-expiry": "60"}
		x := dial(t, other, who)
		x.declare("kept", nil)
		list := x.consume("kept")
		dial(t, leader, nil).publish("kept", "m", "")
		d := next(t, list)
		first := find(t, r, "deliver kept", attempt("1"))
		x = dial(t, leader, who) // the new connection takes the session over
		if again := next(t, x.consume("kept")); again.DeliveryTag != d.DeliveryTag {
			t.Errorf("the tag was %d and is %d", d.DeliveryTag, again.DeliveryTag)
		}
		if err := x.ch.Ack(d.DeliveryTag, false); err != nil {
			t.Fatal(err)
		}
		second := find(t, r, "deliver kept", attempt("2"))
		if !slices.Equal(second.Links, []string{first.ID}) || second.Text("understudy.published_by") == "" ||
			second.Text("understudy.published_at") == "" {
			t.Errorf("the second attempt is %+v, the first has the id %s", second, first.ID)
		}
		if ack := find(t, r, "ack kept", any); ack.Parent != second.ID {
			t.Errorf("the parent of ack is %s, want %s", ack.Parent, second.ID)
		}
	})

	t.Run("the node of a consumer dies", func(t *testing.T) {
		leader, other := leads(t, c)
		x := dial(t, leader, nil)
		x.declare("lost", nil)
		list := dial(t, other, nil).consume("lost")
		x.publish("lost", "m", "")
		next(t, list)
		first := find(t, r, "deliver lost", attempt("1"))
		other.Kill9()
		d := next(t, x.consume("lost"))
		back := find(t, r, "requeue lost", any)
		if back.Error != "node-down" || back.Parent != first.ID || back.Text("understudy.node") == fmt.Sprint(other.ID) {
			t.Errorf("%+v", back)
		}
		if second := find(t, r, "deliver lost", attempt("2")); !slices.Equal(second.Links, []string{first.ID}) {
			t.Errorf("the second attempt is %+v, the first has the id %s", second, first.ID)
		}
		if err := d.Ack(false); err != nil {
			t.Fatal(err)
		}
		if err := other.Start(); err != nil {
			t.Fatal(err)
		}
		if err := c.WaitReady(harness.Timeout); err != nil {
			t.Fatal(err)
		}
	})

	t.Run("nodes that replay their log tell nothing twice", func(t *testing.T) {
		for _, n := range c.Members() {
			n.Kill9()
		}
		for _, n := range c.Members() {
			if err := n.Start(); err != nil {
				t.Fatal(err)
			}
		}
		if err := c.WaitReady(harness.Timeout); err != nil {
			t.Fatal(err)
		}
		x := dial(t, c.Node(1), nil)
		x.declare("last", nil)
		x.publish("last", "m", "50")
		find(t, r, "expire last", any)
		seen := map[string]string{}
		for _, s := range r.Spans() {
			if was, twice := seen[s.ID]; twice {
				t.Errorf("%s came twice, first as %s", s.Name, was)
			}
			seen[s.ID] = s.Name
		}
	})
}
