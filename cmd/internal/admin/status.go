package admin

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// Health reports whether the cluster is healthy, and which problems it has.
type Health interface {
	// Status gets fresh health reports from the other members. Assess uses their last reports, and so
	// suits callers without a password.
	Status(ctx context.Context) api.Status
	Assess() api.Status
	// Service returns only the cluster's role, the node's readiness and the members' states, and is
	// cheap.
	Service() api.Status
	Plan(ctx context.Context) api.LinkPlan
	Protection(ctx context.Context) api.Protection
	// Forget stops retaining the log for the named standby or backup. Errors: api.Conflict,
	// api.NotFound, api.Unavailable.
	Forget(ctx context.Context, name string) error
}

func (h *Handler) status(w http.ResponseWriter, r *http.Request) {
	s := h.o.Health.Status(r.Context())
	if !seesAll(r) {
		s = api.Status{
			Verdict: s.Verdict, Node: s.Node, Role: s.Role, Ready: s.Ready, Active: s.Active,
			Site: s.Site, HistorySeconds: s.HistorySeconds,
		}
	}
	answer(w, http.StatusOK, s)
}

func (h *Handler) problems(w http.ResponseWriter, r *http.Request) {
	answer(w, http.StatusOK, h.o.Health.Status(r.Context()).Problems)
}

// ready passes on a node that has a quorum and has caught up, also on a standby.
func (h *Handler) ready(w http.ResponseWriter, _ *http.Request) {
	if s := h.o.Health.Service(); !isReady(s) {
		failed(w, api.Health{Reason: whyUnready(s)})
		return
	}
	healthy(w)
}

// active passes only on a node that serves clients now.
func (h *Handler) active(w http.ResponseWriter, r *http.Request) {
	h.whileActive(h.live)(w, r)
}

// whileActive fails on a node that serves no clients, and otherwise runs another check.
func (h *Handler) whileActive(check http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if s := h.o.Health.Service(); !s.Active {
			failed(w, api.Health{Reason: s.Reason})
			return
		}
		check(w, r)
	}
}

// clusterHealth passes if the cluster's overall health is ok. It needs no password, so it gives
// only problem ids.
func (h *Handler) clusterHealth(w http.ResponseWriter, _ *http.Request) {
	s := h.o.Health.Assess()
	reason := s.ClusterVerdict()
	if reason == api.VerdictOK {
		healthy(w)
		return
	}
	if problems := s.ClusterProblems(); len(problems) > 0 {
		var ids []string
		for _, p := range api.PublicProblems(problems) {
			ids = append(ids, p.ID)
		}
		slices.Sort(ids)
		reason += " (" + strings.Join(slices.Compact(ids), ", ") + ")"
	}
	failed(w, api.Health{Reason: reason + ": understudy problems shows the cause and the remedy"})
}

func (h *Handler) forgetReader(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("name")
	w = h.recorded(w, r, "reader_forgotten")
	if err := h.o.Link.MayForget(name); err != nil && r.URL.Query().Get("force") != "true" {
		done(w, err)
		return
	}
	done(w, h.o.Health.Forget(r.Context(), name))
}
