package core_test

import (
	"slices"
	"strconv"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

func guard(number uint64, off bool) *entry.LinkGuard {
	return &entry.LinkGuard{Cluster: coretest.SourceCluster, Guard: entry.Guard{Number: number, Off: off}, Reader: "reader"}
}

func TestOnlyAHigherGuardChangesTheGateUnderFailover(t *testing.T) {
	d := started(t)
	for i, c := range []struct {
		cmd  entry.Command
		want entry.GateState
	}{
		{guard(3, false), entry.GateUp},
		{guard(2, false), entry.GateUp},
		{guard(2, true), entry.GateUp},
		{&entry.LinkGate{Cluster: coretest.SourceCluster, State: entry.GateDegraded}, entry.GateUp},
		{confirmPolicy("p", ".*", "link-confirm", "sync"), entry.GateUp},
		{confirmPolicy("p", ".*", "link-confirm", "sync"), entry.GateUp},
		{&entry.PolicyDelete{Vhost: "/", Name: "p"}, entry.GateUp},
		{guard(4, false), entry.GateDegraded},
		{guard(3, false), entry.GateDegraded},
		{guard(4, true), entry.GateDegraded},
		{&entry.LinkGate{Cluster: coretest.SourceCluster, State: entry.GateOff}, entry.GateOff},
	} {
		d.Control(c.cmd)
		own, standby := d.Machine.Link(), d.Standby().Machine.Link()
		if own.Confirms != c.want || standby.SourceGuard != own.Guard || standby.Guard != (entry.Guard{}) {
			t.Fatalf("step %d: the primary has %+v, want gate %d; the standby has %+v", i, own, c.want, standby)
		}
	}
}

func TestEveryVhostWaitsUnderFailover(t *testing.T) {
	for _, c := range []struct {
		fields  []any
		mode    core.ConfirmMode
		degrade int64
	}{
		{nil, core.ConfirmSync, 0},
		{[]any{"link-on-loss", "block"}, core.ConfirmSync, -1},
		{[]any{"link-confirm", "sync"}, core.ConfirmSync, -1},
		{[]any{"link-confirm", "async"}, core.ConfirmBounded, 0},
		{[]any{"link-confirm", "bounded", "link-on-loss", "degrade(1s)"}, core.ConfirmBounded, 1000},
	} {
		d := started(t)
		d.Control(guard(1, false))
		if c.fields != nil {
			d.Control(confirmPolicy("p", ".*", c.fields...))
		}
		want := []core.Confirm{{Vhost: "/", Mode: c.mode, MaxLag: 5000, Degrade: c.degrade}}
		if got := d.Machine.Confirms(); !slices.Equal(got, want) {
			t.Errorf("%v: %+v, want %+v", c.fields, got, want)
		}
	}
}

func TestARegisterChangesOnlyByCompareAndSwapAndStaysInItsCluster(t *testing.T) {
	d := started(t)
	set := func(name string, revision uint64, value string) *entry.LinkRegister {
		return &entry.LinkRegister{Cluster: coretest.SourceCluster, Name: name, Revision: revision, Value: []byte(value)}
	}
	d.Control(set("r", 2, "early"), set("r", 1, "first"), set("r", 1, "late"), set("r", 2, string(make([]byte, 256<<10))))
	if value, revision := d.Machine.Register("r"); value != "first" || revision != 1 {
		t.Errorf("%q at revision %d", value, revision)
	}
	for i := range 8 {
		d.Control(set(strconv.Itoa(i), 1, "v"))
	}
	if value, _ := d.Machine.Register("7"); value != "" {
		t.Error("a ninth register was stored")
	}
	s := d.Standby()
	s.Own(&entry.LinkRegister{Cluster: coretest.StandbyCluster, Name: "r", Revision: 1, Value: []byte("own")})
	if value, _ := s.Machine.Register("r"); value != "own" {
		t.Errorf("the standby has %q", value)
	}
}

func TestFailoverCommandsDoNothingBelowTheirFeatureLevel(t *testing.T) {
	m := core.New(1)
	data := control(1, guard(1, false), &entry.LinkRegister{Name: "r", Revision: 1})
	if err := m.Apply(2, data, &core.Effects{}); err != nil {
		t.Fatal(err)
	}
	if _, revision := m.Register("r"); revision != 0 || m.Link() != core.New(1).Link() {
		t.Errorf("revision %d, %+v", revision, m.Link())
	}
}
