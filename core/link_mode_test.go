package core_test

import (
	"fmt"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

func clusterMode(asOf int64, fields ...any) *entry.ReplicationMode {
	return &entry.ReplicationMode{Definition: string(table(fields...)), AsOf: asOf}
}

func TestOnlyAPolicyWithAModeChangesAVhostsMode(t *testing.T) {
	cluster := clusterMode(2, "link-confirm", "sync", "link-on-loss", "degrade(1s)")
	sync, async := confirmPolicy("b", ".*", "link-confirm", "sync"), confirmPolicy("a", ".*", "link-confirm", "async")
	trace, lag := confirmPolicy("a", ".*", "trace", "off"), confirmPolicy("a", ".*", "link-max-lag", "2s")
	const own = "{ sync 5000 1000}"
	for name, c := range map[string]struct {
		commands []entry.Command
		want     string
	}{
		"the cluster's":               {[]entry.Command{cluster, trace}, own + " {/ sync 5000 1000}"},
		"with another key":            {[]entry.Command{cluster, lag}, own + " {/ sync 2000 1000}"},
		"an override":                 {[]entry.Command{cluster, async}, own},
		"an override that blocks":     {[]entry.Command{cluster, sync}, own + " {/ sync 5000 -1}"},
		"behind a policy for traces":  {[]entry.Command{sync, trace}, "{/ sync 5000 -1}"},
		"behind a policy for the lag": {[]entry.Command{sync, lag}, "{/ sync 5000 -1}"},
		"behind another mode":         {[]entry.Command{sync, async}, ""},
		"removed":                     {[]entry.Command{cluster, clusterMode(3)}, ""},
		"an outdated command":         {[]entry.Command{cluster, async, clusterMode(1)}, own},
		"an invalid command":          {[]entry.Command{cluster, async, clusterMode(3, "link-confirm", "never")}, own},
	} {
		d := started(t)
		d.Control(c.commands...)
		if got := fmt.Sprint(d.Machine.Confirms()); got != "["+c.want+"]" {
			t.Errorf("%s: %s, want [%s]", name, got, c.want)
		}
	}
}

func TestTheDefaultModeBlocksOnlyWithoutAutomaticFailover(t *testing.T) {
	d := started(t)
	guard := func(g entry.Guard) {
		d.Control(&entry.LinkGuard{Cluster: coretest.SourceCluster, Guard: g, Reader: "b"})
	}
	expect := func(want string, state entry.GateState) {
		t.Helper()
		if got := fmt.Sprint(d.Machine.Confirms()); got != want || d.Machine.Link().Confirms != state {
			t.Errorf("%s with the gate %v, want %s with %v", got, d.Machine.Link().Confirms, want, state)
		}
	}
	const blocking = "[{ sync 5000 -1} {/ sync 5000 -1}]"
	d.Control(&entry.ReplicationMode{Definition: core.DefaultMode, AsOf: 1})
	expect(blocking, entry.GateOff)
	guard(entry.Guard{Number: 2})
	expect("[{/ sync 5000 0}]", entry.GateDegraded)
	guard(entry.Guard{Number: 4, Off: true})
	expect(blocking, entry.GateOff)
	d.Control(confirmPolicy("p", ".*", "link-confirm", "sync"))
	guard(entry.Guard{Number: 5, Standby: "b"})
	guard(entry.Guard{Number: 6, Off: true})
	expect(blocking, entry.GateUp) // the policy has asked to block
}
