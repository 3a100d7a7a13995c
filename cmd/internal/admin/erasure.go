package admin

import (
	"context"
	"net/http"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// Erasure removes the content of removed messages from the files of all sites.
type Erasure interface {
	// Erase returns once the request is stored. Errors: Conflict, Unavailable.
	Erase(ctx context.Context, by string) error
	// Erasure returns the state of the last request, or with estimate the cost of a new one.
	Erasure(ctx context.Context, estimate, backups bool) api.Erasure
}

func (h *Handler) erasureRoutes() router {
	return router{
		{"GET", "/api/erasure", h.administrators(h.erasure)},
		{"POST", "/api/erasure", h.administrators(h.erase)},
	}
}

func (h *Handler) erasure(w http.ResponseWriter, r *http.Request) {
	answer(w, http.StatusOK, h.o.Erasure.Erasure(r.Context(), asked(r, "estimate"), asked(r, "backups")))
}

func (h *Handler) erase(w http.ResponseWriter, r *http.Request) {
	done(w, h.o.Erasure.Erase(r.Context(), caller(r).Name))
}
