package simulation

import (
	"path"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
)

// The node cannot export its unreplicated messages, so it must keep its files until the operator follows its advice.
func TestADamagedNodeThatMissedItsSitesRejoinNamesTheRemedy(t *testing.T) {
	Run(t, 2, func(w *World) {
		a, b := w.AddSite("a", 3), w.AddSite("b", 1)
		w.AddWitness()
		ByToken(w, a, b)
		w.AwaitReady()
		w.EnableFailover(a)

		n := Pick(w.Random("node"), a.Nodes)
		n.Stop()
		store := path.Join(dataDir, datadir.StoreDir)
		files, err := n.disk.List(store)
		w.Must("list the store", err)
		for _, name := range files {
			if path.Ext(name) == ".sst" {
				w.Must("remove a table", n.disk.Remove(path.Join(store, name)))
			}
		}
		n.lostState = true
		w.Await("site b has taken over", func() error { return switchoverCommand(b.contact()) })
		time.Sleep(20 * time.Second)
		n.Start()
		time.Sleep(time.Minute)
		w.Must("the advice", n.shows("/health/ready", false, "now belong to another cluster", "Keep the old directory"))
		w.AwaitPair()
		w.AwaitReady()
	})
}

// The other site never learns the proxy's address, so the proxy's own site must bring it in.
func TestAProxyThatMissedTwoSwitchoversRejoinsASiteOfOneVoter(t *testing.T) {
	Run(t, 1, func(w *World) {
		a, b := w.AddSite("a", 1), w.AddSite("b", 1)
		proxy := b.AddJoiner()
		proxy.Config.Role = config.RoleProxy
		w.AddWitness()
		ByToken(w, a, b)
		w.AwaitReady()
		w.EnableFailover(a)

		proxy.Kill()
		w.Await("site b has taken over", func() error { return switchoverCommand(b.contact()) })
		w.Await("site a has taken over again", func() error { return switchoverCommand(a.contact()) })
		proxy.Start()
		w.AwaitPair()
	})
}
