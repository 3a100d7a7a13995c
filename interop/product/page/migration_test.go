package page

import (
	"fmt"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// migration shows a migration from a second node, which stands in for RabbitMQ.
func (o *operator) migration() {
	o.visit("migration")
	o.shows("No migration runs")
	old := &scene{o.t, harness.StartNode(o.t, harness.Options{})}
	old.put("/api/users/"+escape(nasty), `{"password":"p","tags":""}`)
	old.put("/api/permissions/%2F/"+escape(nasty), `{"configure":".*","write":".*","read":".*"}`)
	ch := old.connect("old-worker", nil)
	old.declare(ch, nasty, nil)
	old.publish(ch, nasty, 12)
	o.scene.put("/api/vhosts/moving", "")
	o.scene.put("/api/migrations/moving",
		fmt.Sprintf(`{"mode":"move","accept_not_carried":".*","from":"%s%%2F","from_admin":"http://%s"}`, old.node.URL(), old.node.Admin))
	o.shows("Forwarding to and from", nasty, "12 ready", "Remaining at RabbitMQ", "old-worker")
	o.check("migration", o.appearances)
	o.scene.put("/api/migrations/moving", `{"mode":"stop"}`)
	o.shows("No migration runs")
}
