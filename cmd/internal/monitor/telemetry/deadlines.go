package telemetry

import (
	"net/http"
	"time"
)

const (
	// stallTimeout is the time in which a scraper must take each part of a response.
	stallTimeout = 5 * time.Second
	// responseTimeout is the time in which a scraper must take a whole response.
	responseTimeout = 2 * time.Minute
)

// timedWriter fails when its client reads too slowly, so that the scrape gives up its turn. A
// response that is relayed over AMQP has no deadlines, and never blocks.
type timedWriter struct {
	w   http.ResponseWriter
	end time.Time
}

func newTimedWriter(w http.ResponseWriter) timedWriter {
	return timedWriter{w, time.Now().Add(responseTimeout)}
}

func (t timedWriter) Write(b []byte) (int, error) {
	_ = http.NewResponseController(t.w).SetWriteDeadline(time.Now().Add(min(stallTimeout, time.Until(t.end))))
	return t.w.Write(b)
}

// finish removes the deadline, which would otherwise apply to the connection's next request.
func (t timedWriter) finish() { _ = http.NewResponseController(t.w).SetWriteDeadline(time.Time{}) }
