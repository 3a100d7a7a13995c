package simulation

import (
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/config"
)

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
