package admin

import (
	"cmp"
	"context"
	"net/http"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// Link reports and controls replication between clusters.
type Link interface {
	Link() api.Link
	// Promote and Switchover return once the promoted cluster serves clients. Errors: Conflict,
	// Unavailable.
	Promote(ctx context.Context) (api.Promotion, error)
	// ForcePromote promotes the standby even if that can lose confirmed messages.
	ForcePromote(ctx context.Context) (api.Promotion, error)
	Switchover(ctx context.Context, s api.Switchover) (api.Promotion, error)
	// Begin starts a promotion in the background, or a switchover if planned is not nil. Health.Plan
	// reports the progress. Errors: Conflict.
	Begin(planned *api.Switchover) error
	// Cancel aborts a running switchover, whichever node started it. The primary keeps serving.
	// Errors: Conflict, Unavailable.
	Cancel(ctx context.Context) error
	// MayForget returns a Conflict if Health.Forget needs force.
	MayForget(name string) error
	// Promotion returns the report of this cluster's promotion, or false if there was none.
	Promotion() (api.Promotion, bool)
	// Modes returns the replication mode of every vhost.
	Modes(ctx context.Context) []api.VhostMode
	// HasPublish returns whether this cluster has also accepted a publish that the former primary did
	// not replicate: api.Yes, api.No or api.Unknown.
	HasPublish(api.LostPublish) string
}

func (h *Handler) linkRoutes() router {
	return router{
		{"GET", "/api/link", h.monitors(func(w http.ResponseWriter, _ *http.Request) { answer(w, http.StatusOK, h.o.Link.Link()) })},
		{"GET", "/api/link/plan", h.monitors(h.linkPlan)},
		{"GET", "/api/link/modes", h.monitors(h.linkModes)},
		{"GET", "/api/link/protection", h.monitors(h.protection)},
		{"POST", "/api/link/drill", h.administrators(h.beginDrill)},
		{"GET", "/api/link/drill", h.monitors(h.drill)},
		{"GET", "/api/link/drill/report", h.monitors(h.drillReport)},
		{"GET", "/api/link/pair", h.monitors(h.pair)},
		{"POST", "/api/link/invitations", h.administrators(h.invite)},
		{"GET", "/api/link/promotion", h.monitors(h.promotion)},
		{"POST", "/api/link/publishes", h.monitors(h.lostPublishes)},
		{"POST", "/api/link/promote", h.administrators(h.promote)},
		{"POST", "/api/link/switchover", h.administrators(h.switchover)},
		{"DELETE", "/api/link/switchover", h.administrators(h.cancelSwitchover)},
		{"DELETE", "/api/link/readers/{name}", h.administrators(h.forgetReader)},
	}
}

func (h *Handler) protection(w http.ResponseWriter, r *http.Request) {
	answer(w, http.StatusOK, h.o.Health.Protection(r.Context()))
}

func (h *Handler) linkModes(w http.ResponseWriter, r *http.Request) {
	answer(w, http.StatusOK, h.o.Link.Modes(r.Context()))
}

// linkPlan serves the report on whether this standby can be promoted now. The report calls the
// primary by its site's name, or else by its replicated cluster name, if it has one.
func (h *Handler) linkPlan(w http.ResponseWriter, r *http.Request) {
	p := h.o.Health.Plan(r.Context())
	if name := h.clusterName(); p.Source != "" && name != h.o.Cluster.Cluster().ID {
		p.Source = name
	}
	p.Source = cmp.Or(p.SourceSite, p.Source)
	answer(w, http.StatusOK, p)
}

func (h *Handler) cancelSwitchover(w http.ResponseWriter, r *http.Request) {
	w = h.recorded(w, r, "switchover_cancelled")
	done(w, h.o.Link.Cancel(r.Context()))
}

// begin starts a promotion in the background, and responds with 202 and the promotion's current
// state.
func (h *Handler) begin(w http.ResponseWriter, r *http.Request, planned *api.Switchover) {
	if err := h.o.Link.Begin(planned); err != nil {
		done(w, err)
		return
	}
	answer(w, http.StatusAccepted, h.o.Health.Plan(r.Context()))
}

// waits reports whether the caller wants the response only after the promotion has finished.
func waits(r *http.Request) bool { return r.URL.Query().Get("wait") != "false" }

func (h *Handler) promotion(w http.ResponseWriter, r *http.Request) {
	p, ok := h.o.Link.Promotion()
	if !ok {
		notFound(w, r)
		return
	}
	answer(w, http.StatusOK, p)
}

func (h *Handler) promote(w http.ResponseWriter, r *http.Request) {
	promote := h.o.Link.Promote
	event := "promotion"
	force := r.URL.Query().Get("force") == "true"
	if force {
		promote = h.o.Link.ForcePromote
		event = "promotion_forced"
	}
	w = h.recorded(w, r, event)
	if !waits(r) && !force {
		h.begin(w, r, nil)
		return
	}
	p, err := promote(r.Context())
	if err != nil {
		done(w, err)
		return
	}
	answer(w, http.StatusOK, p)
}

func (h *Handler) switchover(w http.ResponseWriter, r *http.Request) {
	var s api.Switchover
	if r.ContentLength != 0 && !decode(w, r, &s) {
		return
	}
	if err := s.Check(); err != nil {
		done(w, err)
		return
	}
	w = h.recorded(w, r, "switchover")
	if !waits(r) {
		h.begin(w, r, &s)
		return
	}
	p, err := h.o.Link.Switchover(r.Context(), s)
	if err != nil {
		done(w, err)
		return
	}
	answer(w, http.StatusOK, p)
}
