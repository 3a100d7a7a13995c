package admin

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
)

// unrecorded are the routes that leave no change in the audit log, although their method is not GET.
var unrecorded = []string{
	"POST /api/exchanges/{vhost}/{name}/publish", // traffic, like a publish over AMQP
	"POST /api/exchanges/{vhost}/{name}/route",   // only reads
	"POST /api/link/publishes",                   // only reads
	"POST /api/auth/explain",                     // only reads
	"POST /api/auth/hash_password/{password}",    // changes nothing, and has a password in its path
	"POST /api/vhosts/{vhost}/restore/parts",     // the restore's start and end are recorded
}

// requestEvents names the records that recordChanges writes. Those of other routes are named "request".
var requestEvents = map[string]string{
	"PUT /api/queues/{vhost}/{name}":             "queue_declared",
	"DELETE /api/queues/{vhost}/{name}":          "queue_deleted",
	"DELETE /api/queues/{vhost}/{name}/contents": "queue_purged",
	"PUT /api/exchanges/{vhost}/{name}":          "exchange_declared",
	"DELETE /api/exchanges/{vhost}/{name}":       "exchange_deleted",
	"POST /api/upgrade/finish":                   "upgrade_finished",
}

// recordChanges makes each route that may change something leave a record in the audit log.
func (h *Handler) recordChanges(routes router) router {
	for i, x := range routes {
		if name := x.method + " " + x.path; x.method != http.MethodGet && !slices.Contains(unrecorded, name) {
			routes[i].serve = h.recording(cmp.Or(requestEvents[name], "request"), x.serve)
		}
	}
	return routes
}

// recording records a request before its answer, unless it is refused, or has caused a more detailed record.
func (h *Handler) recording(event string, next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		record := func(status int) error {
			if !audit.NeedsRecord(r.Context()) || outcomeOf(status) == audit.Refused {
				return nil
			}
			text := r.Method + " " + r.URL.EscapedPath()
			if made := w.Header().Get("Location"); made != "" { // it has a new binding's key
				text += ": " + made
			}
			h.o.Cluster.Record(r.Context(), audit.Event{
				Event: event, By: caller(r).Name, Principal: caller(r).Principal(),
				Vhost: r.PathValue("vhost"), Text: text, Outcome: outcomeOf(status),
			})
			return nil
		}
		held := &heldAnswer{ResponseWriter: w, check: record}
		next(held, r)
		held.WriteHeader(http.StatusOK) // for a handler that has written nothing
	}
}

// isDryRun reports whether a request asks for a dry run, which leaves no record. The caller must honour that. The parameter
// alone is no reason to omit a record, because other routes ignore it.
func isDryRun(r *http.Request) bool {
	dry := asked(r, "dry-run")
	if dry {
		audit.Unchanged(r.Context())
	}
	return dry
}
