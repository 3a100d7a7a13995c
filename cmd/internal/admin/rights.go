package admin

import (
	"iter"
	"net/http"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
)

// A caller's tags decide its rights, as in RabbitMQ. Any of the four management tags lets it see
// the vhosts in which it has permissions, and its own connections there. The monitoring tag shows
// all vhosts and cluster-wide data. An administrator may do everything.

// caller returns the authenticated user of a request.
func caller(r *http.Request) api.Whoami {
	c, _ := r.Context().Value(callerKey{}).(api.Whoami)
	return c
}

func has(c api.Whoami, tags ...string) bool {
	return slices.ContainsFunc(c.Tags, func(tag string) bool { return slices.Contains(tags, tag) })
}

// seesAll reports whether the caller sees every vhost and connection.
func seesAll(r *http.Request) bool { return has(caller(r), api.TagAdministrator, api.TagMonitoring) }

// administrators restricts a handler to administrators.
func (h *Handler) administrators(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if !has(caller(r), api.TagAdministrator) {
			h.forbidden(w, r, "Not administrator user")
			return
		}
		next(w, r)
	}
}

// policymakers restricts a handler to policymakers and administrators.
func (h *Handler) policymakers(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if !has(caller(r), api.TagAdministrator, api.TagPolicymaker) {
			h.forbidden(w, r, "Not policymaker user")
			return
		}
		next(w, r)
	}
}

// monitors restricts a handler to users with the monitoring or administrator tag.
func (h *Handler) monitors(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if !seesAll(r) {
			h.forbidden(w, r, "Not monitor user")
			return
		}
		next(w, r)
	}
}

func (h *Handler) forbidden(w http.ResponseWriter, r *http.Request, reason string) {
	h.o.Logger.Warn("admin request refused", "user", caller(r).Name, "method", r.Method, "path", loggablePath(r), "reason", reason,
		"principal", caller(r).Principal())
	fail(w, http.StatusForbidden, "not_authorized", reason)
}

// auditDenials is middleware that records each request of a known caller that gets status 403.
func (h *Handler) auditDenials(next http.Handler) http.Handler {
	if h.o.Denied == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		record := func(status int) error {
			if status == http.StatusForbidden {
				h.o.Denied(caller(r).Name, caller(r).Principal(), "", r.Method+" "+loggablePath(r))
			}
			return nil
		}
		next.ServeHTTP(&heldAnswer{ResponseWriter: w, check: record}, r)
	})
}

// loggablePath returns a request's path without the password that one route has in it.
func loggablePath(r *http.Request) string {
	if before, _, found := strings.Cut(r.URL.Path, "/hash_password/"); found {
		return before + "/hash_password/***"
	}
	return r.URL.Path
}

// state returns the State, restricted to the vhosts that the caller may see.
func (h *Handler) state(r *http.Request) State {
	if seesAll(r) {
		return h.on(r).State
	}
	if who := caller(r).External; who != nil {
		return scoped{h.on(r).State, func(vhost string) bool { return who.Grants.In(vhost) != nil }}
	}
	name := caller(r).Name
	return scoped{h.on(r).State, func(vhost string) bool { return h.o.Accounts.MayEnter(name, vhost) }}
}

// scoped is a State that shows only the vhosts for which may returns true.
type scoped struct {
	all State
	may func(vhost string) bool
}

var _ State = scoped{}

func (s scoped) VhostsNamed(names ...string) []api.Vhost {
	return slices.DeleteFunc(s.all.VhostsNamed(names...), func(v api.Vhost) bool { return !s.may(v.Name) })
}

func (s scoped) Queue(vhost, name string, spans api.Ranges) (api.Queue, bool) {
	if !s.may(vhost) {
		return api.Queue{}, false
	}
	return s.all.Queue(vhost, name, spans)
}

// PickQueues, Traffic and the totals need no filter by the caller's permissions, because
// their callers get the vhosts from this State. Likewise, QueuesAt gets its queues from PickQueues.
func (s scoped) PickQueues(p api.QueuePick) ([]api.QueueRef, int, int) { return s.all.PickQueues(p) }

func (s scoped) QueuesAt(refs []api.QueueRef, spans api.Ranges) iter.Seq2[int, api.Queue] {
	return s.all.QueuesAt(refs, spans)
}

func (s scoped) ObjectTotals(vhosts []string) api.ObjectTotals { return s.all.ObjectTotals(vhosts) }

func (s scoped) VhostNames() []string {
	return slices.DeleteFunc(s.all.VhostNames(), func(name string) bool { return !s.may(name) })
}

func (s scoped) HasVhost(name string) bool { return s.may(name) && s.all.HasVhost(name) }

func (s scoped) Exchanges(vhost string, of core.Selection) []api.Exchange {
	return within(s, vhost, selecting(s.all.Exchanges, of))
}

func (s scoped) Bindings(vhost string, of core.Selection) []api.Binding {
	return within(s, vhost, selecting(s.all.Bindings, of))
}

func (s scoped) Consumers(vhost string, of core.Selection) []api.Consumer {
	return within(s, vhost, selecting(s.all.Consumers, of))
}

func (s scoped) Channels(vhost string, of core.Selection) []api.Channel {
	return within(s, vhost, selecting(s.all.Channels, of))
}

func (s scoped) CountChannels(vhosts []string, match func(user, owner string) bool) int {
	return s.all.CountChannels(vhosts, match)
}

func (s scoped) Traffic(vhosts []string, spans api.Ranges) api.Traffic {
	return s.all.Traffic(vhosts, spans)
}

func (s scoped) Totals(vhosts []string, spans api.Ranges) map[string]any {
	return s.all.Totals(vhosts, spans)
}

// visible narrows a listing to the vhosts that the caller may see.
func visible[T any](h *Handler, r *http.Request, list func(vhost string) []T) func(vhost string) []T {
	s, some := h.state(r).(scoped)
	if !some {
		return list
	}
	return func(vhost string) []T { return within(s, vhost, list) }
}

// within returns the rows of a vhost, or of all vhosts if vhost is "", skipping vhosts that s
// hides.
func within[T any](s scoped, vhost string, list func(string) []T) []T {
	rows := []T{}
	if vhost != "" {
		if s.HasVhost(vhost) {
			rows = append(rows, list(vhost)...)
		}
		return rows
	}
	for _, name := range s.VhostNames() {
		rows = append(rows, list(name)...)
	}
	return rows
}
