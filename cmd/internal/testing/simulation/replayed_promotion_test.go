package simulation

import (
	"testing"
	"time"
)

// The node's last checkpoint is a standby's. The node has that role until it has replayed its
// promotion.
func TestAPromotedNodeServesAfterACrashWithoutItsFormerPrimary(t *testing.T) {
	Run(t, 4, func(w *World) {
		d := newDisaster(w, repertoire{sizes: smallPairs[:1], manual: 100})
		n := d.Sites[1].Nodes[0]
		n.Stop() // this writes a checkpoint
		n.Start()
		d.AwaitReady()
		d.observeAll()
		d.destroy(d.Sites[0].Nodes...)
		d.Await("the standby is promoted", func() error { return d.say(n, "standby promote --force") })
		d.Must("end the pairing", d.say(n, "standby unpair --force"))
		for range 8 {
			n.Kill()
			n.Start()
			time.Sleep(time.Second)
			d.Await("the node serves clients", func() error { return n.shows("/health/active", true) })
		}
	})
}
