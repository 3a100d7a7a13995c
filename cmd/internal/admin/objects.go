package admin

import (
	"context"
	"net/http"
	"net/url"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
)

// Objects declares, binds and deletes queues and exchanges on behalf of a user, with the same
// checks as for AMQP clients. After a nil error the change is applied, and visible in this node's
// listings. Errors: NotFound, Forbidden, Unavailable, or a validation error.
type Objects interface {
	// DeclareQueue and DeclareExchange report whether they created the object.
	DeclareQueue(ctx context.Context, user, vhost, name string, q api.NewQueue) (created bool, err error)
	DeleteQueue(ctx context.Context, user, vhost, name string, ifUnused, ifEmpty bool) error
	PurgeQueue(ctx context.Context, user, vhost, name string) error
	TruncateStream(ctx context.Context, user, vhost, name string, t api.Truncation) (api.Truncated, error)
	Positions(vhost, stream string, shows func(*core.PositionInfo) bool) []api.Position
	// SetPosition deletes the position if to is nil.
	SetPosition(ctx context.Context, user, vhost, stream, name string, to *api.PositionTarget) error
	// PauseQueue pauses or resumes a queue's deliveries.
	PauseQueue(ctx context.Context, user, vhost, name string, paused bool) error
	DeclareExchange(ctx context.Context, user, vhost, name string, x api.NewExchange) (created bool, err error)
	DeleteExchange(ctx context.Context, user, vhost, name string, ifUnused bool) error
	Bind(ctx context.Context, user string, at api.BindingRef, b api.NewBinding) (propertiesKey string, err error)
	Unbind(ctx context.Context, user string, at api.BindingRef, propertiesKey string) error
}

func (h *Handler) objectRoutes() router {
	const queue, exchange = "/api/queues/{vhost}/{name}", "/api/exchanges/{vhost}/{name}"
	routes := router{
		{"PUT", queue, h.declareQueue},
		{"DELETE", queue, h.deleteQueue},
		{"DELETE", queue + "/contents", h.purgeQueue},
		{"POST", queue + "/truncate", h.truncateStream},
		{"GET", queue + "/positions", h.positions},
		{"PUT", queue + "/positions/{position}", h.setPosition},
		{"DELETE", queue + "/positions/{position}", h.setPosition},
		{"PUT", queue + "/pause", h.pauseQueue(true)},
		{"PUT", queue + "/resume", h.pauseQueue(false)},
		{"PUT", exchange, h.declareExchange},
		{"DELETE", exchange, h.deleteExchange},
	}
	for _, kind := range []string{"q", "e"} {
		path := "/api/bindings/{vhost}/e/{source}/" + kind + "/{destination}"
		toQueue := kind == "q"
		routes = append(routes, router{
			{"GET", path, func(w http.ResponseWriter, r *http.Request) { h.bindingsBetween(w, r, toQueue) }},
			{"POST", path, func(w http.ResponseWriter, r *http.Request) { h.bind(w, r, toQueue) }},
			{"GET", path + "/{properties}", func(w http.ResponseWriter, r *http.Request) { h.bindingBetween(w, r, toQueue) }},
			{"DELETE", path + "/{properties}", func(w http.ResponseWriter, r *http.Request) { h.unbind(w, r, toQueue) }},
		}...)
	}
	return routes
}

// asked reports whether the query has name=true.
func asked(r *http.Request, name string) bool { return r.URL.Query().Get(name) == "true" }

func (h *Handler) declareQueue(w http.ResponseWriter, r *http.Request) {
	vhost, ok := h.inVhost(w, r)
	var q api.NewQueue
	if !ok || !decode(w, r, &q) {
		return
	}
	created, err := h.on(r).Objects.DeclareQueue(r.Context(), caller(r).Name, vhost, r.PathValue("name"), q)
	made(w, !created, err)
}

func (h *Handler) deleteQueue(w http.ResponseWriter, r *http.Request) {
	if vhost, ok := h.inVhost(w, r); ok {
		ifUnused := asked(r, "if-unused")
		ifEmpty := asked(r, "if-empty")
		made(w, true, h.on(r).Objects.DeleteQueue(r.Context(), caller(r).Name, vhost, r.PathValue("name"), ifUnused, ifEmpty))
	}
}

func (h *Handler) purgeQueue(w http.ResponseWriter, r *http.Request) {
	if vhost, ok := h.inVhost(w, r); ok {
		made(w, true, h.on(r).Objects.PurgeQueue(r.Context(), caller(r).Name, vhost, r.PathValue("name")))
	}
}

func (h *Handler) truncateStream(w http.ResponseWriter, r *http.Request) {
	vhost, ok := h.inVhost(w, r)
	var t api.Truncation
	if !ok || !decodeStrictly(w, r, &t) {
		return
	}
	result, err := h.on(r).Objects.TruncateStream(r.Context(), caller(r).Name, vhost, r.PathValue("name"), t)
	if err != nil {
		made(w, true, err)
		return
	}
	answer(w, http.StatusOK, result)
}

func (h *Handler) pauseQueue(paused bool) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if vhost, ok := h.inVhost(w, r); ok {
			made(w, true, h.on(r).Objects.PauseQueue(r.Context(), caller(r).Name, vhost, r.PathValue("name"), paused))
		}
	}
}

func (h *Handler) declareExchange(w http.ResponseWriter, r *http.Request) {
	vhost, ok := h.inVhost(w, r)
	var x api.NewExchange
	if !ok || !decode(w, r, &x) {
		return
	}
	created, err := h.on(r).Objects.DeclareExchange(r.Context(), caller(r).Name, vhost, r.PathValue("name"), x)
	made(w, !created, err)
}

func (h *Handler) deleteExchange(w http.ResponseWriter, r *http.Request) {
	if vhost, ok := h.inVhost(w, r); ok {
		made(w, true, h.on(r).Objects.DeleteExchange(r.Context(), caller(r).Name, vhost, r.PathValue("name"), asked(r, "if-unused")))
	}
}

// bindingRef returns the source and destination in the path, where the default exchange is called
// amq.default.
func (h *Handler) bindingRef(w http.ResponseWriter, r *http.Request, toQueue bool) (api.BindingRef, bool) {
	vhost, ok := h.inVhost(w, r)
	at := api.BindingRef{Vhost: vhost, Source: r.PathValue("source"), Destination: r.PathValue("destination"), ToQueue: toQueue}
	at.Source = exchangeName(at.Source)
	return at, ok
}

func (h *Handler) bindingsBetween(w http.ResponseWriter, r *http.Request, toQueue bool) {
	if at, ok := h.bindingRef(w, r, toQueue); ok {
		list(w, r, h.bindingsAt(r, at), func(b api.Binding) string { return b.PropertiesKey })
	}
}

func (h *Handler) bindingBetween(w http.ResponseWriter, r *http.Request, toQueue bool) {
	if at, ok := h.bindingRef(w, r, toQueue); ok {
		key := api.ListedPropertiesKey(r.PathValue("properties"))
		one(h, w, r, func(string) []api.Binding { return h.bindingsAt(r, at) },
			func(b api.Binding) bool { return b.PropertiesKey == key || b.UniqueKey == key })
	}
}

func (h *Handler) bindingsAt(r *http.Request, at api.BindingRef) []api.Binding {
	rows := []api.Binding{}
	selection := core.Selection{Kind: core.ToExchange, Name: at.Destination}
	if at.ToQueue {
		selection.Kind = core.OfQueue
	}
	for _, b := range h.state(r).Bindings(at.Vhost, selection) {
		if b.Source == at.Source && b.Destination == at.Destination && (b.DestinationType == "queue") == at.ToQueue {
			rows = append(rows, b)
		}
	}
	return rows
}

func (h *Handler) bind(w http.ResponseWriter, r *http.Request, toQueue bool) {
	at, ok := h.bindingRef(w, r, toQueue)
	var b api.NewBinding
	if !ok || !decode(w, r, &b) {
		return
	}
	key, err := h.on(r).Objects.Bind(r.Context(), caller(r).Name, at, b)
	if err == nil {
		w.Header().Set("Location", url.PathEscape(at.Destination)+"/"+url.PathEscape(key)) // relative to the request's path
	}
	made(w, false, err)
}

func (h *Handler) unbind(w http.ResponseWriter, r *http.Request, toQueue bool) {
	if at, ok := h.bindingRef(w, r, toQueue); ok {
		made(w, true, h.on(r).Objects.Unbind(r.Context(), caller(r).Name, at, api.ListedPropertiesKey(r.PathValue("properties"))))
	}
}
