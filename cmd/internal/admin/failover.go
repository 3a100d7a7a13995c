package admin

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

// Failover is automatic failover between two sites. Errors: api.Conflict, api.Unavailable.
type Failover interface {
	Enable(ctx context.Context, after time.Duration) error
	Disable(ctx context.Context, force bool) error
	Pause(ctx context.Context, length time.Duration) error
	Resume(ctx context.Context) error
	// Claim makes this cluster the active site in the witness's record, and Reset empties the record.
	Claim(ctx context.Context, force bool) error
	Reset(ctx context.Context, force bool) error
	// Status returns nil while failover is off.
	Status() *api.Failover
	// Contest returns why another site may be active beside this primary, or nil.
	Contest() *api.Contest
	// AwaitStandby returns once a failover would keep everything that this node has applied.
	AwaitStandby(ctx context.Context) error
	// StandbyReports reports whether the standby for which AwaitStandby waits is in contact with this node.
	StandbyReports() bool
}

func (h *Handler) failoverRoutes() router {
	change := func(verb string, run func(context.Context, api.FailoverChange) error) route {
		return route{"POST", "/api/link/failover/" + verb, h.administrators(func(w http.ResponseWriter, r *http.Request) {
			var c api.FailoverChange
			if !decodeStrictly(w, r, &c) {
				return
			}
			err := c.Check(verb)
			if err == nil {
				event := "failover_" + verb
				if c.Force {
					event += "_forced"
				}
				w = h.recorded(w, r, event)
				err = run(r.Context(), c)
			}
			done(w, err)
		})}
	}
	return router{
		change("enable", func(ctx context.Context, c api.FailoverChange) error { return h.o.Failover.Enable(ctx, c.After()) }),
		change("disable", func(ctx context.Context, c api.FailoverChange) error { return h.o.Failover.Disable(ctx, c.Force) }),
		change("pause", func(ctx context.Context, c api.FailoverChange) error { return h.o.Failover.Pause(ctx, c.For()) }),
		change("resume", func(ctx context.Context, _ api.FailoverChange) error { return h.o.Failover.Resume(ctx) }),
		change("claim", func(ctx context.Context, c api.FailoverChange) error { return h.o.Failover.Claim(ctx, c.Force) }),
		change("reset", func(ctx context.Context, c api.FailoverChange) error { return h.o.Failover.Reset(ctx, c.Force) }),
		{"POST", "/api/link/standby/unpair", h.administrators(h.removeStandby)},
	}
}

// failoverForbidsStop returns the reason why no node of the pair should stop now, or "".
func (h *Handler) failoverForbidsStop() string {
	if h.o.Failover == nil {
		return ""
	}
	if f := h.o.Failover.Status(); f == nil || !f.NeedsStandby {
		return ""
	}
	return "the primary cannot use the witness, so it serves only while the standby answers: " +
		"repair the witness, wait 30 seconds, or run `understudy failover pause`"
}

// standbyTimeout is how long the answer to a change waits for the standby.
const standbyTimeout = 10 * time.Second

// absenceInterval is how often the routes of withoutStandby check whether the standby is away.
const absenceInterval = time.Second

// withoutStandby are the prefixes of the routes that succeed although a synchronous standby is away.
// If the repairs waited for the standby, nobody could end its outage.
var withoutStandby = []string{
	"/api/link/",           // repairs the replication, or ends it
	"/api/cluster/",        // repairs the nodes and settings that the replication needs
	"/api/node/",           // lifts an alarm, or stops a node
	"/api/backup/download", // changes nothing, and saves what the standby lacks
	"/api/auth/",           // changes nothing
}

var errUnreplicated = errors.New("the change was made on this site, but the standby does not have it yet, so a failover would undo it: " +
	"check `understudy standby status`, and repeat the request")

var errUnrecorded = errors.New("the change was made, but the cluster has not stored its record in the audit log yet: " +
	"check `understudy problems`, and repeat the request")

var errContested = errors.New("this cluster refuses clients, because another site may have the current data: see `understudy problems`")

// asClient guards a route that publishes or consumes. A cluster that refuses its clients must not
// confirm messages over HTTP either.
func (h *Handler) asClient(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if h.o.Failover != nil {
			if c := h.o.Failover.Contest(); c != nil && c.Blocks {
				done(w, api.Unavailable{Err: errContested})
				return
			}
		}
		next(w, r)
	}
}

// replicated delays the success of a change until a failover would keep the change, and its record in the audit log.
func (h *Handler) replicated(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if h.o.Failover != nil && r.Method != http.MethodGet && r.Method != http.MethodHead {
			w = &heldAnswer{ResponseWriter: w, check: func(status int) error {
				if status/100 != 2 {
					return nil
				}
				return h.awaitReplication(r)
			}}
		}
		next.ServeHTTP(w, r)
	})
}

func (h *Handler) awaitReplication(r *http.Request) error {
	exempt := slices.ContainsFunc(withoutStandby, func(prefix string) bool { return strings.HasPrefix(r.URL.EscapedPath(), prefix) })
	ctx, cancel := context.WithTimeout(r.Context(), standbyTimeout)
	defer cancel()
	if exempt {
		go func() {
			defer panics.Recover(h.o.Logger, panics.Task, nil)
			defer cancel()
			for task.Sleep(ctx, absenceInterval) && h.o.Failover.StandbyReports() {
			}
		}()
	}
	switch err := h.o.Cluster.AwaitRecords(ctx); {
	case exempt:
		_ = h.o.Failover.AwaitStandby(ctx) // otherwise the record follows later
	case err != nil:
		return api.Unavailable{Err: errUnrecorded}
	case h.o.Failover.AwaitStandby(ctx) != nil:
		return api.Unavailable{Err: errUnreplicated}
	}
	return nil
}
