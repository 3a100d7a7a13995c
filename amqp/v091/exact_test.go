package v091_test

import (
	"testing"
	"time"

	"github.com/understudy-mq/understudy/amqp/internal/brokertest"
)

func TestAnExactSessionContinuesAfterAnyFrame(t *testing.T) {
	brokertest.Program091(7).Interrupt(t, 3*time.Millisecond)
	brokertest.Program091(1<<20).Interrupt(t, 17*time.Millisecond)
}
