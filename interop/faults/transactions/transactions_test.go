package transactions

import (
	"flag"
	"os"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// go test ./interop/faults/transactions -timeout 40m -v -args -long [-runs=N] [-seed=S]
var (
	long = flag.Bool("long", false, "forty rounds unless -runs says otherwise")
	runs = flag.Int("runs", 0, "number of rounds")
	seed = flag.Uint64("seed", 0, "seed of the first round, 0 for one from the clock; later rounds count on from it")
)

func TestMain(m *testing.M) {
	flag.Parse()
	os.Exit(harness.Main(m))
}

func TestATransactionIsAtomicWhicheverNodeDies(t *testing.T) {
	first, n := *seed, 4
	if first == 0 {
		first = uint64(time.Now().Unix() % 1_000_000)
	}
	if *long {
		n = 40
	}
	if *runs > 0 {
		n = *runs
	}
	cluster := harness.Start(t, harness.Options{Nodes: 3})
	whole, none := 0, 0
	for i := range n {
		r := newRound(cluster, first+uint64(i))
		err := r.run(t.Context())
		t.Log(r)
		if err != nil {
			t.Fatalf("round %d: %v\nreplay: go test ./interop/faults/transactions -count=1 -v -args -runs=1 -seed=%d", i+1, err, r.seed)
		}
		switch {
		case r.gaveUp:
		case r.happened && r.heard == "":
			whole++
		case !r.happened:
			none++
		}
	}
	if *long && (whole == 0 || none == 0) {
		t.Errorf("%d transactions were done though nobody heard of it, %d came to nothing: the nodes died at other times", whole, none)
	}
}

func TestATornTransactionIsDetected(t *testing.T) {
	before := map[string][]string{"from": {"1", "2"}}
	after := map[string][]string{"from": {"2"}, "to": {"x"}}
	for name, x := range map[string]struct {
		found  map[string][]string
		heard  string
		gaveUp bool
		fails  bool
	}{
		"all":                       {found: after, heard: "done"},
		"nothing":                   {found: before},
		"nothing, given up":         {found: before, heard: "done", gaveUp: true},
		"all, and nobody heard":     {found: after},
		"nothing behind an answer":  {found: before, heard: "done", fails: true},
		"all behind a refusal":      {found: after, heard: "refused", fails: true},
		"all, given up":             {found: after, gaveUp: true, fails: true},
		"the settlement alone":      {found: map[string][]string{"from": {"2"}}, fails: true},
		"the message alone":         {found: map[string][]string{"from": {"1", "2"}, "to": {"x"}}, fails: true},
		"nothing, in another order": {found: map[string][]string{"from": {"2", "1"}}, fails: true},
		"nothing, but one twice":    {found: map[string][]string{"from": {"1", "1", "2"}}, fails: true},
	} {
		r := &round{before: before, after: after, heard: x.heard, gaveUp: x.gaveUp}
		if err := r.compare(x.found); (err != nil) != x.fails {
			t.Errorf("%s: %v", name, err)
		}
	}
}
