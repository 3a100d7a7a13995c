package simulation

import (
	"net/http"
	"strings"
	"testing"
	"time"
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

// waysToDegrade start a pair whose confirms stop waiting 4 seconds after the loss of the standby.
var waysToDegrade = map[string]func(*World) linkedSites{
	"automatic failover": func(w *World) linkedSites { return addLinkedSites(w, 1, 1, 1).withMemoryStore().start().protect() },
	"policy": func(w *World) linkedSites {
		p := addLinkedSites(w, 1, 1, 1).start()
		p.primary.contact().mustSubmit(http.MethodPut, linkPolicyPath, linkPolicy(`{"link-confirm":"sync","link-on-loss":"degrade(4s)"}`))
		time.Sleep(5 * time.Second)
		return p
	},
}

func TestConfirmsWaitForAStandbyThatABurstHasLeftFarBehind(t *testing.T) {
	runCases(t, waysToDegrade, func(w *World, start func(*World) linkedSites) {
		p := start(w)
		primary, standby := p.primary.contact(), p.standby.contact()
		c := primary.openClient("")
		c.declare("classic", "work")
		w.Network.Host(primary.Name).SetSendBuffer(64 << 10)
		w.Network.LimitBandwidth(primary.Name, standby.Name, 256<<10)
		for range 40 { // 16 seconds of the link
			c.send("work", strings.Repeat("x", 100<<10))
			time.Sleep(10 * time.Millisecond)
		}
		began := time.Now()
		c.store("work", "a job")
		if took := time.Since(began); took < 14*time.Second {
			w.Errorf("the confirm came after %v, before the standby could have the message", took)
		}
	})
}

func TestConfirmsStopWaitingForAStandbyThatAnswersAndStoresNothing(t *testing.T) {
	const hang = 20 * time.Second
	runCases(t, waysToDegrade, func(w *World, start func(*World) linkedSites) {
		p := start(w)
		c := p.primary.contact().openClient("")
		c.declare("classic", "work")
		p.standby.hangDisks(hang)
		began := time.Now()
		c.store("work", "a job")
		w.wantWithin("the confirm", time.Since(began), 6*time.Second)
		time.Sleep(hang)
	})
}
