package nodetest

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"sync"
	"testing"
)

// ClosedByBroker is the message with which a node logs its reason to close a client's connection.
const ClosedByBroker = "connection closed by the broker"

// The limits of a test's log. Each kind of line has its own, so that debug lines do not displace
// the others.
const (
	linesMax      = 300
	debugLinesMax = 5000
	closesMax     = 50
	lineBytesMax  = 4 << 10
)

// testLogs has the *testLog of each running test that has asked for a Logger.
var testLogs sync.Map

// Logger returns a logger that records all levels in the test's log, under the given name. If the
// test fails, the end of that log is printed. That happens after the cleanups that are registered
// later, so the log includes the stop of the nodes.
func Logger(t testing.TB, name string) *slog.Logger {
	stored, known := testLogs.LoadOrStore(t, &testLog{})
	log := stored.(*testLog)
	if !known {
		t.Cleanup(func() {
			testLogs.Delete(t)
			if t.Failed() {
				log.print(t.Output(), os.Getenv("UNDERSTUDY_TEST_LOG") == "debug")
			}
		})
	}
	return slog.New(slog.NewTextHandler(namedWriter{log, name}, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

// testLog keeps the newest lines that the nodes of one test have logged.
type testLog struct {
	mu                   sync.Mutex
	written              int // the number of lines so far
	lines, debug, closes tail
}

// line is one record of a test's log.
type line struct {
	number int // orders the lines of all nodes
	name   string
	text   string
}

// tail is the newest lines of one kind.
type tail struct {
	lines   []line
	dropped int
}

func (t *tail) add(l line, limit int) {
	t.lines = append(t.lines, l)
	if len(t.lines) > limit {
		t.lines = t.lines[1:]
		t.dropped++
	}
}

// namedWriter adds the records of one slog.TextHandler to a test's log.
type namedWriter struct {
	log  *testLog
	name string
}

// Write takes exactly one record.
func (w namedWriter) Write(record []byte) (int, error) {
	text := bytes.TrimSuffix(record[:min(len(record), lineBytesMax)], []byte("\n"))
	_, afterTime, _ := bytes.Cut(text, []byte(" "))
	message, isDebug := bytes.CutPrefix(afterTime, []byte("level=DEBUG "))

	log := w.log
	log.mu.Lock()
	defer log.mu.Unlock()
	log.written++
	l := line{number: log.written, name: w.name, text: string(text)}
	if !isDebug {
		log.lines.add(l, linesMax)
		return len(record), nil
	}
	log.debug.add(l, debugLinesMax)
	if bytes.HasPrefix(message, []byte(`msg="`+ClosedByBroker+`"`)) {
		log.closes.add(l, closesMax)
	}
	return len(record), nil
}

// print writes the lines in the order in which they were logged, and then the close reasons.
func (log *testLog) print(to io.Writer, withDebug bool) {
	log.mu.Lock()
	defer log.mu.Unlock()
	shown := log.lines
	title := "the nodes' logs (UNDERSTUDY_TEST_LOG=debug adds the debug lines)"
	if withDebug {
		title = "the nodes' logs"
		shown.dropped += log.debug.dropped
		shown.lines = slices.Concat(shown.lines, log.debug.lines)
		slices.SortFunc(shown.lines, func(a, b line) int { return cmp.Compare(a.number, b.number) })
	}
	shown.print(to, title)
	log.closes.print(to, "the reasons for which clients were closed")
}

func (t *tail) print(to io.Writer, title string) {
	fmt.Fprintf(to, "%s:\n", title)
	if len(t.lines) == 0 {
		fmt.Fprintln(to, "  none")
	}
	if t.dropped > 0 {
		fmt.Fprintf(to, "  (%d earlier lines are left out)\n", t.dropped)
	}
	for _, l := range t.lines {
		fmt.Fprintf(to, "  %s: %s\n", l.name, l.text)
	}
}
