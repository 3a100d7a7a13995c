package admin

import (
	"context"
	"net/http"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// Migrations manages the migrations from RabbitMQ that the cluster runs, one for each vhost.
type Migrations interface {
	// Migrations lists those of some vhosts, or all if none is given. Errors: Unavailable.
	Migrations(ctx context.Context, vhosts []string) ([]api.Migration, error)
	// SetMigration starts or changes one. Errors: NotFound, Forbidden, Unavailable, or a validation error.
	SetMigration(ctx context.Context, by, vhost string, x api.NewMigration) error
	// Agreed returns the definitions on which a vhost and RabbitMQ last agreed. Errors: Unavailable.
	Agreed(ctx context.Context, vhost string) (api.Agreed, error)
	// SetAgreed replaces them. Errors: NotFound, Unavailable, or a validation error.
	SetAgreed(ctx context.Context, vhost string, x api.Agreed) error
}

func (h *Handler) migrationRoutes() router {
	return router{
		{"GET", "/api/migrations", h.monitors(func(w http.ResponseWriter, r *http.Request) {
			rows, err := h.o.Migrations.Migrations(r.Context(), r.URL.Query()["vhost"])
			if err != nil {
				done(w, err)
				return
			}
			answer(w, http.StatusOK, rows)
		})},
		{"PUT", "/api/migrations/{vhost}", h.administrators(func(w http.ResponseWriter, r *http.Request) {
			var x api.NewMigration
			if vhost, ok := h.inVhost(w, r); ok && decode(w, r, &x) {
				made(w, true, h.o.Migrations.SetMigration(r.Context(), caller(r).Name, vhost, x))
			}
		})},
		{"GET", "/api/migrations/{vhost}/agreed", h.administrators(h.agreed)},
		{"PUT", "/api/migrations/{vhost}/agreed", h.administrators(func(w http.ResponseWriter, r *http.Request) {
			var x api.Agreed
			if vhost, ok := h.inVhost(w, r); ok && decodeStrictly(w, r, &x) {
				done(w, h.o.Migrations.SetAgreed(r.Context(), vhost, x))
			}
		})},
	}
}

func (h *Handler) agreed(w http.ResponseWriter, r *http.Request) {
	vhost, ok := h.inVhost(w, r)
	if !ok {
		return
	}
	x, err := h.o.Migrations.Agreed(r.Context(), vhost)
	if err != nil {
		done(w, err)
		return
	}
	answer(w, http.StatusOK, x)
}
