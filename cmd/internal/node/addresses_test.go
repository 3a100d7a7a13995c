package node

import (
	"context"
	"net"
	"slices"
	"testing"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/sidecar"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// directAndBehindSidecar runs a test with an AMQP 1.0 session that names no vhost. The node's default vhost is shop.
func directAndBehindSidecar(t *testing.T, test func(context.Context, *testing.T, *Node, *amqp10.Session)) {
	t.Parallel()
	for _, way := range []string{"direct", "sidecar"} {
		t.Run(way, func(t *testing.T) {
			n := startChanged(t, func(c *config.Config) { c.DefaultVhost = "shop" })
			dial := net.Dial
			if way == "sidecar" {
				s, err := sidecar.New(sidecar.Options{URLs: []string{nodetest.Address(n, "amqp")}, Logger: nodetest.Logger(t, "sidecar")})
				succeeds(t, err)
				defer s.Shutdown(context.Background()) //nolint:errcheck // it fails only if its context ends
				dial = s.Dial
			}
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			nc, err := dial("tcp", nodetest.Address(n, "amqp"))
			succeeds(t, err)
			c, err := amqp10.NewConn(ctx, nc, &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain("guest", "guest")})
			succeeds(t, err)
			session, err := c.NewSession(ctx, nil)
			succeeds(t, err)
			test(ctx, t, n, session)
			succeeds(t, c.Close())
		})
	}
}

func TestAnAddressCreatesOnlyTheQueueThatItsUserMeans(t *testing.T) {
	directAndBehindSidecar(t, func(ctx context.Context, t *testing.T, n *Node, s *amqp10.Session) {
		for _, address := range []string{"orders/Subscriptions/mail", "/queue/a/b", "temp-queue://x", "amqp://host/q", "queue://"} {
			if _, err := s.NewReceiver(ctx, address, nil); err == nil {
				t.Errorf("a receiver is attached to %s", address)
			}
			if _, err := s.NewSender(ctx, address, nil); err == nil {
				t.Errorf("a sender is attached to %s", address)
			}
		}
		// The last address is valid because its queue exists by then.
		for _, address := range []string{"queue://jobs%20", "/queue/a%20b", "c%2Fd", "c/d"} {
			_, err := s.NewSender(ctx, address, nil)
			succeeds(t, err)
		}
		var names []string
		for _, q := range queuesOf(n, "shop") {
			names = append(names, q.Name)
		}
		slices.Sort(names)
		if !slices.Equal(names, []string{"a%20b", "c/d", "jobs%20"}) {
			t.Errorf("the queues are %q", names)
		}
	})
}

func TestEverySubscriberOfATopicAddressGetsEachMessage(t *testing.T) {
	directAndBehindSidecar(t, func(ctx context.Context, t *testing.T, _ *Node, s *amqp10.Session) {
		sender, err := s.NewSender(ctx, "topic://orders", nil)
		succeeds(t, err)
		first, err := s.NewReceiver(ctx, "topic://orders", nil)
		succeeds(t, err)
		second, err := s.NewReceiver(ctx, "/topic/orders", nil)
		succeeds(t, err)
		succeeds(t, sender.Send(ctx, amqp10.NewMessage([]byte("order")), nil))
		for _, r := range []*amqp10.Receiver{first, second} {
			_, err := r.Receive(ctx, nil)
			succeeds(t, err)
		}
	})
}

func TestAPresettledMessageMissesOnlyTheFullQueue(t *testing.T) {
	directAndBehindSidecar(t, func(ctx context.Context, t *testing.T, n *Node, s *amqp10.Session) {
		c, err := amqp.Dial("amqp://" + nodetest.Address(n, "amqp") + "/shop")
		succeeds(t, err)
		defer c.Close() //nolint:errcheck // the node stops anyway
		ch, err := c.Channel()
		succeeds(t, err)
		_, err = ch.QueueDeclare("full", true, false, false, false, map[string]any{"x-max-length": 0, "x-overflow": "reject-publish"})
		succeeds(t, err)
		succeeds(t, ch.QueueBind("full", "orders", "amq.topic", false, nil))
		receiver, err := s.NewReceiver(ctx, "topic://orders", nil)
		succeeds(t, err)
		sender, err := s.NewSender(ctx, "topic://orders", nil)
		succeeds(t, err)
		if sender.Send(ctx, amqp10.NewMessage([]byte("rejected")), nil) == nil {
			t.Error("an unsettled message is accepted")
		}
		succeeds(t, sender.Send(ctx, amqp10.NewMessage([]byte("presettled")), &amqp10.SendOptions{Settled: true}))
		m, err := receiver.Receive(ctx, nil)
		succeeds(t, err)
		if body := string(m.GetData()); body != "presettled" {
			t.Errorf("the other queue has %q", body)
		}
	})
}

func TestMQTTAndSTOMPUseTheDefaultVhostUnlessTheyHaveTheirOwn(t *testing.T) {
	c := settings(t, 1)
	c.DefaultVhost = "shop"
	if mqtt, stomp := c.MQTTOptions().Vhost, c.STOMPOptions().Vhost; mqtt != "shop" || stomp != "shop" {
		t.Errorf("the vhosts are %q and %q", mqtt, stomp)
	}
	c.MQTTVhost, c.STOMPVhost = "/", "web"
	if mqtt, stomp := c.MQTTOptions().Vhost, c.STOMPOptions().Vhost; mqtt != "/" || stomp != "web" {
		t.Errorf("their own vhosts are %q and %q", mqtt, stomp)
	}
}
