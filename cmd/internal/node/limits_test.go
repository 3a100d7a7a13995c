package node

import (
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// cappedSession asks for a longer session expiry than the node allows.
func cappedSession(t *testing.T) *Node {
	n := serving(t, settings(t, 1))
	client, err := nodetest.DialConfig("amqp://guest:guest@"+address(n, protocolAMQP), amqp091.Config{
		Properties: amqp091.Table{"x-session-id": "s", "x-session-expiry": n.cfg.SessionExpiryMax + 1},
	})
	succeed(t, err)
	t.Cleanup(func() { _ = client.Close() })
	return n
}
