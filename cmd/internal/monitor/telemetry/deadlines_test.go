package telemetry

import (
	"bufio"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
)

// slowScraper takes a fixed time to read each part of a response.
type slowScraper struct {
	*httptest.ResponseRecorder
	delay    time.Duration
	deadline time.Time
}

func (s *slowScraper) SetWriteDeadline(t time.Time) error {
	s.deadline = t
	return nil
}

func (s *slowScraper) Write(b []byte) (int, error) {
	if !s.deadline.IsZero() && time.Until(s.deadline) < s.delay {
		time.Sleep(time.Until(s.deadline))
		return 0, os.ErrDeadlineExceeded
	}
	time.Sleep(s.delay)
	return len(b), nil
}

func TestASlowScraperDelaysNoOtherAddressAndLosesItsTurn(t *testing.T) {
	for delay, held := range map[time.Duration]time.Duration{time.Hour: stallTimeout, time.Second: responseTimeout} {
		replay.Test(t, func(t *testing.T) {
			m := NewMetrics(slog.New(slog.DiscardHandler))
			handler := m.objects(func(_ http.ResponseWriter, _ *http.Request, out *bufio.Writer) {
				part := make([]byte, out.Size())
				for range 200 {
					_, _ = out.Write(part)
				}
			})
			scrapeFrom := func(address string, delay time.Duration) time.Duration {
				begun := time.Now()
				r := httptest.NewRequest("GET", "/metrics/per-object", nil)
				r.RemoteAddr = address
				handler.ServeHTTP(&slowScraper{ResponseRecorder: httptest.NewRecorder(), delay: delay}, r)
				return time.Since(begun)
			}
			const requests = 2 * scrapesMax
			begun := time.Now()
			var slow sync.WaitGroup
			for range requests {
				slow.Go(func() { scrapeFrom("192.0.2.1:1", delay) })
			}
			synctest.Wait()
			if waited := scrapeFrom("192.0.2.2:1", 0); waited > 0 {
				t.Errorf("another address has waited %v", waited)
			}
			slow.Wait()
			if got := time.Since(begun) / requests; got != held {
				t.Errorf("a turn lasts %v, want %v", got, held)
			}
		})
	}
}
