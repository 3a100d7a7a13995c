package admin

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// Policies lists and changes the vhosts' policies, operator policies and limits. by is the caller's
// name. After a nil error the change is applied, and visible in this node's listings. Errors:
// NotFound (no such vhost), Unavailable, or a validation error.
type Policies interface {
	// Policies lists the policies of a vhost, or of all vhosts if vhost is "".
	Policies(vhost string, operator bool) []api.Policy
	SetPolicy(ctx context.Context, by string, operator bool, vhost, name string, p api.NewPolicy) error
	DeletePolicy(ctx context.Context, by string, operator bool, vhost, name string) error
	// VhostLimits lists the limits of a vhost, or of all vhosts if vhost is "". It omits vhosts
	// without limits.
	VhostLimits(vhost string) []api.VhostLimits
	// SetVhostLimit sets one of api.VhostLimitNames; a negative value is no limit.
	SetVhostLimit(ctx context.Context, by, vhost, limit string, value int64) error
}

// policyRoutes returns the routes for policies or, if operator is set, for operator policies.
func (h *Handler) policyRoutes(operator bool) router {
	path := "/api/policies"
	if operator {
		path = "/api/operator-policies"
	}
	change := h.policymakers
	if operator {
		change = h.administrators
	}
	rows := func(r *http.Request) func(string) []api.Policy {
		return visible(h, r, func(vhost string) []api.Policy { return h.on(r).Policies.Policies(vhost, operator) })
	}
	listing := func(w http.ResponseWriter, r *http.Request) {
		inList(h, w, r, rows(r), func(p api.Policy) string { return p.Name })
	}
	return router{
		{"GET", path, listing},
		{"GET", path + "/{vhost}", listing},
		{"GET", path + "/{vhost}/{name}", func(w http.ResponseWriter, r *http.Request) {
			one(h, w, r, rows(r), func(p api.Policy) bool { return p.Name == r.PathValue("name") })
		}},
		{"PUT", path + "/{vhost}/{name}", change(func(w http.ResponseWriter, r *http.Request) { h.setPolicy(w, r, operator) })},
		{"DELETE", path + "/{vhost}/{name}", change(func(w http.ResponseWriter, r *http.Request) { h.deletePolicy(w, r, operator) })},
	}
}

func (h *Handler) setPolicy(w http.ResponseWriter, r *http.Request, operator bool) {
	vhost, ok := h.inVhost(w, r)
	if !ok {
		return
	}
	var p api.NewPolicy
	if !decode(w, r, &p) {
		return
	}
	if p.Pattern == nil || len(p.Definition) == 0 {
		fail(w, http.StatusBadRequest, "bad_request", "a policy needs a pattern and a definition with at least one key")
		return
	}
	if p.ApplyTo == "" {
		p.ApplyTo = "all"
	}
	there := h.hasPolicy(r, operator, vhost, r.PathValue("name"))
	made(w, there, h.on(r).Policies.SetPolicy(r.Context(), caller(r).Name, operator, vhost, r.PathValue("name"), p))
}

func (h *Handler) deletePolicy(w http.ResponseWriter, r *http.Request, operator bool) {
	vhost, ok := h.inVhost(w, r)
	if !ok {
		return
	}
	if !h.hasPolicy(r, operator, vhost, r.PathValue("name")) {
		notFound(w, r)
		return
	}
	made(w, true, h.on(r).Policies.DeletePolicy(r.Context(), caller(r).Name, operator, vhost, r.PathValue("name")))
}

func (h *Handler) hasPolicy(r *http.Request, operator bool, vhost, name string) bool {
	return slices.ContainsFunc(h.on(r).Policies.Policies(vhost, operator), func(p api.Policy) bool { return p.Name == name })
}

// made writes the response to a PUT or DELETE: 204 if the object existed, 201 if it is new, or the
// status that corresponds to err.
func made(w http.ResponseWriter, there bool, err error) {
	switch {
	case errors.As(err, new(api.NotFound)):
		fail(w, http.StatusNotFound, "Object Not Found", oneLine(err))
	case errors.As(err, new(api.Forbidden)):
		fail(w, http.StatusForbidden, "access_refused", oneLine(err))
	case err != nil || there:
		done(w, err)
	default:
		w.WriteHeader(http.StatusCreated)
	}
}

func (h *Handler) limitRoutes() router {
	return router{
		{"GET", "/api/vhost-limits", h.vhostLimits},
		{"GET", "/api/vhost-limits/{vhost}", h.vhostLimits},
		{"PUT", "/api/vhost-limits/{vhost}/{limit}", h.administrators(h.setVhostLimit)},
		{"DELETE", "/api/vhost-limits/{vhost}/{limit}", h.administrators(h.deleteVhostLimit)},
	}
}

func (h *Handler) vhostLimits(w http.ResponseWriter, r *http.Request) {
	inList(h, w, r, visible(h, r, h.on(r).Policies.VhostLimits), func(l api.VhostLimits) string { return l.Vhost })
}

func (h *Handler) setVhostLimit(w http.ResponseWriter, r *http.Request) {
	vhost, ok := h.inVhost(w, r)
	if !ok {
		return
	}
	var l api.NewLimit
	if !decode(w, r, &l) {
		return
	}
	if l.Value == nil {
		fail(w, http.StatusBadRequest, "bad_request", `a limit needs an integer "value"`)
		return
	}
	made(w, true, h.on(r).Policies.SetVhostLimit(r.Context(), caller(r).Name, vhost, r.PathValue("limit"), *l.Value))
}

// setVhostLimits replaces all limits of a vhost, so it removes those that values omits. An unknown
// limit fails the request without any change.
func (h *Handler) setVhostLimits(w http.ResponseWriter, r *http.Request, values map[string]int64) {
	vhost, ok := h.inVhost(w, r)
	if !ok {
		return
	}
	all := map[string]int64{}
	for _, name := range api.VhostLimitNames {
		all[name] = -1
	}
	for name, value := range values {
		if _, known := all[name]; !known {
			fail(w, http.StatusBadRequest, "bad_request", "Validation failed\n\nunrecognised limit '"+name+"'\n")
			return
		}
		if all[name] = value; value < 0 {
			all[name] = api.Unlimited
		}
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if err := h.on(r).Policies.SetVhostLimit(r.Context(), caller(r).Name, vhost, name, all[name]); err != nil {
			made(w, true, err)
			return
		}
	}
	made(w, true, nil)
}

func (h *Handler) deleteVhostLimit(w http.ResponseWriter, r *http.Request) {
	if vhost, ok := h.inVhost(w, r); ok {
		made(w, true, h.on(r).Policies.SetVhostLimit(r.Context(), caller(r).Name, vhost, r.PathValue("limit"), -1))
	}
}
