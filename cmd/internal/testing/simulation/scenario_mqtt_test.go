package simulation

import (
	"testing"
	"time"
)

func TestMQTTSessionsSurviveNodeKillsAndAutomaticFailovers(t *testing.T) {
	Run(t, 2, func(w *World) {
		random := w.Random("scenario")
		ProtectedPair(3, ByToken)(w)
		clients := MQTT(w)
		for _, n := range w.Nodes() { // so that every fault interrupts some handshakes
			w.Network.SetDelay("clients", n.Name, 150*time.Millisecond)
		}
		lose := func(nodes ...*Node) {
			clients.AwaitProgress()
			time.Sleep(Between(random, 0, time.Second))
			how := Pick(random, []func(*Node){(*Node).Kill, (*Node).Crash, (*Node).PowerOff})
			for _, n := range nodes {
				how(n)
			}
			clients.AwaitProgress()
			nodes[0].Site.Start()
		}
		for _, n := range w.Sites[0].Nodes {
			lose(n)
			w.AwaitReady()
		}
		for _, primary := range w.Sites {
			w.AwaitProtected(primary)
			lose(primary.Nodes...)
		}
		w.AwaitProtected(w.Sites[0])
		clients.Finish()
		w.Check(EqualReplicas)
	})
}
