package mqtt

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
)

func TestAClientIsSlowOnlyWhileItsSocketKeepsTheSenderWaiting(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		name       string
		write, gap time.Duration
		writes     int
		failures   int // of reports
		want       string
	}{
		{name: "fast socket", write: ms, gap: 2 * ms, writes: 2000},
		{name: "lagging broker", write: ms, gap: 5000 * ms, writes: 3},
		{name: "short stalls", write: 900 * ms, gap: 1000 * ms, writes: 3},
		{name: "stalled socket", write: 10_100 * ms, writes: 1, want: "true at 1s, false at 12.1s"},
		{name: "trickling socket", write: 90 * ms, gap: 10 * ms, writes: 50, want: "true at 1.25s, false at 7.14s"},
		{name: "failed report", write: 10_100 * ms, writes: 1, failures: 2, want: "true at 1.5s, false at 12.1s"},
	} {
		replay.Test(t, func(t *testing.T) {
			var w socketWatch
			reports := make(chan string, 10)
			began, failures := time.Now(), c.failures
			w.start(func(slow bool) bool {
				failures--
				if failures < 0 {
					reports <- fmt.Sprint(slow, " at ", time.Since(began))
				}
				return failures < 0
			})
			for range c.writes {
				w.setWriting(true)
				time.Sleep(c.write)
				w.setWriting(false)
				time.Sleep(c.gap)
			}
			time.Sleep(time.Minute)
			var got []string
			for len(reports) > 0 {
				got = append(got, <-reports)
			}
			if strings.Join(got, ", ") != c.want {
				t.Errorf("%s: the reports are %q, want %q", c.name, got, c.want)
			}
		})
	}
}
