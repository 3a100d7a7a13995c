package admin

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/session/auth"
)

// Connections lists and closes the client connections of all reachable nodes.
type Connections interface {
	// ConnectionsNamed lists the connections with a name, or all if it is "".
	ConnectionsNamed(ctx context.Context, name string) []api.Connection
	// ConnectionsByUser counts connections by user. Those still in the handshake count under "".
	ConnectionsByUser(ctx context.Context) map[string]int
	// CloseConnection closes the named connection on any node, and reports whether it existed.
	CloseConnection(ctx context.Context, name, reason string) (bool, error)
	// CloseConnectionsOf closes the connections of a user name. A non-empty principal must match too.
	CloseConnectionsOf(ctx context.Context, user, principal, reason string) error
}

func (h *Handler) clientRoutes() router {
	return router{
		{"GET", "/api/connections", h.connections},
		{"GET", "/api/connections/{name}", h.connection},
		{"GET", "/api/connections/{name}/channels", h.connectionChannels},
		{"GET", "/api/connections/username/{user}", h.connections},
		{"DELETE", "/api/connections/username/{user}", h.closeConnectionsOf},
		{"GET", "/api/vhosts/{vhost}/connections", h.connections},
		{"DELETE", "/api/connections/{name}", h.closeConnection},
		{"GET", "/api/channels", h.channels},
		{"GET", "/api/channels/{name}", h.channel},
		{"GET", "/api/vhosts/{vhost}/channels", h.channels},
		{"GET", "/api/consumers", h.consumers},
		{"GET", "/api/consumers/{vhost}", h.consumers},
	}
}

// clients are the connections with a name that the caller may see. "" matches any name.
func (h *Handler) clients(r *http.Request, name string) []api.Connection {
	all := h.o.Connections.ConnectionsNamed(r.Context(), name)
	if seesAll(r) {
		return all
	}
	return slices.DeleteFunc(all, func(c api.Connection) bool { return !caller(r).Is(c.User, c.Owner) })
}

// countClients counts the connections that the caller may see.
func (h *Handler) countClients(r *http.Request) (count int) {
	byUser := h.o.Connections.ConnectionsByUser(r.Context())
	if !seesAll(r) {
		if caller(r).External == nil && byUser[caller(r).Name] == 0 { // an external user may have several names
			return 0
		}
		return len(h.clients(r, "")) // this excludes the connections of other users with the same name
	}
	for _, connections := range byUser {
		count += connections
	}
	return count
}

// openChannels are at least the selected channels that the caller may see.
func (h *Handler) openChannels(r *http.Request, vhost string, of core.Selection) []api.Channel {
	all := h.state(r).Channels(vhost, of)
	if seesAll(r) {
		return all
	}
	return slices.DeleteFunc(all, func(c api.Channel) bool { return !caller(r).Is(c.User, c.Owner) })
}

// connections lists all connections, or those of the vhost or user in the path.
func (h *Handler) connections(w http.ResponseWriter, r *http.Request) {
	if _, ok := h.inVhost(w, r); ok {
		rows := slices.DeleteFunc(h.clients(r, ""), func(c api.Connection) bool { return !of(r, c.User, c.Vhost) })
		list(w, r, rows, func(c api.Connection) string { return c.Name }, func(c api.Connection) string { return c.UserProvidedName },
			func(c api.Connection) string { return cmp.Or(c.ContainerID, c.ClientID) }, func(c api.Connection) string { return c.User })
	}
}

func (h *Handler) connection(w http.ResponseWriter, r *http.Request) {
	one(h, w, r, func(string) []api.Connection { return h.clients(r, r.PathValue("name")) }, func(api.Connection) bool { return true })
}

func (h *Handler) connectionChannels(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("name")
	clients := h.clients(r, name)
	if len(clients) == 0 {
		notFound(w, r)
		return
	}
	rows := h.openChannels(r, clients[0].Vhost, core.Selection{Kind: core.OfConnection, Name: name})
	rows = slices.DeleteFunc(rows, func(c api.Channel) bool { return c.ConnectionDetails.Name != name })
	list(w, r, rows, func(c api.Channel) string { return c.Name })
}

func (h *Handler) closeConnection(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("name")
	own := slices.ContainsFunc(h.clients(r, name), func(c api.Connection) bool { return caller(r).Is(c.User, c.Owner) })
	if !own && !has(caller(r), api.TagAdministrator) {
		h.forbidden(w, r, "Not administrator user")
		return
	}
	there, err := h.o.Connections.CloseConnection(r.Context(), name, closeReason(r))
	if err == nil && !there {
		notFound(w, r)
		return
	}
	done(w, err)
}

// closeConnectionsOf closes the connections with a user name. Administrators close those of all
// users with that name, unless ?owner= selects one. Other callers close only their own.
func (h *Handler) closeConnectionsOf(w http.ResponseWriter, r *http.Request) {
	user := r.PathValue("user")
	query := r.URL.Query()
	principal := ""
	if query.Has("owner") {
		principal = auth.Principal(user, query.Get("owner"))
	}
	if who := caller(r); !has(who, api.TagAdministrator) {
		if user != who.Name || (principal != "" && principal != who.Principal()) {
			h.forbidden(w, r, "Not administrator user")
			return
		}
		principal = who.Principal()
	}
	done(w, h.o.Connections.CloseConnectionsOf(r.Context(), user, principal, closeReason(r)))
}

// closeReason returns the text that a client receives when the request closes its connection.
func closeReason(r *http.Request) string {
	if reason := r.Header.Get("X-Reason"); reason != "" {
		return reason
	}
	return "Closed via management plugin"
}

func (h *Handler) channels(w http.ResponseWriter, r *http.Request) {
	rows := func(vhost string) []api.Channel { return h.openChannels(r, vhost, everything) }
	inList(h, w, r, rows, func(c api.Channel) string { return c.Name })
}

func (h *Handler) channel(w http.ResponseWriter, r *http.Request) {
	connection, _, _ := strings.CutLast(r.PathValue("name"), " (")
	vhost := "" // a session that awaits its sidecar has channels, but no connection
	if clients := h.clients(r, connection); len(clients) == 1 {
		vhost = clients[0].Vhost
	}
	all := h.openChannels(r, vhost, core.Selection{Kind: core.OfConnection, Name: connection})
	i := slices.IndexFunc(all, func(c api.Channel) bool { return c.Name == r.PathValue("name") })
	if i < 0 {
		notFound(w, r)
		return
	}
	unread(r) // succeed even if other vhosts cannot be read
	row := api.ChannelDetails{Channel: all[i], ConsumerDetails: []api.Consumer{}}
	for _, c := range h.state(r).Consumers(row.Vhost, core.Selection{Kind: core.OfChannel, Name: connection, Channel: row.Number}) {
		if c.ChannelDetails.Name == row.Name {
			row.ConsumerDetails = append(row.ConsumerDetails, c)
		}
	}
	answerRow(w, r, row)
}

func (h *Handler) consumers(w http.ResponseWriter, r *http.Request) {
	inList(h, w, r, selecting(h.state(r).Consumers, everything), func(c api.Consumer) string { return c.ConsumerTag })
}
