package admin

import (
	"context"
	"net/http"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// Drills test a copy of a standby.
type Drills interface {
	// BeginDrill starts a drill on this node. Errors: Conflict.
	BeginDrill(ctx context.Context, by string, n api.NewDrill) (api.Drill, error)
	Drill() api.Drill
	// DrillReport returns the JSON of the newest finished drill, or nil.
	DrillReport() []byte
}

func (h *Handler) beginDrill(w http.ResponseWriter, r *http.Request) {
	var n api.NewDrill
	if r.ContentLength != 0 && !decode(w, r, &n) {
		return
	}
	if err := n.Check(); err != nil {
		done(w, err)
		return
	}
	d, err := h.o.Drills.BeginDrill(r.Context(), caller(r).Name, n)
	if err != nil {
		done(w, err)
		return
	}
	answer(w, http.StatusAccepted, d)
}

func (h *Handler) drill(w http.ResponseWriter, _ *http.Request) {
	answer(w, http.StatusOK, h.o.Drills.Drill())
}

// drillReport sends the very bytes whose SHA-256 is in the audit log.
func (h *Handler) drillReport(w http.ResponseWriter, r *http.Request) {
	report := h.o.Drills.DrillReport()
	if report == nil {
		notFound(w, r)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(report)
}
