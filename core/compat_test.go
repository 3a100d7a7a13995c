package core_test

import (
	"testing"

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
