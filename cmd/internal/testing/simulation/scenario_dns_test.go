package simulation

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/task"
)

// dnsFaults are the times of a lookup if the first name server is silent, and if all are.
var dnsFaults = map[string]time.Duration{"slow": 5100 * time.Millisecond, "silent": time.Hour}

func (w *World) delayDNS(delay time.Duration) {
	w.Eventf("a lookup takes %v", delay)
	w.dnsDelay.Store(int64(delay))
}

// awaitDNS waits for as long as a node's lookup of a host takes.
func (w *World) awaitDNS(ctx context.Context, host string) error {
	delay := time.Duration(w.dnsDelay.Load())
	if delay == 0 || host == "" || net.ParseIP(host) != nil || task.Sleep(ctx, delay) {
		return nil
	}
	return &net.DNSError{Err: "i/o timeout", Name: host, IsTimeout: true}
}

func TestAPairReconnectsAndFailsOverWithoutDNS(t *testing.T) {
	for name, delay := range dnsFaults {
		t.Run(name, func(t *testing.T) {
			Run(t, 1, func(w *World) {
				p := startWitnessedSites(w, 3)
				clients := p.startClients()
				w.delayDNS(delay)
				for _, n := range w.Nodes() {
					for _, other := range append(Names(w.Nodes()), WitnessName) {
						w.Network.Reset(n.Name, other)
					}
				}
				p.staysStandby(10 * time.Second)
				clients.AwaitProgress()
				p.awaitProtection()
				defer p.isolatePrimary()()
				p.awaitFailover(failoverBound, clients)
			})
		})
	}
}

func TestANodeRestartsWithoutDNS(t *testing.T) {
	for name, delay := range dnsFaults {
		t.Run(name, func(t *testing.T) {
			Run(t, 1, func(w *World) {
				s := w.AddSite("a", 3)
				s.Start()
				w.AwaitReady()
				w.delayDNS(delay)
				n := s.Nodes[0]
				n.Kill()
				began := time.Now()
				n.Start()
				w.AwaitReady()
				n.storeWork(1)
				w.wantWithin("the node's return", time.Since(began), 15*time.Second)
			})
		})
	}
}

func TestAPairFormsWithSlowDNS(t *testing.T) {
	Run(t, 1, func(w *World) {
		w.delayDNS(dnsFaults["slow"])
		startWitnessedSites(w, oneOrThree(w)).startClients().Finish()
	})
}
