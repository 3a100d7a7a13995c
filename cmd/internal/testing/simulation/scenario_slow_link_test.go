package simulation

import (
	"strings"
	"testing"
)

func TestAnEntryThatTakesSecondsToCrossTheLinkIsReplicated(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 1, 1, 1).start()
		primary := p.primary.contact()
		w.Network.LimitBandwidth(primary.Name, p.standby.contact().Name, 32<<10)
		c := primary.openClient("")
		c.declare("classic", "work")
		c.store("work", strings.Repeat("x", 200<<10))
		p.awaitCaughtUp()
	})
}
