package harness

import "testing"

// Relay is a proxy in front of one address, whose traffic a test can block in both directions.
type Relay struct {
	proxy *proxy
	gate  *gate
}

// StartRelay forwards connections to target until the test ends.
func StartRelay(t testing.TB, target string) *Relay {
	t.Helper()
	g := newGate()
	p, err := startProxy(target, g, g)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.close)
	return &Relay{proxy: p, gate: g}
}

// Address returns the host and port at which the relay listens.
func (r *Relay) Address() string { return r.proxy.address() }

// Cut blocks all traffic until Heal.
func (r *Relay) Cut() { r.gate.set(cutGate) }

// Heal ends a cut.
func (r *Relay) Heal() { r.gate.set(func(g *gate) { g.cut = false }) }
