package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
)

// Bridges manages shovels and federation, which are configured by a vhost's parameters.
type Bridges interface {
	// SetParameter sets a parameter of a component that bridge.Known accepts, or removes it if value
	// is empty. by is the caller, whose rights the bridge gets in this cluster. Errors: NotFound (no
	// such vhost), Unavailable, or a validation error.
	SetParameter(ctx context.Context, by, component, vhost, name string, value json.RawMessage) error
	// Shovels lists the shovels of a vhost, or of all vhosts if vhost is "".
	Shovels(ctx context.Context, vhost string) []api.Shovel
	// FederationLinks lists the federation links of a vhost, or of all vhosts if vhost is "".
	FederationLinks(ctx context.Context, vhost string) []api.FederationLink
	// RestartBridge makes a shovel or a federation link reconnect. Errors: NotFound.
	RestartBridge(ctx context.Context, component, vhost, name string) error
}

func (h *Handler) bridgeRoutes() router {
	links := func(w http.ResponseWriter, r *http.Request) {
		rows := func(vhost string) []api.FederationLink { return h.on(r).Bridges.FederationLinks(r.Context(), vhost) }
		inList(h, w, r, visible(h, r, rows), func(l api.FederationLink) string { return l.ID })
	}
	return router{
		{"GET", "/api/federation-links", links},
		{"GET", "/api/federation-links/{vhost}", links},
		{"GET", "/api/shovels", h.shovels},
		{"GET", "/api/shovels/{vhost}", h.shovels},
		{"GET", "/api/shovels/vhost/{vhost}/{name}", func(w http.ResponseWriter, r *http.Request) {
			one(h, w, r, visible(h, r, h.shovelsOf(r)), func(s api.Shovel) bool { return s.Name == r.PathValue("name") })
		}},
		{"DELETE", "/api/shovels/vhost/{vhost}/{name}", h.policymakers(func(w http.ResponseWriter, r *http.Request) {
			r.SetPathValue("component", bridge.ComponentShovel)
			h.clearParameter(w, r)
		})},
		{"DELETE", "/api/shovels/vhost/{vhost}/{name}/restart", h.policymakers(func(w http.ResponseWriter, r *http.Request) {
			if vhost, ok := h.inVhost(w, r); ok {
				made(w, true, h.on(r).Bridges.RestartBridge(r.Context(), bridge.ComponentShovel, vhost, r.PathValue("name")))
			}
		})},
	}
}

func (h *Handler) shovelsOf(r *http.Request) func(vhost string) []api.Shovel {
	return func(vhost string) []api.Shovel {
		rows := h.on(r).Bridges.Shovels(r.Context(), vhost)
		if strings.HasPrefix(r.UserAgent(), "rabbitmqadmin ") {
			for i := range rows {
				rows[i].State = cmp.Or(rabbitMQShovelStates[rows[i].State], rows[i].State)
			}
		}
		return rows
	}
}

// rabbitMQShovelStates has RabbitMQ's nearest names for our own states. They are only for
// rabbitmqadmin 2, which refuses a whole listing because of one unknown state.
var rabbitMQShovelStates = map[string]string{bridge.Waiting: bridge.Starting, bridge.Retrying: bridge.Stopped}

func (h *Handler) shovels(w http.ResponseWriter, r *http.Request) {
	inList(h, w, r, visible(h, r, h.shovelsOf(r)), func(s api.Shovel) string { return s.Name })
}

func (h *Handler) setParameter(w http.ResponseWriter, r *http.Request) {
	component := r.PathValue("component")
	if component == api.ComponentLimits {
		h.administrators(func(w http.ResponseWriter, r *http.Request) {
			var l api.NewLimits
			if decode(w, r, &l) {
				h.setVhostLimits(w, r, l.Value)
			}
		})(w, r)
		return
	}
	if !bridge.Known(component) {
		fail(w, http.StatusBadRequest, "bad_request", "Validation failed\n\ncomponent "+component+" not found\n")
		return
	}
	vhost, ok := h.inVhost(w, r)
	var p api.NewParameter
	if !ok || !decode(w, r, &p) {
		return
	}
	if len(p.Value) == 0 {
		fail(w, http.StatusBadRequest, "bad_request", `a parameter needs a "value"`)
		return
	}
	there := h.hasParameter(r, vhost)
	made(w, there, h.on(r).Bridges.SetParameter(r.Context(), caller(r).Name, component, vhost, r.PathValue("name"), p.Value))
}

func (h *Handler) hasParameter(r *http.Request, vhost string) bool {
	return slices.ContainsFunc(h.parametersOf(r)(vhost), func(p api.Parameter) bool { return p.Name == r.PathValue("name") })
}

func (h *Handler) clearParameter(w http.ResponseWriter, r *http.Request) {
	component := r.PathValue("component")
	if component == api.ComponentLimits {
		h.administrators(func(w http.ResponseWriter, r *http.Request) { h.setVhostLimits(w, r, nil) })(w, r)
		return
	}
	vhost, ok := h.inVhost(w, r)
	if !ok {
		return
	}
	if !bridge.Known(component) || !h.hasParameter(r, vhost) {
		notFound(w, r)
		return
	}
	made(w, true, h.on(r).Bridges.SetParameter(r.Context(), caller(r).Name, component, vhost, r.PathValue("name"), nil))
}
