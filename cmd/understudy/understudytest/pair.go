package understudytest

import (
	"context"
	"log/slog"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/tools/localpair"
)

// Pair is two sites of three brokers, with automatic failover, behind a sidecar. A broker that crashes loses
// all its connections without notice, and keeps its data.
type Pair struct {
	t    testing.TB
	pair *localpair.Pair
}

// StartPair starts a Pair, and returns once its standby can take over.
func StartPair(t testing.TB) *Pair {
	t.Helper()
	o := localpair.Options{Dir: t.TempDir(), Listen: "127.0.0.1:0", Launch: launcher(t), Logger: logger(t, slog.LevelInfo)}
	pair, err := localpair.Start(t.Context(), o)
	if err != nil {
		t.Fatalf("understudytest: start a pair: %v", err)
	}
	t.Cleanup(pair.Close)
	return &Pair{t, pair}
}

// URL returns the sidecar's AMQP URL, with the credentials of guest. It never changes.
func (p *Pair) URL() string { return p.pair.URL() }

// AdminURL is [Broker.AdminURL] for a running broker of the active site. It changes with the faults.
func (p *Pair) AdminURL() string { return "http://guest:guest@" + p.pair.AdminAddress() }

// KillNode crashes the node that has the most connections. Only one node of the active site may be down.
func (p *Pair) KillNode() {
	p.t.Helper()
	p.do(localpair.KillNode)
}

// LoseSite crashes all nodes of the active site, and returns once the other site has taken over.
func (p *Pair) LoseSite() {
	p.t.Helper()
	p.do(localpair.LoseSite)
}

// SwitchOver makes the sites exchange their roles. All nodes must be running.
func (p *Pair) SwitchOver() {
	p.t.Helper()
	p.do(localpair.SwitchOver)
}

// RaiseAlarm blocks the active site's publishers with a memory alarm.
func (p *Pair) RaiseAlarm() {
	p.t.Helper()
	p.do(localpair.RaiseAlarm)
}

// ClearAlarm undoes RaiseAlarm.
func (p *Pair) ClearAlarm() {
	p.t.Helper()
	p.do(localpair.ClearAlarm)
}

// Repair starts the crashed nodes, ends the alarm, and returns once the standby can take over again.
func (p *Pair) Repair() {
	p.t.Helper()
	p.do(localpair.Repair)
}

func (p *Pair) do(a localpair.Action) {
	p.t.Helper()
	result, err := p.pair.Do(context.Background(), a)
	if err != nil {
		p.t.Fatalf("understudytest: %s: %v", a.Name, err)
	}
	p.t.Log("understudytest: " + result)
}
