package node

import (
	"context"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/sidecar"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

func TestASidecarResumesWithTheNewestToken(t *testing.T) {
	t.Parallel()
	n := start(t, settings(t, 1))
	ready(t, n)
	issue := admitTokens(t, n)
	s, err := sidecar.New(sidecar.Options{URLs: []string{nodetest.Address(n, "amqp")}, Logger: nodetest.Logger(t, "sidecar")})
	succeeds(t, err)
	defer s.Shutdown(context.Background()) //nolint:errcheck // it fails only if its context ends
	login := &amqp.PlainAuth{Password: issue("ann", "configure:*/first")}
	c, err := amqp.DialConfig("amqp://sidecar", amqp.Config{SASL: []amqp.Authentication{login}, Dial: s.Dial})
	succeeds(t, err)
	ch, err := c.Channel()
	succeeds(t, err)
	succeeds(t, c.UpdateSecret(issue("ann", "configure:*/second"), ""))
	n.drain.Evict(t.Context(), "node is drained")
	eventually(t, "the connection has resumed", func() bool { return s.Stats().Resumes > 0 })
	_, err = ch.QueueDeclare("second", true, false, false, false, nil)
	succeeds(t, err)
}
