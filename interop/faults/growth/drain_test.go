package growth

import (
	"context"
	"fmt"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/harness"
)

func TestGrowthCase04ADrainUnderLoadEmptiesTheNodeAndLosesNothing(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Spare: 1, Direct: true, Args: []string{"--groups", "3"}})
	o, drained := operator{t, c.Node(1)}, c.Node(2)
	loads := loadVhosts(t, 3, c.Members()...)
	o.isRefused("members drain 2", "add a node first")
	must(t, c.Join(t.Context(), 4))
	must(t, harness.Await(harness.Patience, func(context.Context) error { // once node 4 has told its settings
		_, err := o.try("members drain 2")
		return err
	}))
	if out := o.run("members drain 2 --json"); !strings.Contains(out, `"done":true`) {
		t.Errorf("a repeated drain prints %s", out)
	}
	o.run("groups balance off") // leaders are evened at a slow pace
	o.settle(harness.Patience, threeAmong(1, 3, 4))
	must(t, harness.Await(harness.Patience, func(ctx context.Context) error {
		groups, err := drained.Groups(ctx)
		for id, g := range groups {
			if id == 0 && g.Role != "learner" || id > 0 && g.Role != "remote" {
				return fmt.Errorf("node 2 is a %s of group %d", g.Role, id)
			}
		}
		return err
	}))
	if client, err := amqp.Dial(drained.URL()); err == nil || drained.Ready(t.Context()) {
		t.Errorf("the drained node is ready, or admits a client: %v, %v", client, err)
	}
	loads.advance()
	o.run("members remove 2")
	drained.Kill9()
	loads.finish()
}
