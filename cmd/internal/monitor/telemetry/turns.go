package telemetry

import (
	"net"
	"net/http"
	"sync"
	"time"
)

const (
	// scrapesMax limits the per-object scrapes that run at once, because a scrape of 100,000 queues
	// needs about 30 MB.
	scrapesMax = 4
	// stallTimeout is the time in which a scraper must take each part of a response.
	stallTimeout = 5 * time.Second
	// responseTimeout is the time in which a scraper must take a whole response.
	responseTimeout = 2 * time.Minute
)

// turns admits one per-object scrape for each client address, so that a client which is slow, or
// sends many requests, delays only itself. It is safe from any goroutine.
type turns struct {
	running chan struct{} // a semaphore, with one element for each running scrape

	mu     sync.Mutex
	byHost map[string]*hostTurn
}

// hostTurn exists while an address has requests.
type hostTurn struct {
	running  chan struct{} // has an element while one of the requests has the address's turn
	requests int           // guarded by turns.mu
}

func newTurns() *turns {
	return &turns{running: make(chan struct{}, scrapesMax), byHost: map[string]*hostTurn{}}
}

// take waits for a request's turn. It returns false if the request ends first.
func (t *turns) take(r *http.Request) (release func(), ok bool) {
	host, _, _ := net.SplitHostPort(r.RemoteAddr) // callers without an address share one turn
	own := t.count(host, 1)
	select {
	case own.running <- struct{}{}:
	case <-r.Context().Done():
		t.count(host, -1)
		return nil, false
	}
	leave := func() {
		<-own.running
		t.count(host, -1)
	}
	select {
	case t.running <- struct{}{}:
	case <-r.Context().Done():
		leave()
		return nil, false
	}
	return func() {
		<-t.running
		leave()
	}, true
}

// count changes the number of an address's requests, and returns the address's turn.
func (t *turns) count(host string, change int) *hostTurn {
	t.mu.Lock()
	defer t.mu.Unlock()
	own := t.byHost[host]
	if own == nil {
		own = &hostTurn{running: make(chan struct{}, 1)}
		t.byHost[host] = own
	}
	own.requests += change
	if own.requests == 0 {
		delete(t.byHost, host)
	}
	return own
}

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
