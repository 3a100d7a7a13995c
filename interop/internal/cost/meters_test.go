//go:build interop

package cost

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// counts are numbers of events, by their name in the report.
type counts map[string]float64

// A meter counts one kind of cost, such as system calls, in an unmodified binary. Meters would
// disturb each other, so each has its own run.
type meter struct {
	// wrap returns the command that runs a node. It may be nil.
	wrap func(*harness.Node) []string
	// open returns a function that counts the events since its previous call.
	open func(*testing.T, *harness.Node) func() counts
	// windows is the number of readings, and steps the number of message batches between two of them.
	windows, steps int
}

var (
	instructions = meter{wrap: callgrind, open: openInstructions, windows: 3, steps: instructionSteps}
	allocations  = meter{open: openAllocations, windows: 200, steps: 2}
	systemCalls  = meter{wrap: strace, open: openSystemCalls, windows: 100, steps: 4}
)

func profile(t *testing.T, n *harness.Node, name string) []byte {
	text, err := n.Do(t.Context(), http.MethodGet, "/debug/pprof/"+name, nil)
	must(t, err)
	return text
}

func openAllocations(t *testing.T, n *harness.Node) func() counts {
	var total float64
	read := func() float64 {
		previous := total
		_, text, _ := strings.Cut(string(profile(t, n, "heap?debug=1")), "# Mallocs = ")
		_, err := fmt.Sscan(text, &total)
		must(t, err)
		return total - previous
	}
	own := read() // the allocations of a reading itself
	for range 20 {
		own = min(own, read())
	}
	return func() counts { return counts{"allocations": read() - own} }
}

// timedCalls are the system calls whose number depends on timing: those of Go's runtime and of read
// pacing.
const timedCalls = "futex,nanosleep,sched_yield,epoll_pwait,madvise,mmap,setsockopt"

// strace leaves out failed calls, because only timing decides whether a read finds a socket empty.
func strace(n *harness.Node) []string {
	return []string{
		"strace", "-D", "-f", "-y", "-z", "-s0", "--seccomp-bpf", "--signal=none", "--trace=!" + timedCalls, "-o", n.Log + ".strace",
	}
}

var callPatterns = map[string]*regexp.Regexp{
	"system calls":   regexp.MustCompile(`^\d+ +\w+\(`),
	"syncs":          regexp.MustCompile(`^\d+ +\w*sync\w*\(`),
	"network writes": regexp.MustCompile(`^\d+ +(write|send)\w*\(\d+<socket:`),
}

func openSystemCalls(t *testing.T, n *harness.Node) func() counts {
	trace, err := os.Open(n.Log + ".strace")
	must(t, err)
	t.Cleanup(func() { _ = trace.Close() })
	return func() counts {
		text, err := io.ReadAll(trace)
		must(t, err)
		calls := counts{}
		for name, pattern := range callPatterns {
			calls[name] = 0
			for line := range strings.Lines(string(text)) {
				if pattern.MatchString(line) && !strings.Contains(line, "[eventfd]") { // the scheduler's wake-ups
					calls[name]++
				}
			}
		}
		return calls
	}
}
