package admin

import (
	"context"
	"net/http"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// Vhosts creates, changes and deletes vhosts. by is the caller's name. After a nil error the
// affected Raft groups have the change, and it is visible in this node's listings. Errors:
// NotFound, Conflict, Unavailable, or a validation error.
type Vhosts interface {
	// PutVhost creates a vhost and gives the caller all permissions in it, or updates an existing
	// vhost's metadata. It reports whether it created the vhost.
	PutVhost(ctx context.Context, by, name string, v api.NewVhost) (created bool, err error)
	// DeleteVhost deletes a vhost, its permissions and all that is in it; its connections are closed.
	DeleteVhost(ctx context.Context, by, name string) error
	// ProtectVhost turns deletion protection on or off. DeleteVhost returns a Precondition error for a
	// protected vhost.
	ProtectVhost(ctx context.Context, by, name string, protected bool) error
	// MoveVhost begins a move to other groups, CancelVhostMove cancels it, and VhostMove describes
	// it.
	MoveVhost(ctx context.Context, by, name string, m api.NewVhostMove) error
	CancelVhostMove(ctx context.Context, by, name string) error
	VhostMove(ctx context.Context, name string) (*api.VhostMove, error)
	// BeginVhostRestore registers a vhost that is restored from a backup, and ContinueVhostRestore
	// adds to its contents.
	BeginVhostRestore(ctx context.Context, by, name string, x api.NewVhostRestore) error
	ContinueVhostRestore(ctx context.Context, by, name string, x api.VhostRestorePart) (api.VhostRestoreProgress, error)
	// ReplaceVhost deletes a vhost, and gives its name and its permissions to a completely restored one.
	ReplaceVhost(ctx context.Context, by, name string, x api.VhostReplacement) error
}

func (h *Handler) vhostRoutes() router {
	return router{
		{"GET", "/api/vhosts", h.vhosts},
		{"GET", "/api/vhosts/{vhost}", h.vhost},
		{"PUT", "/api/vhosts/{vhost}", h.administrators(h.putVhost)},
		{"DELETE", "/api/vhosts/{vhost}", h.administrators(h.deleteVhost)},
		{"POST", "/api/vhosts/{vhost}/deletion/protection", h.administrators(h.protectVhost)},
		{"DELETE", "/api/vhosts/{vhost}/deletion/protection", h.administrators(h.protectVhost)},
		{"GET", "/api/vhosts/{vhost}/move", h.monitors(h.vhostMove)},
		{"POST", "/api/vhosts/{vhost}/move", h.administrators(h.moveVhost)},
		{"DELETE", "/api/vhosts/{vhost}/move", h.administrators(h.cancelVhostMove)},
		{"POST", "/api/vhosts/{vhost}/restore", h.administrators(h.beginVhostRestore)},
		{"POST", "/api/vhosts/{vhost}/restore/parts", h.administrators(h.continueVhostRestore)},
		{"POST", "/api/vhosts/{vhost}/restore/replace", h.administrators(h.replaceVhost)},
	}
}

func (h *Handler) vhosts(w http.ResponseWriter, r *http.Request) {
	list(w, r, h.state(r).VhostsNamed(h.state(r).VhostNames()...), func(v api.Vhost) string { return v.Name })
}

func (h *Handler) vhost(w http.ResponseWriter, r *http.Request) {
	one(h, w, r, func(name string) []api.Vhost { return h.state(r).VhostsNamed(name) }, func(api.Vhost) bool { return true })
}

func (h *Handler) putVhost(w http.ResponseWriter, r *http.Request) {
	var v struct {
		api.NewVhost
		Tracing *bool `json:"tracing"` // tells false from a missing field
	}
	if r.ContentLength != 0 && !decode(w, r, &v) {
		return
	}
	v.SetTracing(v.Tracing)
	created, err := h.on(r).Vhosts.PutVhost(r.Context(), caller(r).Name, r.PathValue("vhost"), v.NewVhost)
	made(w, !created, err)
}

func (h *Handler) protectVhost(w http.ResponseWriter, r *http.Request) {
	made(w, true, h.on(r).Vhosts.ProtectVhost(r.Context(), caller(r).Name, r.PathValue("vhost"), r.Method == http.MethodPost))
}

func (h *Handler) deleteVhost(w http.ResponseWriter, r *http.Request) {
	made(w, true, h.on(r).Vhosts.DeleteVhost(r.Context(), caller(r).Name, r.PathValue("vhost")))
}

func (h *Handler) vhostMove(w http.ResponseWriter, r *http.Request) {
	m, err := h.on(r).Vhosts.VhostMove(r.Context(), r.PathValue("vhost"))
	if err != nil {
		made(w, true, err)
		return
	}
	answer(w, http.StatusOK, m)
}

func (h *Handler) moveVhost(w http.ResponseWriter, r *http.Request) {
	var m api.NewVhostMove
	if decodeStrictly(w, r, &m) {
		made(w, true, h.on(r).Vhosts.MoveVhost(r.Context(), caller(r).Name, r.PathValue("vhost"), m))
	}
}

func (h *Handler) cancelVhostMove(w http.ResponseWriter, r *http.Request) {
	made(w, true, h.on(r).Vhosts.CancelVhostMove(r.Context(), caller(r).Name, r.PathValue("vhost")))
}
