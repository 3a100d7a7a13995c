package console

import (
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/cmd/internal/text/units"
)

// ProgressPause is the minimum time between two lines of progress.
const ProgressPause = 2 * time.Second

// Progress returns a callback that reports bytes done of a total, which is 0 while it is unknown,
// and the remaining time. On a terminal it reuses one line.
func Progress(out *os.File, what string) func(done, total int64) {
	began := time.Now()
	shown := time.Now()
	screen := IsScreen(out)
	var progress units.Progress
	return func(done, total int64) {
		line := what + ": " + progress.Describe(time.Now(), done, total)
		long := time.Since(began) > ProgressPause
		if !long || (time.Since(shown) < ProgressPause && (done < total || total == 0)) {
			return
		}
		shown = time.Now()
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

// IsScreen reports whether out is a terminal or another character device.
func IsScreen(out io.Writer) bool {
	f, ok := out.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}

// Reporter reports work whose total is unknown. The zero value is silent.
type Reporter struct {
	Out      io.Writer
	Terminal bool
}

// Start prints a line at growing intervals, of a minute at most, until stop is called. Quick work
// prints nothing. activity is called from another goroutine.
func (r Reporter) Start(activity func() string) (stop func()) {
	if r.Out == nil {
		return func() {}
	}
	began := time.Now()
	pause := 2 * ProgressPause
	done := make(chan struct{})
	if r.Terminal {
		pause = ProgressPause
	}
	var printer sync.WaitGroup
	printer.Go(func() {
		for ; ; pause = min(pause*3/2, time.Minute) {
			select {
			case <-done:
				return
			case <-time.After(pause):
				fmt.Fprintf(r.Out, "%s ... (%v)\n", Cell(safetext.Redact(activity())), time.Since(began).Round(time.Second))
			}
		}
	})
	return func() {
		close(done)
		printer.Wait()
	}
}
