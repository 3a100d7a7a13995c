package simulation

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

// loggedLines is the number of the newest log lines that are always kept for the report of a failed
// run.
const loggedLines = 2000

// debugLogs reports whether the journal keeps all lines, also those of the debug level. The nodes
// always write them, so that this choice cannot change a run.
var debugLogs = os.Getenv("UNDERSTUDY_TEST_LOG") == "debug"

// journal records a run for the report of its failure.
type journal struct {
	title string

	mu       sync.Mutex
	schedule []string // the events that the scenario caused
	lines    []string // the same events, and the nodes' logs
	omitted  int
}

// event records a step of the scenario.
func (j *journal) event(at time.Duration, text string) {
	j.mu.Lock()
	j.schedule = append(j.schedule, fmt.Sprintf("%8.3f  %s", at.Seconds(), text))
	j.mu.Unlock()
	j.log(at, "***", text)
}

func (j *journal) log(at time.Duration, source, text string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if strings.HasPrefix(text, "level=DEBUG") && !debugLogs {
		return
	}
	if len(j.lines) == 2*loggedLines && !debugLogs {
		j.lines = slices.Delete(j.lines, 0, loggedLines)
		j.omitted += loggedLines
	}
	j.lines = append(j.lines, fmt.Sprintf("%8.3f  %-3s  %s", at.Seconds(), source, text))
}

func (j *journal) String() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return fmt.Sprintf("%s\n\nschedule, in simulated seconds:\n%s\n\nlogs, without the first %d lines:\n%s",
		j.title, strings.Join(j.schedule, "\n"), j.omitted, strings.Join(j.lines, "\n"))
}

// journalWriter adds the lines of a log to the record that is printed if the run fails.
type journalWriter struct {
	world  *World
	source string
}

func (j journalWriter) Write(line []byte) (int, error) {
	j.world.journal.log(j.world.elapsed(), j.source, strings.TrimSpace(string(line)))
	return len(line), nil
}
