package admin

import (
	"context"
	"net/http"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// Encryption is the members' encryption at rest.
type Encryption interface {
	Encryption(ctx context.Context) api.Encryption
	// BeginRewrite starts the rewrite of outdated files on every member that answers.
	BeginRewrite(ctx context.Context, by string) api.Encryption
}

func (h *Handler) encryptionRoutes() router {
	return router{
		{"GET", "/api/encryption", h.monitors(func(w http.ResponseWriter, r *http.Request) {
			answer(w, http.StatusOK, h.o.Encryption.Encryption(r.Context()))
		})},
		{"POST", "/api/encryption/rewrite", h.administrators(func(w http.ResponseWriter, r *http.Request) {
			answer(w, http.StatusAccepted, h.o.Encryption.BeginRewrite(r.Context(), caller(r).Name))
		})},
	}
}
