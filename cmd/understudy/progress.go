package main

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
)

// instant formats a time in UTC, as --at accepts it. The zero time is empty.
func instant(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return moment(t.UnixMilli())
}

// inBytes formats a size with a binary unit.
func inBytes(n int64) string {
	const step = 1024
	size, unit := float64(n), 0
	for size >= step && unit < 4 {
		size, unit = size/step, unit+1
	}
	if unit == 0 {
		return fmt.Sprintf("%d B", n)
	}
	return fmt.Sprintf("%.1f %ciB", size, "KMGT"[unit-1])
}

// counted returns a number with its noun: "1 policy", "2 policies".
func counted(n int, noun string) string {
	if stem, y := strings.CutSuffix(noun, "y"); n != 1 && y {
		noun = stem + "ies"
	} else if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}

// progressPause is the minimum time between two lines of progress.
const progressPause = 2 * time.Second

// progress returns a callback that reports bytes done of a total. On a terminal it reuses one line.
func progress(out *os.File, what string) func(done, total int64) {
	began := time.Now()
	shown := time.Now()
	screen := isScreen(out)
	return func(done, total int64) {
		long := time.Since(began) > progressPause
		if !long || time.Since(shown) < progressPause && done < total {
			return
		}
		shown = time.Now()
		line := fmt.Sprintf("%s: %s of %s", what, inBytes(done), inBytes(total))
		switch {
		case !screen:
			fmt.Fprintln(out, line)
		case done == total:
			fmt.Fprintf(out, "\r%s\x1b[K\n", line)
		default:
			fmt.Fprintf(out, "\r%s\x1b[K", line)
		}
	}
}

// isScreen reports whether out is a terminal or another character device.
func isScreen(out io.Writer) bool {
	f, ok := out.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}

// reporter reports work whose total is unknown. The zero value is silent.
type reporter struct {
	out      io.Writer
	terminal bool
}

// reporterFor returns a reporter for a command's standard error. With --json it writes only to a
// terminal, because a script may parse both streams together.
func reporterFor(cmd *cobra.Command) reporter {
	r := reporter{cmd.ErrOrStderr(), isScreen(cmd.ErrOrStderr())}
	if asJSON, _ := cmd.Flags().GetBool("json"); asJSON && !r.terminal {
		return reporter{}
	}
	return r
}

// working reports that a command is still busy, until stop is called.
func working(cmd *cobra.Command, activity string) (stop func()) {
	return reporterFor(cmd).start(func() string { return activity })
}

// start prints a line at growing intervals, of a minute at most, until stop is called. Quick work
// prints nothing. activity is called from another goroutine.
func (r reporter) start(activity func() string) (stop func()) {
	if r.out == nil {
		return func() {}
	}
	began := time.Now()
	pause := 2 * progressPause
	done := make(chan struct{})
	if r.terminal {
		pause = progressPause
	}
	var printer sync.WaitGroup
	printer.Go(func() {
		for ; ; pause = min(pause*3/2, time.Minute) {
			select {
			case <-done:
				return
			case <-time.After(pause):
				fmt.Fprintf(r.out, "%s ... (%v)\n", cell(safetext.Redact(activity())), time.Since(began).Round(time.Second))
			}
		}
	})
	return func() {
		close(done)
		printer.Wait()
	}
}
