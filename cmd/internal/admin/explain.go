package admin

import (
	"context"
	"net"
	"net/http"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// Explainer says why a login from peer would be accepted or refused, and lists its rights in
// vhosts.
type Explainer func(ctx context.Context, by string, peer net.Addr, x api.Explain, vhosts []string) api.Explanation

// explain serves the explanation of why a login would be accepted or refused. The status is 200 in
// both cases.
func (h *Handler) explain(w http.ResponseWriter, r *http.Request) {
	var x api.Explain
	if !decode(w, r, &x) {
		return
	}
	if x.Password == "" {
		fail(w, http.StatusBadRequest, "bad_request", `"password" must be a password or a token`)
		return
	}
	answer(w, http.StatusOK, h.o.Explain(r.Context(), caller(r).Name, peerOf(r), x, h.on(r).State.VhostNames()))
}
