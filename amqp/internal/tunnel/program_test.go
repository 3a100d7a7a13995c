package tunnel_test

import (
	"testing"
	"time"

	"github.com/understudy-mq/understudy/amqp/internal/brokertest"
)

func TestAProgramObservesTheSameThroughATunnel(t *testing.T) {
	brokertest.Program10(7).Interrupt(t, 7*time.Millisecond)
	brokertest.Program10(1<<20).Interrupt(t, time.Second)
}
