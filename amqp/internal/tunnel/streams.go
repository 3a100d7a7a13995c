package tunnel

import (
	"errors"
	"sync"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

const (
	// readAhead is the least number of a stream's messages that a reader asks for.
	readAhead = 100
	// answerBytes is the most that it asks for, apart from the last message.
	answerBytes = 8 << 20
)

// reader reads a stream by queries. It keeps the offset, so any node can answer the next one.
type reader struct {
	s              *Session
	link, atTunnel uint16 // its channel at the front end, and in the tunnel

	mu       sync.Mutex
	next     uint64
	messages []message.Numbered
	bytes    int // of the last answer, until the front end has taken all of it
	err      error
	atEnd    bool   // the last answer had no message
	asked    uint64 // counts the queries, so that a late answer to a cancelled one is ignored
	cancel   func() // nil unless a query is under way
	wake     func()
}

// Read implements endpoint.Session.
func (s *Session) Read(e *session.Event) session.Reader {
	r := &reader{s: s, link: e.Channel, atTunnel: uint16(e.Tag), next: e.Number}
	s.app.mu.Lock()
	defer s.app.mu.Unlock()
	if s.readers == nil {
		s.readers = map[uint16]*reader{}
	}
	s.readers[r.link] = r
	return r
}

func (s *Session) readerOf(channel uint16) *reader {
	s.app.mu.Lock()
	defer s.app.mu.Unlock()
	return s.readers[channel]
}

// Recheck implements frontend.Remote.
func (s *Session) Recheck(channel uint16) {
	if r := s.readerOf(channel); r != nil {
		r.stop()
		r.update(func() { r.atEnd = false })
	}
}

// Fetches implements frontend.Remote.
func (s *Session) Fetches(channel uint16) bool {
	r := s.readerOf(channel)
	if r == nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.atEnd && (len(r.messages) == 0 || r.wake != nil)
}

// update changes the reader, and wakes the front end.
func (r *reader) update(change func()) {
	r.mu.Lock()
	change()
	wake := r.wake
	r.mu.Unlock()
	if wake != nil {
		wake()
	}
}

// Next implements session.Reader.
func (r *reader) Next(limit int) ([]message.Numbered, error) {
	budget := r.budget()
	r.mu.Lock()
	r.wake = nil
	n := min(limit, len(r.messages))
	list, err := r.messages[:n], r.err
	r.messages = r.messages[n:]
	// Large messages are fetched only on demand, or each link without credit would keep one.
	asks := len(r.messages) == 0 && r.cancel == nil && err == nil && r.bytes < budget
	if len(r.messages) == 0 {
		r.drop()
	}
	if asks {
		r.asked++
		r.cancel = func() {}
	}
	asked := r.asked
	q := exact.Query{About: exact.AboutStream, Channel: r.atTunnel, Offset: r.next, Count: uint32(max(limit, readAhead)), Flag: r.atEnd}
	q.Bytes = uint32(budget)
	r.mu.Unlock()
	if asks {
		cancel := r.s.carrier.Ask(q, false, func(a *exact.Answer) { r.update(func() { r.take(asked, a) }) })
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.cancel != nil {
			r.cancel = cancel
		}
	}
	return list, err
}

// budget returns the bytes that a reader may fetch at once.
func (r *reader) budget() int {
	a := r.s.app
	a.mu.Lock()
	defer a.mu.Unlock()
	return max(min(a.memory.Share()/max(len(r.s.readers), 1), answerBytes), 1)
}

// drop frees the last answer. r.mu is held.
func (r *reader) drop() {
	r.s.app.memory.Output.Add(-int64(r.bytes))
	r.bytes = 0
	r.messages = nil
}

// take records the answer to a query. r.mu is held.
func (r *reader) take(asked uint64, a *exact.Answer) {
	if asked != r.asked || a == nil { // the endpoint learns of the session's end by itself
		return
	}
	r.cancel = nil
	r.atEnd = len(a.Messages) == 0
	if a.Text != "" {
		r.err = errors.New(a.Text)
	}
	for i := range a.Messages {
		m := &a.Messages[i]
		record := append(beginRecord(&m.Message), m.Body...)
		r.messages = append(r.messages, message.Numbered{Offset: m.Offset, Record: record})
		r.bytes += len(record)
		r.s.app.memory.Output.Add(int64(len(record)))
		r.next = m.Offset + 1
	}
}

// Await implements session.Reader.
func (r *reader) Await(wake func()) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.messages) > 0 || r.cancel == nil {
		return false
	}
	r.wake = wake
	return true
}

// stop cancels the query that is under way.
func (r *reader) stop() {
	r.mu.Lock()
	cancel := r.cancel
	r.cancel = nil
	r.asked++
	r.mu.Unlock()
	if cancel != nil {
		cancel()
	}
}

// Close implements session.Reader.
func (r *reader) Close() error {
	r.stop()
	r.mu.Lock()
	r.drop()
	r.mu.Unlock()
	r.s.app.mu.Lock()
	defer r.s.app.mu.Unlock()
	if r.s.readers[r.link] == r {
		delete(r.s.readers, r.link)
	}
	return nil
}
