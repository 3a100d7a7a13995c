package admin

import (
	"context"
	"net/http"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// Rejoins make a promoted cluster's former primary its standby.
type Rejoins interface {
	Status() api.Rejoin
	// Request starts the rejoin, which continues in the background. Errors: Conflict, Unavailable.
	Request(ctx context.Context, by string) error
}

func (h *Handler) rejoinRoutes() router {
	return router{
		{"GET", "/api/link/rejoin", h.monitors(func(w http.ResponseWriter, _ *http.Request) {
			answer(w, http.StatusOK, h.o.Rejoins.Status())
		})},
		{"POST", "/api/link/rejoin", h.administrators(func(w http.ResponseWriter, r *http.Request) {
			done(w, h.o.Rejoins.Request(r.Context(), caller(r).Name))
		})},
	}
}
