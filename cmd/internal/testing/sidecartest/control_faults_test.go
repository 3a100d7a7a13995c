package sidecartest

import (
	"context"
	"fmt"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

var (
	parties   = []string{"application", "sidecar", "path", "balancer", "dns", "login", "node", "site"}
	manners   = []string{"dead", "silent", "slow", "stranger"}
	durations = []time.Duration{time.Second, 8 * time.Second, time.Minute, 500 * time.Second, 2000 * time.Second}
)

// fault is one cell of the proof.
type fault struct {
	party, manner string
	after, lasts  time.Duration
}

func (f fault) String() string {
	return fmt.Sprintf("%s-%s-%.0f", f.party, f.manner, f.lasts.Seconds())
}

// alarm is the fault in which the nodes block all publishers.
func alarm(after, lasts time.Duration) fault { return fault{"memory", "full", after, lasts} }

// outlastsHeartbeats reports whether a fault freezes the application's host until its connections time out.
func (f fault) outlastsHeartbeats() bool {
	return (f.party == "application" || f.party == "sidecar") && f.manner == "silent" && f.lasts >= time.Minute
}

// strike begins a fault at a hop.
func (w *world) strike(h *hop, manner string) (end func()) {
	switch manner {
	case "dead":
		return h.cut(defect{refuses: true})
	case "silent":
		return h.begin(defect{holdsUp: true, holdsDown: true})
	case "slow":
		return h.begin(defect{delay: 2500 * time.Millisecond})
	}
	return h.cut(defect{leadsTo: nodetest.Address(w.stranger, "amqp")})
}

// inflict causes a fault, and returns when it is over.
func (w *world) inflict(f fault) {
	w.beBusy()
	defer w.beBusy()
	switch f.party {
	case "application":
		defer w.failApplication(f.manner)()
	case "sidecar":
		defer w.failSidecar(f.manner)()
	case "path":
		if f.manner == "silent" { // the other parties fall silent in both directions
			defer w.path.begin(defect{holdsDown: true})()
		} else {
			defer w.strike(w.path, f.manner)()
		}
	case "balancer":
		defer w.strike(w.balancer, f.manner)()
	case "dns", "login": // only a new connection needs these, and a stall makes only the sidecar open one
		defer w.strike(map[string]*hop{"dns": w.dns, "login": w.login}[f.party], f.manner)()
		w.stall()
	case "memory":
		w.alarm.Store(true)
		defer w.alarm.Store(false)
	case "node":
		defer w.failNode(f.manner)()
	case "site":
		defer w.failSite(f.manner)()
	}
	time.Sleep(f.lasts)
}

// stall holds the bytes of the open connections for a while, and lets new connections pass.
func (w *world) stall() {
	old := w.flows.Swap(newHop())
	time.AfterFunc(4*time.Second, old.begin(defect{holdsUp: true, holdsDown: true}))
}

func (w *world) failApplication(manner string) (end func()) {
	switch manner {
	case "dead": // during an outage, in which messages arrive for it
		time.AfterFunc(2*time.Second, w.path.cut(defect{refuses: true}))
		time.Sleep(500 * time.Millisecond)
		return w.local.cut(defect{refuses: true, killsCallers: true})
	case "stranger": // another process takes its place at once
		return w.local.cut(defect{})
	}
	return w.strike(w.local, manner)
}

// failSidecar also strikes the direct connections, as the same fault of a plain proxy would.
func (w *world) failSidecar(manner string) (end func()) {
	old := w.current.Load()
	switch manner {
	case "dead":
		end = w.local.cut(defect{refuses: true})
		w.flows.Swap(newHop()).cut(defect{refuses: true})
		w.diedWithInput = w.diedWithInput || old.Stats().BufferedBytes > 0
		kill(old)
		w.newSidecar()
	case "stranger": // a new process takes over, as in an upgrade
		w.newSidecar()
		go old.Drain(context.WithoutCancel(w.running)) //nolint:errcheck // the queues show any loss
		end = func() {}
	default:
		near, far := w.strike(w.local, manner), w.strike(w.path, manner)
		end = func() {
			near()
			far()
		}
	}
	return end
}

func (w *world) failNode(manner string) (end func()) {
	if manner == "silent" || manner == "slow" {
		return w.strike(w.hosts[0], manner)
	}
	ends := []func(){w.strike(w.balancer, "dead"), w.strike(w.hosts[0], manner)} // a stranger gets only the learned address
	w.stopPrimary()
	return func() {
		w.n = w.start(w.settings)
		w.active.Store(w.n)
		for _, end := range ends {
			end()
		}
	}
}

// failSite loses the primary for ever. The fault ends with the promotion of a standby that lags.
func (w *world) failSite(manner string) (end func()) {
	w.active.Store(nil) // the feeder is a direct client, whose last messages would be lost
	time.Sleep(time.Second)
	nodetest.Stop(w.T, w.standby)
	time.Sleep(lag)
	w.beBusy()
	over := w.strike(w.hosts[0], manner)
	if manner != "slow" {
		w.stopPrimary()
	}
	return func() {
		w.hosts[0].cut(defect{refuses: true})
		over()
		if manner == "slow" {
			w.stopPrimary()
		}
		w.n = w.start(w.otherSettings)
		nodetest.Call(w.T, w.n, "POST", "/api/link/promote?force=true", "", 200)
		w.active.Store(w.n)
	}
}

func (w *world) stopPrimary() {
	w.active.Store(nil)
	nodetest.Stop(w.T, w.n)
}
