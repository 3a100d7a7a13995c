package admin

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/admin/page"
	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// frontPage is the plain text that / serves to clients other than browsers.
const frontPage = `Understudy %s

This is the admin port. Open it in a browser for the web UI. It also serves:

  /api/overview and the rest of RabbitMQ's management API
  /metrics        for Prometheus
  /health/ready   whether the node is ready

On a command line: understudy status --admin-url %s://%s
`

// front is the page for browsers, which ask for HTML, and a text for all others.
func (h *Handler) front(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Vary", "Accept")
	if strings.Contains(r.Header.Get("Accept"), "text/html") {
		page.Serve(w, r)
		return
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	scheme := "http"
	if r.TLS != nil {
		scheme = "https"
	}
	fmt.Fprintf(w, frontPage, h.o.Version, scheme, r.Host)
}

// minorRoutes returns routes that RabbitMQ's tools request, most of which have trivial responses
// here.
func (h *Handler) minorRoutes() router {
	return router{
		{"GET", "/api/cluster-name", func(w http.ResponseWriter, _ *http.Request) {
			answer(w, http.StatusOK, map[string]string{"name": h.clusterName()})
		}},
		{"PUT", "/api/cluster-name", h.administrators(h.setClusterName)},
		{"GET", "/api/extensions", fixed([]any{})},
		{"GET", "/api/feature-flags", fixed(FeatureFlags)},
		{"PUT", "/api/feature-flags/{name}/enable", h.administrators(enableFeature)},
		{"GET", "/api/deprecated-features", fixed(deprecatedFeatures)},
		{"GET", "/api/deprecated-features/used", fixed([]any{})},
		{"GET", "/api/auth", h.loginMethods},
		{"GET", "/api/auth/attempts/{node}", h.monitors(h.loginAttempts)},
		{"GET", "/api/global-parameters", h.administrators(h.globalParameters)},
		{"GET", "/api/global-parameters/{name}", h.administrators(h.globalParameter)},
		{"PUT", "/api/global-parameters/{name}", h.administrators(h.setGlobalParameter)},
		{"DELETE", "/api/global-parameters/{name}", h.administrators(h.clearGlobalParameter)},
		{"GET", "/api/version", func(w http.ResponseWriter, _ *http.Request) { answer(w, http.StatusOK, api.CompatibleVersion) }},
	}
}

func fixed(body any) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { answer(w, http.StatusOK, body) }
}

// clusterName returns the cluster's configured name, or else its id.
func (h *Handler) clusterName() (name string) {
	for _, p := range h.globals() {
		if p.Name == clusterNameParameter && json.Unmarshal(p.Value, &name) == nil {
			return name
		}
	}
	return name
}

// clusterTags returns the value of the global parameter cluster_tags.
func (h *Handler) clusterTags() map[string]any {
	for _, p := range h.globals() {
		var tags map[string]any
		if p.Name == "cluster_tags" && json.Unmarshal(p.Value, &tags) == nil && tags != nil {
			return tags
		}
	}
	return map[string]any{}
}

func (h *Handler) setClusterName(w http.ResponseWriter, r *http.Request) {
	var name api.Name
	if !decode(w, r, &name) {
		return
	}
	if name.Name == "" {
		fail(w, http.StatusBadRequest, "bad_request", `the body must be {"name": "..."}`)
		return
	}
	text, _ := json.Marshal(name.Name) // a string always encodes
	made(w, true, h.o.Definitions.SetGlobalParameter(r.Context(), caller(r).Name, clusterNameParameter, text))
}

func (h *Handler) loginAttempts(w http.ResponseWriter, r *http.Request) {
	rows, err := h.o.Cluster.LoginAttempts(r.Context(), r.PathValue("node"))
	if err != nil {
		made(w, true, err)
		return
	}
	answer(w, http.StatusOK, rows)
}

// FeatureFlags are the RabbitMQ feature flags that apply to this broker.
var FeatureFlags = []api.FeatureFlag{
	flag("detailed_queues_endpoint", "/api/queues/detailed"),
	flag("drop_unroutable_metric", "Counts dropped unroutable messages"),
	flag("empty_basic_get_metric", "Counts basic.get calls on empty queues"),
	flag("implicit_default_bindings", "Every queue is bound to the default exchange without a binding of its own"),
	flag("khepri_db", "Definitions are replicated by Raft"),
	flag("maintenance_mode_status", "rabbitmq-upgrade drain and revive"),
	flag("message_containers", "Messages are converted between protocols only when needed"),
	flag("quorum_queue", "Quorum queues"),
	flag("rabbit_exchange_type_local_random", "The exchange type x-local-random"),
	flag("rabbitmq_4.0.0", "The behaviour of RabbitMQ 4.0"),
	flag("rabbitmq_4.1.0", "The behaviour of RabbitMQ 4.1"),
	flag("rabbitmq_4.2.0", "The behaviour of RabbitMQ 4.2"),
	flag("stream_filtering", "Stream filtering by value"),
	flag("stream_queue", "Streams"),
	flag("user_limits", "Per-user connection and channel limits"),
	flag("virtual_host_metadata", "Vhosts have a description, tags and a default queue type"),
}

func flag(name, desc string) api.FeatureFlag {
	return api.FeatureFlag{Name: name, State: "enabled", Stability: "stable", ProvidedBy: "rabbit", Desc: desc}
}

// deprecatedFeatures lists the features that RabbitMQ deprecates, and whether they work here.
var deprecatedFeatures = []api.DeprecatedFeature{
	deprecated("amqp_address_v1", true, "AMQP 1.0 addresses in the format of RabbitMQ 3"),
	deprecated("classic_queue_mirroring", false, "Mirroring keys in policies are ignored: every queue is replicated"),
	deprecated("global_qos", true, "A prefetch limit for a whole channel"),
	deprecated("management_metrics_collection", true, "Rates and samples in the HTTP API"),
	deprecated("queue_master_locator", true, "The argument and the policy key are ignored: a queue is where its vhost is"),
	deprecated("ram_node_type", false, "Every node stores its state on disk"),
	deprecated("transient_nonexcl_queues", true, "Queues that are neither durable nor exclusive"),
}

func deprecated(name string, permitted bool, desc string) api.DeprecatedFeature {
	if permitted {
		return api.DeprecatedFeature{Name: name, State: "permitted", Phase: "permitted_by_default", ProvidedBy: "rabbit", Desc: desc}
	}
	return api.DeprecatedFeature{Name: name, State: "denied", Phase: "removed", ProvidedBy: "rabbit", Desc: desc}
}

// enableFeature accepts any known feature flag without a change, because all are always enabled.
func enableFeature(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("name")
	if !slices.ContainsFunc(FeatureFlags, func(f api.FeatureFlag) bool { return f.Name == name }) {
		fail(w, http.StatusBadRequest, "bad_request", "unsupported") // RabbitMQ's wording
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

// The global parameters that exist even if they were never set.
const (
	clusterNameParameter = "cluster_name"
	clusterIDParameter   = "internal_cluster_id"
)

// globals are the global parameters, without the secrets of the login rules.
func (h *Handler) globals() []api.GlobalParameter {
	rows := h.o.Definitions.GlobalParameters()
	for i, p := range rows {
		rows[i].Value = identity.Masked(p.Name, p.Value)
	}
	id, _ := json.Marshal(h.o.Cluster.Cluster().ID) // a string always encodes
	for _, name := range []string{clusterNameParameter, clusterIDParameter} {
		if !slices.ContainsFunc(rows, func(p api.GlobalParameter) bool { return p.Name == name }) {
			rows = append(rows, api.GlobalParameter{Name: name, Value: id})
		}
	}
	return rows
}

func (h *Handler) setGlobalParameter(w http.ResponseWriter, r *http.Request) {
	var p api.GlobalParameter
	if !decode(w, r, &p) {
		return
	}
	name := r.PathValue("name")
	if len(p.Value) == 0 || name == clusterIDParameter {
		fail(w, http.StatusBadRequest, "bad_request", `a parameter needs a "value", and the cluster id cannot be set`)
		return
	}
	there := h.hasGlobal(name)
	made(w, there, h.o.Definitions.SetGlobalParameter(r.Context(), caller(r).Name, name, p.Value))
}

func (h *Handler) clearGlobalParameter(w http.ResponseWriter, r *http.Request) {
	if !h.hasGlobal(r.PathValue("name")) {
		notFound(w, r)
		return
	}
	made(w, true, h.o.Definitions.SetGlobalParameter(r.Context(), caller(r).Name, r.PathValue("name"), nil))
}

func (h *Handler) hasGlobal(name string) bool {
	return slices.ContainsFunc(h.o.Definitions.GlobalParameters(), func(p api.GlobalParameter) bool { return p.Name == name })
}

func (h *Handler) globalParameters(w http.ResponseWriter, r *http.Request) {
	list(w, r, h.globals(), func(p api.GlobalParameter) string { return p.Name })
}

func (h *Handler) globalParameter(w http.ResponseWriter, r *http.Request) {
	one(h, w, r, func(string) []api.GlobalParameter { return h.globals() },
		func(p api.GlobalParameter) bool { return p.Name == r.PathValue("name") })
}
