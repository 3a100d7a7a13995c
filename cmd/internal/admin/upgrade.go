package admin

import (
	"context"
	"net/http"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// Upgrades reports and finalizes a rolling upgrade.
type Upgrades interface {
	Upgrade(ctx context.Context) api.Upgrade
	// FinishUpgrade finalizes the upgrade, after which nodes cannot be downgraded. Errors: Conflict,
	// Unavailable.
	FinishUpgrade(ctx context.Context) error
	// PostponeUpgrade keeps a downgrade possible for a time. Errors: Conflict, Unavailable.
	PostponeUpgrade(ctx context.Context, length time.Duration) error
}

func (h *Handler) upgradeRoutes() router {
	return router{
		{"GET", "/api/upgrade", h.monitors(func(w http.ResponseWriter, r *http.Request) {
			answer(w, http.StatusOK, h.o.Upgrades.Upgrade(r.Context()))
		})},
		{"POST", "/api/upgrade/postpone", h.administrators(h.postponeUpgrade)},
		{"POST", "/api/upgrade/finish", h.administrators(func(w http.ResponseWriter, r *http.Request) {
			done(w, h.o.Upgrades.FinishUpgrade(r.Context()))
		})},
	}
}

func (h *Handler) postponeUpgrade(w http.ResponseWriter, r *http.Request) {
	var p api.UpgradePostponement
	if !decodeStrictly(w, r, &p) {
		return
	}
	err := p.Check()
	if err == nil {
		err = h.o.Upgrades.PostponeUpgrade(r.Context(), time.Duration(p.ForSeconds)*time.Second)
	}
	done(w, err)
}
