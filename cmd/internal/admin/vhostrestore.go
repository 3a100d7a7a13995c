package admin

import (
	"net/http"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
)

func (h *Handler) beginVhostRestore(w http.ResponseWriter, r *http.Request) {
	var x api.NewVhostRestore
	if decodeStrictly(w, r, &x) {
		if x.DryRun {
			audit.Unchanged(r.Context())
		}
		done(w, h.on(r).Vhosts.BeginVhostRestore(r.Context(), caller(r).Name, r.PathValue("vhost"), x))
	}
}

func (h *Handler) continueVhostRestore(w http.ResponseWriter, r *http.Request) {
	var x api.VhostRestorePart
	if !decodeStrictly(w, r, &x) {
		return
	}
	progress, err := h.on(r).Vhosts.ContinueVhostRestore(r.Context(), caller(r).Name, r.PathValue("vhost"), x)
	if err != nil {
		done(w, err)
		return
	}
	answer(w, http.StatusOK, progress)
}

func (h *Handler) replaceVhost(w http.ResponseWriter, r *http.Request) {
	var x api.VhostReplacement
	if decodeStrictly(w, r, &x) {
		done(w, h.on(r).Vhosts.ReplaceVhost(r.Context(), caller(r).Name, r.PathValue("vhost"), x))
	}
}
