//go:build interop

package witness

import (
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// invitedPair makes a protected pair with the manual's three commands. No node has a token or a
// certificate.
func invitedPair(t *testing.T) *rig {
	requireNamespaces(t)
	r := &rig{t: t, net: newNetwork(t)}
	r.store = startEtcd(t, r.net.address(third, 1))
	start := func(p party, args ...string) {
		o := harness.Options{
			Nodes:  *size,
			Direct: true,
			Args: append(args, "--link-hold-disk-percent", "100", "--witness", r.store.url,
				"--witness-token-file", r.file(r.store.token)),
			Wrap:     func(*harness.Node) []string { return r.net.enter(p) },
			NodeArgs: func(n *harness.Node) []string { return r.place(p, n) },
		}
		r.sites[p] = harness.Start(t, o)
	}
	start(first, "--groups", "3")
	invitation, _, _ := strings.Cut(r.must(first, "standby", "invite"), "\n")
	start(second, "--pair-file", r.file(invitation))
	r.enable()
	return r
}

func TestThreeCommandsMakeAProtectedPair(t *testing.T) {
	r := invitedPair(t)
	l := r.startTraffic()
	r.sites[first].KillAll()
	l.awaitFailover()
	l.verify()
	r.restart(first)
	r.await(first, "a standby again", func(s status) bool { return s.Role == "standby" })
	r.awaitProtected()
}

func TestADrillTestsTheWitnessAndLeavesThePairProtected(t *testing.T) {
	r := invitedPair(t)
	r.fill(64)
	l := r.startTraffic()
	const exposed = "understudy_link_exposed_seconds_total"
	before, began := r.metric(first, exposed), time.Now()
	report := r.must(second, "standby", "drill")
	t.Logf("the drill took %v, and the pair was exposed for %.1f s", time.Since(began), r.metric(first, exposed)-before)
	if !strings.Contains(report, "the witness honours conditional writes") {
		t.Errorf("the witness was not tested:\n%s", report)
	}
	r.awaitProtected()
	l.awaitProgress()
	l.verify()
}
