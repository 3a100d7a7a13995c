package simulation

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// startBehindSlowNetwork starts a node that hears of its leaders long before it has their entries,
// and returns as soon as the node is ready.
func (n *Node) startBehindSlowNetwork() {
	w := n.world
	for _, peer := range n.Site.Running() {
		w.Network.SetDelay(n.Name, peer.Name, 300*time.Millisecond)
		defer w.Network.LimitBandwidth(peer.Name, n.Name, 64<<10)()
	}
	n.Start()
	for end := time.Now().Add(Timeout); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		if n.shows("/health/ready", true) == nil {
			return
		}
	}
	w.Must("wait until the node is ready", n.shows("/health/ready", true))
}

func TestARestartedStandbyNodeIsReadyOnlyWhenItHasCaughtUp(t *testing.T) {
	Run(t, 2, func(w *World) {
		p := addLinkedSites(w, 1, 3, 2).start()
		p.awaitCaughtUp()
		late := p.standby.Nodes[2]
		late.Stop()
		c := p.primary.contact().openClient("")
		c.declare("classic", "work")
		for range 50 {
			c.store("work", string(make([]byte, 4<<10)))
		}
		hangUp(c.conn)
		p.awaitCaughtUp()
		want := p.standby.appliedIndexes()
		late.startBehindSlowNetwork()
		for _, g := range mustGet[[]api.Group](late, "/api/groups") {
			if g.Applied < want[g.Group] {
				w.Errorf("the node is ready at entry %d of %d in group %d", g.Applied, want[g.Group], g.Group)
			}
		}
	})
}

// The node's state is a standby's until the node applies the promotion, and a standby ignores its
// definitions file.
func TestANodeThatMissedThePromotionStartsAsAPrimary(t *testing.T) {
	file := filepath.Join(t.TempDir(), "definitions.json")
	Run(t, 2, func(w *World) {
		p := addLinkedSites(w, 1, 3, 2).start()
		p.awaitCaughtUp()
		late := p.standby.Nodes[2]
		late.Stop()
		p.primary.killNodes()
		p.standby.contact().awaitSubmit(http.MethodPost, forcedPromotionPath, "")
		w.Must("write the definitions", os.WriteFile(file, []byte(`{"queues":[{"name":"orders","vhost":"/","durable":true}]}`), 0o600))
		late.Config.Standby = false
		late.Config.LoadDefinitions = file
		late.startBehindSlowNetwork()
		if err := late.shows("/health/active", true); err != nil {
			w.Errorf("the node is ready in its former role: %v", err)
		}
		late.awaitText("/api/queues", "orders")
	})
}
