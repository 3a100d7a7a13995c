package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// Support collects the parts of a support bundle.
type Support interface {
	Index() api.SupportIndex
	// Report returns the report of a node of this site or the paired one, with a CPU profile of the
	// given duration. Errors: api.NotFound, api.Unavailable.
	Report(ctx context.Context, node uint64, paired bool, profileSeconds uint64, by string) (api.SupportReport, error)
}

func (h *Handler) supportRoutes() router {
	return router{
		{"GET", "/api/support", h.administrators(func(w http.ResponseWriter, _ *http.Request) {
			answer(w, http.StatusOK, h.o.Support.Index())
		})},
		{"GET", "/api/support/nodes/{id}", h.administrators(h.supportReport(false))},
		{"GET", "/api/support/paired/{id}", h.administrators(h.supportReport(true))},
	}
}

func (h *Handler) supportReport(paired bool) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		id, err := strconv.ParseUint(r.PathValue("id"), 10, 64)
		if err != nil {
			notFound(w, r)
			return
		}
		seconds, err := strconv.ParseUint(cmp.Or(r.URL.Query().Get("profile_seconds"), "0"), 10, 64)
		if err != nil || seconds > api.ProfileSecondsMax {
			done(w, fmt.Errorf("profile_seconds must be a whole number from 0 to %d", api.ProfileSecondsMax))
			return
		}
		switch report, err := h.o.Support.Report(r.Context(), id, paired, seconds, caller(r).Name); {
		case errors.As(err, new(api.NotFound)):
			notFound(w, r)
		case err != nil:
			done(w, err)
		default:
			answer(w, http.StatusOK, report)
		}
	}
}

// Observe returns the body of a GET request that the node makes to its own admin port's handler,
// with the rights of the monitoring tag.
func Observe(ctx context.Context, handler http.Handler, path string) ([]byte, error) {
	self := api.Whoami{Tags: api.Tags{api.TagMonitoring}, System: audit.Node}
	r, err := http.NewRequestWithContext(context.WithValue(ctx, relayedKey{}, self), http.MethodGet, path, http.NoBody)
	if err != nil {
		return nil, err
	}
	w := &recorder{header: http.Header{}}
	handler.ServeHTTP(w, r)
	if w.status != http.StatusOK {
		refusal := api.Error{Reason: http.StatusText(w.status)}
		_ = json.Unmarshal(w.body, &refusal) // without a reason, the status is the reason
		return nil, errors.New(refusal.Reason)
	}
	return w.body, w.err
}
