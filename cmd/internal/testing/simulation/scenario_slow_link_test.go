package simulation

import (
	"math/rand/v2"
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
var waysToDegrade = map[string]func(linkedSites){
	"automatic failover": func(p linkedSites) { p.withMemoryStore().start().protect() },
	"policy":             func(p linkedSites) { p.start().requireSync("degrade(4s)") },
}

// narrowLink limits the bandwidth from each node of the primary to each node of the standby.
func (p linkedSites) narrowLink(bytesPerSecond int) {
	for _, from := range p.primary.Nodes {
		p.Network.Host(from.Name).SetSendBuffer(64 << 10)
		for _, to := range p.standby.Nodes {
			p.Network.LimitBandwidth(from.Name, to.Name, bytesPerSecond)
		}
	}
}

// burst publishes messages that cannot be compressed, without waiting for their confirms.
func (c scriptedClient) burst(messages, size int) {
	body := make([]byte, size)
	for i := range messages {
		_, _ = rand.NewChaCha8([32]byte{byte(i)}).Read(body)
		c.send("work", string(body))
		time.Sleep(10 * time.Millisecond)
	}
}

// The default vhost is synchronous, and its single message competes with every group's burst.
func TestConfirmsWaitForAStandbyThatBurstsHaveLeftFarBehind(t *testing.T) {
	type bursts struct {
		nodes, groups, messages, size int
		compressed                    bool
	}
	cases := map[string]bursts{
		"small entries":  {nodes: 1, groups: 1, messages: 20, size: 100 << 10},
		"three nodes":    {nodes: 3, groups: 4, messages: 1, size: 500_000},
		"several groups": {nodes: 1, groups: 4, messages: 1, size: 500_000},
		"compressed":     {nodes: 1, groups: 4, messages: 1, size: 500_000, compressed: true},
	}
	for name, start := range waysToDegrade {
		t.Run(name, func(t *testing.T) {
			runCases(t, cases, func(w *World, b bursts) {
				p := addLinkedSites(w, b.nodes, 1, b.groups)
				p.standby.Nodes[0].Config.LinkCompress = b.compressed
				start(p)
				var clients []scriptedClient
				for _, vhost := range p.primary.vhostPerGroup() {
					c := p.primary.contact().openClient(vhost)
					c.declare("classic", "work")
					clients = append(clients, c)
				}
				p.awaitCaughtUp()
				p.narrowLink(128 << 10)
				for _, c := range clients {
					c.burst(b.messages, b.size)
				}
				clients[0].store("work", "a job")
				p.cutLink()
				p.standby.contact().awaitWorkCount(b.messages + 1)
			})
		})
	}
}

// Each group's burst fills the link's queue for several seconds, in which the other groups' streams are silent.
func TestConfirmsWaitForAStandbyBehindADeepBuffer(t *testing.T) {
	runCases(t, waysToDegrade, func(w *World, start func(linkedSites)) {
		p := addLinkedSites(w, 1, 1, 2)
		start(p)
		primary, standby := p.primary.contact(), p.standby.contact()
		var clients []scriptedClient
		for _, vhost := range p.primary.vhostPerGroup() {
			c := primary.openClient(vhost)
			c.declare("classic", "work")
			clients = append(clients, c)
		}
		p.awaitCaughtUp()
		interruptions := standby.timesLogged("replication is interrupted")
		w.Network.LimitBandwidth(primary.Name, standby.Name, 48<<10)
		for _, c := range clients {
			c.burst(1, 500_000)
		}
		clients[0].store("work", "a job")
		if got := standby.timesLogged("replication is interrupted") - interruptions; got > 0 {
			w.Errorf("the standby has given up %d reads", got)
		}
		p.cutLink()
		standby.awaitWorkCount(2)
	})
}

// On a narrow link, the entry that the standby cannot store keeps arriving.
func TestConfirmsStopWaitingForAStandbyThatAnswersAndStoresNothing(t *testing.T) {
	const hang = 20 * time.Second
	type entry struct {
		size  int
		bound time.Duration
	}
	cases := map[string]entry{"small": {10, 6 * time.Second}, "large": {300 << 10, 16 * time.Second}}
	for name, start := range waysToDegrade {
		t.Run(name, func(t *testing.T) {
			runCases(t, cases, func(w *World, e entry) {
				p := addLinkedSites(w, 1, 1, 1)
				start(p)
				c := p.primary.contact().openClient("")
				c.declare("classic", "work")
				time.Sleep(5 * time.Second) // the standby stores its feature level, under a lock that would stop simulated time
				p.narrowLink(128 << 10)
				p.standby.hangDisks(hang)
				began := time.Now()
				c.store("work", strings.Repeat("x", e.size))
				w.wantWithin("the confirm", time.Since(began), e.bound)
				time.Sleep(hang)
			})
		})
	}
}
