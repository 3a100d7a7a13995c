//go:build interop

package devices

import (
	"os"
	"slices"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/programs"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

// programs/fleet.py checks the messages, retained messages and wills.
func TestMQTTKeepsItsGuaranteesOverKillsAndAFailover(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	client := programs.Paho(t)
	witness, _ := harness.StartWitness(t)
	pair := harness.StartPair(t, harness.PairOptions{Nodes: 3, Direct: true, FrontEnds: true, Args: append(witness, "--groups", "3")})
	check(pair.Protect(10 * time.Second))
	var addresses []string
	for _, n := range slices.Concat(pair.Source.Members(), pair.Standby.Members()) {
		addresses = append(addresses, n.MQTT)
	}
	fleet := client.Start(t, nil, "fleet", addresses...)
	do := func(command string) {
		t.Helper()
		fleet.Tell(command)
		fleet.Says("done: " + command)
	}
	do("progress")
	group, err := pair.Source.BusiestGroup(t.Context())
	check(err)
	// kill kills and restarts the leader of the clients' Raft group, or a node after it.
	kill := func(site *harness.Cluster, offset int) {
		leader, _, err := site.WaitLeader(group, harness.Timeout)
		check(err)
		n := site.Node((leader-1+offset)%3 + 1)
		do("wills " + n.MQTT)
		n.Kill9()
		do("progress")
		check(n.Start())
		check(site.WaitReady(harness.Timeout))
	}
	for _, offset := range []int{0, 1, 0, 2} {
		kill(pair.Source, offset)
	}
	check(pair.WaitProtected(harness.Timeout))
	for _, n := range pair.Source.Members() {
		do("wills " + n.MQTT)
	}
	pair.Source.KillAll()
	do("progress")
	kill(pair.Standby, 0)
	do("verify")
	summary, _ := fleet.Line()
	t.Log(summary)
	fleet.Ends()
	check(pair.Standby.Fingerprints(harness.Timeout))
}
