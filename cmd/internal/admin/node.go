package admin

import (
	"context"
	"net/http"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// Node controls the node that answers. by is the caller's name, for the audit log.
type Node interface {
	// SetAlarmLimits changes the limits until the node's next start. They are in force on return.
	SetAlarmLimits(ctx context.Context, limits api.AlarmLimits, by string) error
	// Suspend begins to stop the node, whose process keeps running.
	Suspend(ctx context.Context, by string)
}

func (h *Handler) nodeRoutes() router {
	return router{
		{"PUT", "/api/node/alarm-limits", h.administrators(h.setAlarmLimits)},
		{"POST", api.StopPath, h.administrators(h.suspend)},
	}
}

func (h *Handler) setAlarmLimits(w http.ResponseWriter, r *http.Request) {
	var limits api.AlarmLimits
	if decodeStrictly(w, r, &limits) {
		done(w, h.o.Node.SetAlarmLimits(r.Context(), limits, caller(r).Name))
	}
}

// suspend refuses callers on the admin port, because they could not start the node again.
func (h *Handler) suspend(w http.ResponseWriter, r *http.Request) {
	if !api.IsLocal(r.Context()) {
		h.forbidden(w, r, "a stopped node has no admin port: run rabbitmqctl stop_app on the node's host, with its data directory")
		return
	}
	w.WriteHeader(http.StatusAccepted)
	_ = http.NewResponseController(w).Flush() // the caller also sees from the socket that the node has stopped
	h.o.Node.Suspend(r.Context(), caller(r).Name)
}
