package admin

import (
	"context"
	"net/http"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// Upgrades reports and finalizes a rolling upgrade.
type Upgrades interface {
	Upgrade(ctx context.Context) api.Upgrade
	// FinishUpgrade finalizes the upgrade, after which nodes cannot be downgraded. Errors: Conflict,
	// Unavailable.
	FinishUpgrade(ctx context.Context) error
}

func (h *Handler) upgradeRoutes() router {
	return router{
		{"GET", "/api/upgrade", h.monitors(func(w http.ResponseWriter, r *http.Request) {
			answer(w, http.StatusOK, h.o.Upgrades.Upgrade(r.Context()))
		})},
		{"POST", "/api/upgrade/finish", h.administrators(func(w http.ResponseWriter, r *http.Request) {
			done(w, h.o.Upgrades.FinishUpgrade(r.Context()))
		})},
	}
}
