//go:build interop

package cost

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// instructionSteps is the number of message batches over which instructions are counted. It is
// small, because callgrind becomes slower the longer a Go program runs.
const instructionSteps = 20

// Of Go's runtime, only the functions that work on the program's data are counted. The allocator
// is left to the count of allocations.
var (
	inRuntime   = regexp.MustCompile(`^(runtime\.|internal/runtime/|gogo|gosave)`)
	worksOnData = regexp.MustCompile(`memmove|memequal|typedmem|duff|hash|map|slice|string|conv`)
)

// callgrind writes a numbered file whenever the node is asked for its command line. Unlike the
// processor's counters, it works in any virtual machine, and counts each address separately.
func callgrind(n *harness.Node) []string {
	return []string{
		"valgrind", "--tool=callgrind", "--vgdb=no", "--fair-sched=yes", "--separate-recs=1",
		"--dump-instr=yes", "--dump-line=no", "--compress-pos=no", "--compress-strings=no",
		"--dump-before=net/http/pprof.Cmdline", "--callgrind-out-file=" + n.Log + ".callgrind",
	}
}

// openInstructions counts executed instructions. It rounds the count of each code address down to a
// whole number per message. That removes the timers, whose share grows on a slow host, but also the
// code that runs only once per batch.
func openInstructions(t *testing.T, n *harness.Node) func() counts {
	const messages = instructionSteps * fullBatch
	return func() counts {
		var total float64
		for _, count := range executions(t, nextDump(t, n)) {
			total += messages * math.Floor(count/messages+0.1)
		}
		return counts{"instructions": total}
	}
}

// nextDump returns the counts since its previous call. They fill two files if Go enters the
// handler again after it has grown the stack.
func nextDump(t *testing.T, n *harness.Node) (dump string) {
	profile(t, n, "cmdline")
	files, err := filepath.Glob(n.Log + ".callgrind.*")
	must(t, err)
	for _, file := range files {
		text, err := os.ReadFile(file)
		must(t, err)
		must(t, os.Remove(file))
		dump += string(text)
	}
	return dump
}

// executions returns how often each address of a counted function was executed.
func executions(t *testing.T, dump string) map[string]float64 {
	byAddress := map[string]float64{}
	var counted, isCall bool
	for line := range strings.Lines(dump) {
		if function, ok := strings.CutPrefix(line, "fn="); ok {
			counted = !inRuntime.MatchString(function) || worksOnData.MatchString(function)
		}
		if counted && !isCall && strings.HasPrefix(line, "0x") {
			var address string
			var count float64
			_, err := fmt.Sscan(line, &address, &count)
			must(t, err)
			byAddress[address] += count
		}
		isCall = strings.HasPrefix(line, "calls=") // the next line repeats the callee's cost
	}
	return byAddress
}
