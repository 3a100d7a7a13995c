package growth

import (
	"flag"
	"os"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

var (
	long = flag.Bool("long", false, "the documented sizes")
	runs = flag.Int("runs", 0, "rounds of the tests that have rounds; 0 for their default")
	seed = flag.Uint64("seed", 1, "seed of the loads and the faults")
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
