package source

import (
	"context"
	"errors"
	"net/http"

	"github.com/understudy-mq/understudy/link/wire"
)

// ErrConflict is wrapped by the errors of Switch that a retry cannot resolve, because the request
// conflicts with this cluster's state or history.
var ErrConflict = errors.New("the request does not fit this cluster")

// Switch performs the primary's part of a switchover or failover, at the standby's request.
type Switch interface {
	// Drain drains and fences the cluster for a switchover, or undoes both. It returns the progress so
	// far, and is called repeatedly until it is done.
	Drain(ctx context.Context, d wire.Drain) (wire.DrainAnswer, error)
	// Fence fences the cluster permanently, provided that its log contains the positions at which the
	// standby was promoted.
	Fence(ctx context.Context, f wire.Fence) (wire.FenceAnswer, error)
}

func (s *Server) drain(w http.ResponseWriter, r *http.Request) {
	var q wire.Drain
	if s.decode(w, r, &q) {
		a, err := s.o.Switch.Drain(r.Context(), q)
		s.reply(w, r, a, err)
	}
}

func (s *Server) fence(w http.ResponseWriter, r *http.Request) {
	var q wire.Fence
	if s.decode(w, r, &q) {
		a, err := s.o.Switch.Fence(r.Context(), q)
		s.reply(w, r, a, err)
	}
}

func (s *Server) reply(w http.ResponseWriter, r *http.Request, a any, err error) {
	switch {
	case err == nil:
		wire.WriteJSON(w, http.StatusOK, a)
	case errors.Is(err, ErrConflict):
		s.refuse(w, r, http.StatusConflict, err.Error())
	default:
		s.refuse(w, r, http.StatusServiceUnavailable, err.Error())
	}
}
