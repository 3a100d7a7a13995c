package long

import (
	"context"
	"flag"
	"os"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// go test ./interop/faults/long -count=1 -timeout 40m -v -args -long
var long = flag.Bool("long", false, "full sizes, and the promises about them")

func TestMain(m *testing.M) {
	flag.Parse()
	os.Exit(harness.Main(m))
}

// scaled is a hundredth of n unless -long is given.
func scaled(n int) int {
	if *long {
		return n
	}
	return n / 100
}

// checkAtOrBelow logs a size in bytes. With -long it also fails the test if the size exceeds limit.
func checkAtOrBelow(t *testing.T, what string, got, limit int64) {
	t.Helper()
	t.Logf("%s: %.1f MB (at most %d MB promised)", what, float64(got)/(1<<20), limit>>20)
	if *long && got > limit {
		t.Errorf("%s: %d bytes, over %d", what, got, limit)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// must1 fails the test on an error, and otherwise returns the value. Call it as must1(t)(f()).
func must1(t *testing.T) func(int64, error) int64 {
	return func(v int64, err error) int64 {
		t.Helper()
		must(t, err)
		return v
	}
}

// largest samples the size of a node's data directory until stop is called. stop returns the
// maximum.
func largest(n *harness.Node) (stop func() int64) {
	end, answer := make(chan struct{}), make(chan int64)
	go func() {
		var highest int64
		for {
			if size, err := n.DataBytes(); err == nil {
				highest = max(highest, size)
			}
			select {
			case <-end:
				answer <- highest
				return
			case <-time.After(500 * time.Millisecond):
			}
		}
	}()
	return func() int64 {
		close(end)
		return <-answer
	}
}

func ready(t *testing.T, n *harness.Node) time.Duration {
	t.Helper()
	begin := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), harness.Timeout)
	defer cancel()
	must(t, n.WaitReady(ctx))
	return time.Since(begin)
}
