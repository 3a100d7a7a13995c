package core_test

import (
	"testing"

	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

//lint:file-ignore SA1019 This file tests the deprecated names.

func TestDeprecatedQueriesReturnTheMachinesState(t *testing.T) {
	d := started(t)
	d.Batch(1, publish("a"), &entry.Consume{Ref: ref, Queue: "q"}, &entry.Attach{Vhost: "/", Key: "named", Expiry: 60})
	m := d.Machine
	if publishers, consumers := m.ClientsOf(1); publishers != 1 || consumers != 1 {
		t.Errorf("%d publishers and %d consumers, want one of each", publishers, consumers)
	}
	if attached, detached := m.NamedSessions(); attached != 1 || detached != 0 {
		t.Errorf("%d attached and %d detached, want 1 and 0", attached, detached)
	}
	if m.AccessGeneration() != m.AccessVersion() || m.VhostsGeneration() != m.VhostsVersion() {
		t.Error("the generations differ from the versions")
	}
}

func TestDeprecatedGatesShowTheFence(t *testing.T) {
	d := started(t)
	d.Control(&entry.ClusterInit{ID: coretest.SourceCluster})
	d.Control(&entry.LinkFence{Cluster: coretest.SourceCluster, Switch: "s", Hosts: "h"})
	if l := d.Machine.Link(); !l.Gate.Holds() || l.Gate != l.Fence {
		t.Errorf("the source has %+v", l)
	}
	if l := d.Standby().Machine.Link(); !l.SourceGate.Holds() || l.SourceGate != l.SourceFence {
		t.Errorf("the standby has %+v", l)
	}
}
