package bench

import (
	"fmt"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// TestDurabilityClasses compares the confirm latencies of the durability classes "memory" and
// "durable", on disks whose syncs take 4 ms longer.
func TestDurabilityClasses(t *testing.T) {
	l := named("lib3-500")
	o := harness.Options{Direct: true, Wrap: always(harness.Delaying("fsync,fdatasync", 4*time.Millisecond))}
	classes := []string{"memory"}
	if *measuring {
		o.Nodes, classes = l.nodes, []string{"disk", "memory"}
	}
	var all []*condition
	for _, sync := range classes {
		c := harness.Start(t, o)
		must(t, c.Node(1).Put(t.Context(), "/api/global-parameters/placement", fmt.Sprintf(`{"value":{"default":{"sync":%q}}}`, sync)))
		all = append(all, &condition{name: "sync: " + sync, load: l, broker: nodes{c}})
	}
	alternate(t, all...)
}
