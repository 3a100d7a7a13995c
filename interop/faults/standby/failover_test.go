package standby

import (
	"flag"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// go test ./interop/faults/standby -run TakesOver -timeout 40m -v -args -long [-only=KIND]
// [-runs=N] [-seed=S]
var (
	long = flag.Bool("long", false, "longer rounds from a random seed, and a round across versions")
	runs = flag.Int("runs", 0, "number of rounds of each kind")
	seed = flag.Uint64("seed", 0, "seed of the first round, 0 for one from the clock (without -long always the same); later rounds count on from it")
	only = flag.String("only", "", "only this kind: planned, crash, crash-cut, sync or upgrade")
)

// shortSeed selects rounds in which replication is cut during the switchover, and in which one
// primary keeps serving during a failover.
const shortSeed = 19

func TestMain(m *testing.M) {
	flag.Parse()
	os.Exit(harness.Main(m))
}

func TestAStandbyTakesOverFromItsPrimaryAndSessionsResume(t *testing.T) {
	first := uint64(shortSeed)
	n := 1
	much := extent{load: time.Second, rate: 250}
	all := kinds
	if *long || *only == versions.name {
		all = append(slices.Clone(kinds), versions)
	}
	if *long {
		first = uint64(time.Now().Unix() % 1_000_000)
		much = extent{load: 6 * time.Second, rate: 500}
	}
	if *seed != 0 {
		first = *seed
	}
	if *runs > 0 {
		n = *runs
	}
	var lines, rows []string
	for _, k := range all {
		if *only != "" && *only != k.name {
			continue
		}
		for i := range n {
			res := run(t, k, first+uint64(i), much)
			lines, rows = append(lines, res.line()), append(rows, res.row())
			t.Log(res.line())
			if res.err != nil {
				t.Errorf("%s: %v\nreplay: %s", k.name, res.err, res.replay())
			}
		}
	}
	t.Logf("\n%s\n\n%s", strings.Join(lines, "\n"), strings.Join(rows, "\n"))
}
