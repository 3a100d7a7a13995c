package admin

import (
	"net/http"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// slowStatuses maps the values of the query parameter "slow" to the status with which an avoided
// node answers. HAProxy can take 404 to mean that a server keeps its clients and gets no new ones.
var slowStatuses = map[string]int{
	"":    http.StatusServiceUnavailable,
	"503": http.StatusServiceUnavailable,
	"404": http.StatusNotFound,
	"200": http.StatusOK,
}

// forBalancers returns a check for load balancers. It fails unless passes accepts the node's status,
// and also on a node that new clients should avoid. RabbitMQ's checks do not use it, because
// supervisors restart a node that fails them.
func (h *Handler) forBalancers(passes func(api.Status) bool) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		status, valid := slowStatuses[r.URL.Query().Get("slow")]
		switch s := h.o.Health.Service(); {
		case !valid:
			fail(w, http.StatusBadRequest, "bad_request", "slow must be 200, 404 or 503")
		case !passes(s) && status == http.StatusNotFound && drainsClients(s):
			answer(w, status, api.Health{Status: "failed", Reason: s.Reason})
		case !passes(s):
			failed(w, api.Health{Reason: whyUnready(s)})
		case s.Incomplete != "":
			failed(w, api.Health{Reason: s.Incomplete})
		case s.Avoid != "" && status != http.StatusOK:
			answer(w, status, api.Health{Status: "failed", Reason: s.Avoid})
		default:
			healthy(w)
		}
	}
}

// whyUnready returns the reason for a failed check. A standby has a Reason even while it is ready.
func whyUnready(s api.Status) string {
	if s.Ready && s.Filling != "" {
		return s.Filling
	}
	return s.Reason
}

// drainsClients reports whether a node closes its clients itself, once they have finished their jobs.
func drainsClients(s api.Status) bool {
	return s.Reason == api.ErrStopping.Error() || s.Reason == api.ErrDrained.Error()
}

func isReady(s api.Status) bool  { return s.Ready && s.Filling == "" }
func isActive(s api.Status) bool { return s.Active }
