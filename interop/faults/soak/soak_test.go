//go:build interop

package soak

import (
	"cmp"
	"flag"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/encrypted"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

var (
	duration = flag.Duration("for", time.Hour, "the time in which the clients publish their messages if nothing delays them")
	seed     = flag.Uint64("seed", 0, "the seed of the faults; 0 for a random one")
)

// roundLength is the usual time between faults. A short run has shorter rounds.
const roundLength = 150 * time.Second

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func TestAPairLeaksNothingAndLosesNothing(t *testing.T) {
	chosen := cmp.Or(*seed, 1+rand.Uint64N(1_000_000))
	t.Logf("repeat these faults with: make soak T=%v SEED=%d", *duration, chosen)
	random := rand.New(rand.NewPCG(chosen, 0))
	third := max(samplesMin, int(*duration/roundLength)/3) // of the rounds
	length := *duration / time.Duration(3*third)
	r := startRig(t)
	verifyBacklog := r.storeBacklog()
	finishCareless := r.startCareless()
	clients := startTraffic(r)
	messages := max(2, int(length/interval))

	phase := func(name string, faults []fault, rounds int) {
		figures := samples{}
		for _, f := range schedule(faults, rounds, random) {
			r.round(f, random, clients, messages)
			r.sample(figures)
			r.checkBackups()
		}
		lines, err := figures.evaluate()
		t.Logf("after each round with %s:\n%s", name, strings.Join(lines, "\n"))
		if err != nil {
			t.Errorf("with %s:\n%v", name, err)
		}
	}
	phase("a local fault", localFaults, max(2*third, len(localFaults)))
	phase("the fault of a site", siteFaults, third)

	ledger := clients.finish()
	t.Log(ledger)
	if !ledger.OK() {
		t.Errorf("the ledger has violations:\n%s", strings.Join(ledger.Examples, "\n"))
	}
	finishCareless()
	verifyBacklog()
	r.checkCopies()
}

// round injects a fault, and lasts until each flow has carried a number of messages. It ends with
// a protected pair whose primary is at home.
func (r *rig) round(f fault, random *rand.Rand, clients *traffic, messages int) {
	r.t.Logf("%s %s", time.Now().Format(time.TimeOnly), f.name)
	before := clients.counts()
	f.inject(r, random)
	r.awaitRecovery()
	clients.carry(clients.counts(), 1) // every client works with the primary, wherever that is
	r.switchTo(r.home)
	clients.carry(clients.counts(), 1)
	clients.carry(before, messages)
}

// checkCopies requires that all nodes have the same state, and that each backup can be restored.
func (r *rig) checkCopies() {
	r.switchTo(r.home)
	r.command(r.home, "backup", "delete")
	pair := &harness.Pair{Source: r.home.Cluster, Standby: r.away.Cluster}
	must(r.t, pair.WaitEqual(recoveryTimeout))
	r.home.KillAll()
	r.away.KillAll()
	r.t.Log(encrypted.Succeed(r.t, "backup", "verify", "--from", r.backups, "--identity-file", r.backupKey, "--replay"))
}
