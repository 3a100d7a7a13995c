//go:build interop

package migration

import (
	"context"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

func (b brokers) trialTakesNothing(t *testing.T) {
	p := b.pair(t, "trial")
	for _, queue := range []string{"jobs", "audit"} {
		p.declare(p.there, queue, "amq.direct", "job", nil)
	}
	p.importDefinitions()
	p.fill(p.there, "job", 100)
	if out := p.migrate("try"); !strings.Contains(out, "publishes to the default exchange") {
		t.Errorf("the trial does not name its limits:\n%s", out)
	}
	p.fill(p.there, "job", 1500)
	if n := p.take(p.here, "jobs", 1500); n != 1500 {
		t.Errorf("%d different copies have arrived", n)
	}
	p.awaitLength(p.here, "audit", exactly(1500))
	t.Log(p.migrate("status"), p.migrate("stop", "--purge"))
	p.awaitLength(p.here, "audit", exactly(0))
	p.awaitLength(p.there, "jobs", exactly(1600))
	p.awaitNoOwnQueues()
}

func TestProductionOutlastsTheNodeThatHasATrialsQueue(t *testing.T) {
	for _, permitted := range []string{"true", "false"} {
		t.Run("transient queues "+permitted, func(t *testing.T) {
			config := "deprecated_features.permit.transient_nonexcl_queues = " + permitted + "\n"
			nodes := harness.StartConfiguredRabbitMQs(t, slices.Repeat([]string{config}, 3))
			p := brokers{nodes[2], harness.StartNode(t, harness.Options{})}.pair(t, "trial")
			production := nodes[0].URL + p.vhost
			p.declare(production, "jobs", "amq.direct", "job", amqp.Table{"x-queue-type": "quorum"})
			p.importDefinitions()
			p.migrate("try")
			p.fill(production, "job", 10)
			p.awaitLength(p.here, "jobs", exactly(10))
			p.rabbit.Kill9()
			harness.Eventually(t, func(context.Context) error {
				return connected(production, func(ch *amqp.Channel) error { return publish(ch, "amq.direct", "job", amqp.Publishing{}) })
			})
		})
	}
}
