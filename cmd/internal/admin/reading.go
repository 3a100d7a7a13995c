package admin

import (
	"context"
	"net/http"
)

// Reader is everything that reads the vhosts' groups, for one request. A read that fails returns no
// rows and sets Err, and the request is then answered with that error.
type Reader interface {
	State
	Policies
	Vhosts
	Objects
	Messages
	Definitions
	Bridges
	Sessions
	Err() error
	// Unread returns the vhosts that are missing from the results so far.
	Unread() []string
}

type requestReadsKey struct{}

// requestReads is the state of one request's reads of the vhosts: its Reader, and a copy of the
// handler's options that reads through it.
type requestReads struct {
	Options
	reader  Reader
	partial bool  // the response may omit unreadable vhosts, and names them
	broken  error // why the body is incomplete
}

// withReader is middleware that gives each request its own Reader, which records that request's failed
// reads.
func (h *Handler) withReader(next http.Handler) http.Handler {
	if h.o.Reader == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		x := &requestReads{Options: h.o, reader: h.o.Reader(r.Context())}
		x.State = x.reader
		x.Policies = x.reader
		x.Vhosts = x.reader
		x.Objects = x.reader
		x.Messages = x.reader
		x.Definitions = x.reader
		x.Bridges = x.reader
		x.Sessions = x.reader
		w = &heldAnswer{ResponseWriter: w, check: func(status int) error {
			if x.partial || status == http.StatusServiceUnavailable {
				return nil
			}
			return x.reader.Err()
		}}
		next.ServeHTTP(completeAnswer{w, x}, r.WithContext(context.WithValue(r.Context(), requestReadsKey{}, x)))
		if x.broken != nil {
			breakOff(w, x.broken)
		}
	})
}

// completeAnswer breaks off a long answer whose later rows could not be read.
type completeAnswer struct {
	http.ResponseWriter
	reads *requestReads
}

func (a completeAnswer) Unwrap() http.ResponseWriter { return a.ResponseWriter }

func (a completeAnswer) Write(b []byte) (int, error) {
	held := a.ResponseWriter.(*heldAnswer)
	if held.status == http.StatusOK && !a.reads.partial {
		if err := a.reads.reader.Err(); err != nil {
			a.reads.broken = err
			return 0, err
		}
	}
	return held.Write(b)
}

// breakOff signals that a response body is incomplete. A request relayed from another protocol gets
// an error, and an HTTP client an aborted transfer.
func breakOff(w http.ResponseWriter, err error) {
	switch w := w.(type) {
	case interface{ Unwrap() http.ResponseWriter }:
		breakOff(w.Unwrap(), err)
	case *recorder:
		w.err = err
	default:
		panic(http.ErrAbortHandler)
	}
}

// on returns the handler's options, bound to the request's own Reader of the vhosts if it has one.
func (h *Handler) on(r *http.Request) *Options {
	if x, ok := r.Context().Value(requestReadsKey{}).(*requestReads); ok {
		return &x.Options
	}
	return &h.o
}

// unread allows a request to succeed although some vhosts could not be read, and returns those
// vhosts.
func unread(r *http.Request) []string {
	x, ok := r.Context().Value(requestReadsKey{}).(*requestReads)
	if !ok {
		return nil
	}
	x.partial = true
	return x.reader.Unread()
}
