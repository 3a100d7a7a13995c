package admin

import (
	"context"
	"errors"
	"net/http"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// Pairing connects the cluster with a second site.
type Pairing interface {
	// Invite issues an invitation. Errors: Conflict, Unavailable.
	Invite(context.Context, api.NewInvitation) (api.Invitation, error)
	// Pair returns the pinned keys, and reports whether there are any.
	Pair() (api.Pair, bool)
}

// Standbys ends the cluster's relation with the other site.
type Standbys interface {
	// RemoveStandby returns the name under which the log is still retained. Errors: Conflict,
	// Unavailable.
	RemoveStandby(ctx context.Context, force bool) (reader string, err error)
}

func (h *Handler) removeStandby(w http.ResponseWriter, r *http.Request) {
	var removal api.StandbyRemoval
	if !decodeStrictly(w, r, &removal) {
		return
	}
	event := "standby_removed"
	if removal.Force {
		event = "standby_removed_forced"
	}
	w = h.recorded(w, r, event)
	reader, err := h.o.Standbys.RemoveStandby(r.Context(), removal.Force)
	if err == nil {
		err = h.o.Health.Forget(r.Context(), reader)
	}
	if errors.As(err, new(api.NotFound)) { // no node has retained any log
		err = nil
	}
	done(w, err)
}

func (h *Handler) invite(w http.ResponseWriter, r *http.Request) {
	var n api.NewInvitation
	if r.ContentLength != 0 && !decode(w, r, &n) {
		return
	}
	if err := n.Check(); err != nil {
		done(w, err)
		return
	}
	w = h.recorded(w, r, "invitation")
	invitation, err := h.o.Pairing.Invite(r.Context(), n)
	if err != nil {
		done(w, err)
		return
	}
	w.Header().Set("Cache-Control", "no-store")
	answer(w, http.StatusCreated, invitation)
}

func (h *Handler) pair(w http.ResponseWriter, r *http.Request) {
	if p, ok := h.o.Pairing.Pair(); ok {
		answer(w, http.StatusOK, p)
	} else {
		notFound(w, r)
	}
}
