package node

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// moveByRequest moves a replica as understudy groups move does.
func moveByRequest(t *testing.T, group uint64, from, to *Node) {
	t.Helper()
	move := api.NewMove{Group: group, From: from.cfg.NodeID, To: to.cfg.NodeID}
	eventually(t, "the move begins", func() bool { return from.management.Placement.StartMove(t.Context(), "", move) == nil })
	eventually(t, "the move ends", func() bool { return from.groups.Status(group).Remote })
}

// metricSum adds up the series of a metric over nodes.
func metricSum(t *testing.T, path, name string, nodes ...*Node) (sum float64) {
	t.Helper()
	for _, n := range nodes {
		_, text := nodetest.Ask(t, n, path)
		for line := range strings.Lines(text) {
			if f := strings.Fields(line); len(f) > 1 && (f[0] == name || strings.HasPrefix(f[0], name+"{")) {
				value, err := strconv.ParseFloat(f[len(f)-1], 64)
				succeed(t, err)
				sum += value
			}
		}
	}
	return sum
}

func TestClientsOfANodeWithoutReplicasCountOnce(t *testing.T) {
	simulate(t, func(t *testing.T) {
		full := start(t, settings(t, 1))
		ready(t, full)
		proxy := joinWithoutReplicas(t, full, 2)
		nodetest.NewUser(t, full, "app", ".*", ".*", ".*")
		nodetest.Call(t, proxy, "PUT", "/api/user-limits/app/max-connections", `{"value":2}`, 204)
		nodetest.Call(t, proxy, "PUT", "/api/queues/%2F/q", `{}`, 201)
		for _, n := range []*Node{full, proxy} {
			_, h := nodetest.ChannelAs(t, n, "app")
			_, err := h.Consume("q", "", true, false, false, false, nil)
			succeed(t, err)
			for range 3 {
				succeed(t, h.Publish("", "q", false, false, amqp.Publishing{}))
			}
		}
		for _, c := range []struct {
			path, name string
			want       float64
		}{
			{"/metrics", "rabbitmq_global_messages_received_total", 6},
			{"/metrics", "rabbitmq_global_consumers", 2},
			{"/metrics", "rabbitmq_global_publishers", 2},
			{"/metrics", "rabbitmq_queues", 1},
			{"/metrics/per-object", "rabbitmq_channel_consumers", 2},
		} {
			eventually(t, fmt.Sprint(c.name, " adds up to ", c.want), func() bool {
				return metricSum(t, c.path, c.name, full, proxy) == c.want
			})
		}
		for _, n := range []*Node{full, proxy} {
			if c, err := nodetest.DialAs(n, "app", "secret"); err == nil {
				_ = c.Close()
				t.Errorf("%s has admitted a third connection", n.Name())
			}
		}
		h, err := dial(t, proxy).Channel()
		succeed(t, err)
		eventually(t, "the replica's rates reach the other node", func() bool {
			succeed(t, h.Publish("", "q", false, false, amqp.Publishing{}))
			q, _ := proxy.management.Queue("/", "q", api.Ranges{})
			ofQueue, _ := q.MessageStats["publish_details"].(api.Rate)
			ofVhost, _ := proxy.management.Traffic([]string{"/"}, api.Ranges{}).MessageStats["publish_details"].(api.Rate)
			return ofQueue.Rate > 0 && ofVhost.Rate > 0
		})
	})
}

func TestLookupsOfAMQP10WorkWithoutAReplica(t *testing.T) {
	simulate(t, func(t *testing.T) {
		full := start(t, settings(t, 1))
		ready(t, full)
		proxy := joinWithoutReplicas(t, full, 2)
		ctx, cancel := context.WithTimeout(t.Context(), nodetest.Timeout)
		defer cancel()
		conn, err := dial10(ctx, proxy, "/")
		succeed(t, err)
		defer conn.Close()
		s, err := conn.NewSession(ctx, nil)
		succeed(t, err)
		settled := amqp10.SenderSettleModeSettled
		requests, err := s.NewSender(ctx, "/management", &amqp10.SenderOptions{Name: "pair", SettlementMode: &settled})
		succeed(t, err)
		responses, err := s.NewReceiver(ctx, "/management", &amqp10.ReceiverOptions{Name: "pair", RequestedSenderSettleMode: &settled})
		succeed(t, err)
		ask := func(method, path string, body any, want string) {
			t.Helper()
			succeed(t, requests.Send(ctx, &amqp10.Message{
				Value:      body,
				Properties: &amqp10.MessageProperties{MessageID: "id", To: &path, Subject: &method},
			}, nil))
			m, err := responses.Receive(ctx, nil)
			succeed(t, err)
			succeed(t, responses.AcceptMessage(ctx, m))
			if got := fmt.Sprint(*m.Properties.Subject, " ", m.Value); !strings.Contains(got, want) {
				t.Errorf("%s %s: %s, want %s", method, path, got, want)
			}
		}
		ask("PUT", "/queues/q", map[string]any{}, "replicas:[understudy@1]")
		ask("POST", "/bindings", map[string]any{"source": "amq.direct", "destination_queue": "q", "binding_key": "k"}, "204")
		ask("GET", "/bindings?src=amq.direct&dstq=q&key=k", amqp10.Null{}, "binding_key:k")
		relay, err := s.NewSender(ctx, "", nil)
		succeed(t, err)
		succeed(t, relay.Send(ctx, &amqp10.Message{
			Value:      "x",
			Properties: &amqp10.MessageProperties{To: new("/exchanges/amq.direct/k")},
		}, nil))
		ask("GET", "/queues/q", amqp10.Null{}, "message_count:1")
		ask("GET", "/api/queues/%2F/q", amqp10.Null{}, `"messages":1`)
	})
}

func TestAnAlarmBlocksOnlyTheVhostsOnItsNode(t *testing.T) {
	simulate(t, func(t *testing.T) {
		first, gauge := startGauged(t, settings(t, 1))
		ready(t, first)
		second := joinWithoutReplicas(t, first, 2)
		nodetest.Call(t, first, "PUT", "/api/vhosts/far", `{}`, 201)
		moveByRequest(t, nodetest.VhostOf(t, first, "far").Group, first, second)
		gauge.now.Store(&lowOnDisk)
		eventually(t, "the other node blocks the vhost on the first", func() bool {
			_, yes := second.broker.Flow().Blocked("/")
			return yes
		})
		if reason, yes := second.broker.Flow().Blocked("far"); yes {
			t.Errorf("a vhost on a node without alarms is blocked: %s", reason)
		}
		gauge.now.Store(&well)
		eventually(t, "the block ends", func() bool {
			_, yes := second.broker.Flow().Blocked("/")
			return !yes
		})
	})
}
