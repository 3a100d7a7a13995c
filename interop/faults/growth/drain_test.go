package growth

import (
	"context"
	"fmt"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

func TestADrainUnderLoadEmptiesTheNodeAndLosesNothing(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Spare: 1, Direct: true, Args: []string{"--groups", "3"}})
	o, drained := operator{t, c.Node(1)}, c.Node(2)
	loads := loadVhosts(t, 3, c.Members()...)
	o.isRefused("nodes drain 2", "add a node first")
	must(t, c.Join(t.Context(), 4))
	harness.Eventually(t, func(context.Context) error { // succeeds once node 4 has reported its settings
		_, err := o.try("nodes drain 2")
		return err
	})
	if out := o.run("nodes drain 2 --json"); !strings.Contains(out, `"done":true`) {
		t.Errorf("a repeated drain prints %s", out)
	}
	o.run("groups balance off") // balancing the leaders would take long
	o.settle(harness.Timeout, threeAmong(1, 3, 4))
	harness.Eventually(t, func(ctx context.Context) error {
		groups, err := drained.Groups(ctx)
		for id, g := range groups {
			if (id == 0 && g.Role != "learner") || (id > 0 && g.Role != "remote") {
				return fmt.Errorf("node 2 is a %s of group %d", g.Role, id)
			}
		}
		return err
	})
	if client, err := amqp.Dial(drained.URL()); err == nil || drained.Ready(t.Context()) {
		t.Errorf("the drained node is ready, or admits a client: %v, %v", client, err)
	}
	loads.advance()
	metrics, err := o.node.Metrics(t.Context())
	if seconds := metrics["understudy_group_apply_seconds_total"]; seconds <= 0 {
		t.Errorf("node 1 has applied entries for %v s (error: %v)", seconds, err)
	}
	o.run("nodes delete 2")
	drained.Kill9()
	loads.finish()
}
