package admin

import (
	"net/http"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
)

func (h *Handler) positions(w http.ResponseWriter, r *http.Request) {
	if vhost, name, ok := h.queueThere(w, r); ok {
		user := caller(r).Name
		shows := func(p *core.PositionInfo) bool { // the name of a session's position has that session's id
			return p.IsChosen() || seesAll(r) || (p.IsOf(user) && caller(r).Is(user, ""))
		}
		answer(w, http.StatusOK, h.on(r).Objects.Positions(vhost, name, shows))
	}
}

func (h *Handler) setPosition(w http.ResponseWriter, r *http.Request) {
	vhost, ok := h.inVhost(w, r)
	var to *api.PositionTarget
	if r.Method == http.MethodPut {
		to = new(api.PositionTarget)
		ok = ok && decodeStrictly(w, r, to)
	}
	if ok {
		made(w, true, h.on(r).Objects.SetPosition(r.Context(), caller(r).Name, vhost, r.PathValue("name"), r.PathValue("position"), to))
	}
}
