package bridgetest

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/internal/panics"
)

// fault injects one panic at a named point in a bridge's code, and counts the bridge's open
// connections.
type fault struct {
	place    string
	happened atomic.Bool
	open     atomic.Int64
}

func (f *fault) at(place string, due bool) {
	if due && place == f.place && !f.happened.Swap(true) {
		panic("injected")
	}
}

type faultyConn struct {
	net.Conn
	*fault
	closing sync.Once
}

func (c *faultyConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.at("reader", bytes.Contains(p[:n], []byte("body 1")))
	return n, err
}

func (c *faultyConn) Write(p []byte) (int, error) {
	c.at("writer", bytes.Contains(p, []byte("body 1")))
	c.at("handshake", true)
	return c.Conn.Write(p)
}

func (c *faultyConn) Close() error {
	c.closing.Do(func() { c.open.Add(-1) })
	return c.Conn.Close()
}

// supervise runs one shovel against a node, with an injected panic, until stop is called.
func (f *fault) supervise(t *testing.T, n *node.Node, log *slog.Logger, name, value string) (stop func()) {
	var position atomic.Value
	position.Store("")
	s := bridge.New(bridge.Options{
		Logger: log,
		Known: func() map[bridge.Bridge]bool {
			return map[bridge.Bridge]bool{
				{Vhost: "/", Component: bridge.ComponentShovel, Name: name, Value: value, User: "guest", Revision: 1}: true,
			}
		},
		Here: func(string, string, string) (net.Conn, error) {
			conn, err := net.Dial("tcp", nodetest.Address(n, "amqp"))
			if err != nil {
				return nil, err
			}
			f.open.Add(1)
			return &faultyConn{Conn: conn, fault: f}, nil
		},
		Cluster: n.ClusterID,
	})
	s.Connect(faultyStore{fault: f, position: &position})
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { s.Run(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}

func TestAPanicEndsOneRunOfABridgeAndLosesNothing(t *testing.T) {
	n := startNode(t)
	for _, protocol := range []string{"amqp091", "amqp10"} {
		for _, place := range []string{"handshake", "worker", "reader", "writer", "position"} {
			t.Run(protocol+" "+place, func(t *testing.T) {
				t.Parallel()
				checkFault(t, n, protocol, &fault{place: place})
			})
		}
	}
}

func checkFault(t *testing.T, n *node.Node, protocol string, f *fault) {
	const messages = 3
	name := protocol + "-" + f.place
	kind := "classic"
	from := ""
	if f.place == "position" {
		kind, from = "stream", `,"src-consumer-args":{"x-stream-offset":"first"}`
	}
	nodetest.Call(t, n, "PUT", "/api/queues/%2F/"+name, `{"durable":true,"arguments":{"x-queue-type":"`+kind+`"}}`, 201)
	nodetest.Call(t, n, "PUT", "/api/queues/%2F/"+name+".to", `{"durable":true}`, 201)
	for i := range messages {
		nodetest.Call(t, n, "POST", "/api/exchanges/%2F/amq.default/publish",
			fmt.Sprintf(`{"properties":{},"routing_key":%q,"payload":"body %d","payload_encoding":"string"}`, name, i), 200)
	}
	log := panics.Recording(slog.New(slog.NewTextHandler(t.Output(), nil)))
	stop := f.supervise(t, n, log, name,
		fmt.Sprintf(`{"reconnect-delay":1,"src-uri":%q,"src-protocol":%q,"src-queue":%q,"src-address":"/queues/%[3]s",`+
			`"dest-uri":%[1]q,"dest-protocol":%[2]q,"dest-queue":"%[3]s.to","dest-address":"/queues/%[3]s.to"%[4]s}`,
			"amqp://guest:guest@/%2F", protocol, name, from))
	defer stop()
	nodetest.Eventually(t, "the panic is recorded", func() bool { return panics.Recorded(log)[panics.Bridge].Count == 1 })
	nodetest.Call(t, n, "POST", "/api/exchanges/%2F/amq.default/publish",
		fmt.Sprintf(`{"properties":{},"routing_key":%q,"payload":"body %d","payload_encoding":"string"}`, name, messages), 200)
	ctx, cancel := context.WithTimeout(t.Context(), nodetest.Timeout)
	defer cancel()
	got, err := bridge.ReceiveRaw(ctx, "amqp://guest:guest@"+nodetest.Address(n, "amqp"), "amqp091", name+".to", messages+1)
	if err != nil {
		t.Fatal(err)
	}
	for i, m := range got {
		if string(m.Body) != fmt.Sprint("body ", i) {
			t.Errorf("message %d is %q", i, m.Body)
		}
	}
	stop()
	nodetest.Eventually(t, "the connections of both runs are closed", func() bool { return f.open.Load() == 0 })
}

// faultyStore keeps one shovel's position in a stream, and panics in the method that the test has
// chosen.
type faultyStore struct {
	bridge.Store
	fault    *fault
	position *atomic.Value
}

func (s faultyStore) BridgePosition(context.Context, bridge.Bridge) (string, error) {
	s.fault.at("worker", true)
	return s.position.Load().(string), nil
}

func (s faultyStore) StoreBridgePosition(_ context.Context, _ bridge.Bridge, value string) error {
	s.fault.at("position", s.position.Load() != "")
	s.position.Store(value)
	return nil
}
