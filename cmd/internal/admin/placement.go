package admin

import (
	"context"
	"errors"
	"net/http"
	"strconv"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// Placement reports where the replicas are, and moves them. by is the caller's name. Changes can
// fail with Conflict or Unavailable.
type Placement interface {
	Placement(ctx context.Context) api.Placement
	SetBalance(ctx context.Context, by string, on bool) error
	StartMove(ctx context.Context, by string, m api.NewMove) error
	CancelMove(ctx context.Context, by string, group uint64) error
	AddGroups(ctx context.Context, by string, g api.NewGroups) error
	// Drain returns the progress of a node's drain. Errors: api.NotFound, api.Unavailable.
	Drain(ctx context.Context, id uint64) (api.Drain, error)
	SetDraining(ctx context.Context, by string, id uint64, draining bool) error
	DrainReplaced(ctx context.Context, by string, id, successor uint64) error
}

func (h *Handler) placementRoutes() router {
	return router{
		{"GET", "/api/cluster/placement", h.monitors(func(w http.ResponseWriter, r *http.Request) {
			answer(w, http.StatusOK, h.o.Placement.Placement(r.Context()))
		})},
		{"PUT", "/api/cluster/balance", h.administrators(h.setBalance)},
		{"POST", "/api/cluster/moves", h.administrators(h.startMove)},
		{"DELETE", "/api/cluster/moves/{id}", h.administrators(h.cancelMove)},
		{"GET", "/api/cluster/members/{id}/drain", h.monitors(h.drain)},
		{"POST", "/api/cluster/members/{id}/drain", h.administrators(h.setDraining)},
		{"DELETE", "/api/cluster/members/{id}/drain", h.administrators(h.setDraining)},
		{"POST", "/api/groups", h.administrators(h.addGroups)},
	}
}

func (h *Handler) setBalance(w http.ResponseWriter, r *http.Request) {
	var b api.Balance
	switch {
	case !decodeStrictly(w, r, &b):
	case b.On == nil:
		done(w, errors.New(`the body needs "on": true or false`))
	default:
		done(w, h.o.Placement.SetBalance(r.Context(), caller(r).Name, *b.On))
	}
}

func (h *Handler) startMove(w http.ResponseWriter, r *http.Request) {
	const missing = ^uint64(0) // 0 is the system group
	m := api.NewMove{Group: missing}
	switch {
	case !decodeStrictly(w, r, &m):
	case m.Group == missing || m.From == m.To:
		done(w, errors.New(`a move needs a "group", and different nodes in "from" and "to", of which one may be left out`))
	default:
		done(w, h.o.Placement.StartMove(r.Context(), caller(r).Name, m))
	}
}

func (h *Handler) cancelMove(w http.ResponseWriter, r *http.Request) {
	if group, ok := memberID(w, r); ok {
		done(w, h.o.Placement.CancelMove(r.Context(), caller(r).Name, group))
	}
}

func (h *Handler) drain(w http.ResponseWriter, r *http.Request) {
	id, ok := memberID(w, r)
	if !ok {
		return
	}
	switch d, err := h.o.Placement.Drain(r.Context(), id); {
	case errors.As(err, new(api.Unavailable)):
		done(w, err)
	case err != nil:
		notFound(w, r)
	default:
		answer(w, http.StatusOK, d)
	}
}

func (h *Handler) setDraining(w http.ResponseWriter, r *http.Request) {
	id, ok := memberID(w, r)
	if !ok {
		return
	}
	replacedBy := r.URL.Query().Get("replaced_by")
	if replacedBy == "" || r.Method != http.MethodPost {
		done(w, h.o.Placement.SetDraining(r.Context(), caller(r).Name, id, r.Method == http.MethodPost))
		return
	}
	successor, err := strconv.ParseUint(replacedBy, 10, 64)
	if err != nil || successor == id {
		fail(w, http.StatusBadRequest, "bad_request", "replaced_by must be the id of another node")
		return
	}
	done(w, h.o.Placement.DrainReplaced(r.Context(), caller(r).Name, id, successor))
}

func (h *Handler) addGroups(w http.ResponseWriter, r *http.Request) {
	var g api.NewGroups
	if decodeStrictly(w, r, &g) {
		done(w, h.o.Placement.AddGroups(r.Context(), caller(r).Name, g))
	}
}
