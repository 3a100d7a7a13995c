package admin

import (
	"context"
	"fmt"
	"maps"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// Messages gets and publishes messages on behalf of a user, with the same permission checks as for
// AMQP clients. It returns the same errors as Objects.
type Messages interface {
	Retained
	Repairs
	// GetMessages gets up to q.Count messages from the head of a queue and settles them as q.AckMode
	// says; fewer if they are very big.
	GetMessages(ctx context.Context, user, vhost, queue string, q api.GetMessages) ([]api.Message, error)
	// PublishMessage returns once the message is confirmed, and reports whether it reached a queue.
	// The default exchange is "".
	PublishMessage(ctx context.Context, user, vhost, exchange string, p api.PublishMessage) (routed bool, err error)
	// RouteMessage returns the route that a message would take, without publishing it.
	RouteMessage(ctx context.Context, user, vhost, exchange string, p api.PublishMessage) (api.Route, error)
	// PeekMessages shows ready messages and leaves them as they are; fewer if they are very big.
	PeekMessages(ctx context.Context, user, vhost, queue string, p api.Peek) (api.Peeked, error)
	// MessageGroups lists a queue's largest and longest-blocked message groups, with their keys.
	MessageGroups(ctx context.Context, user, vhost, queue string) (api.MessageGroups, error)
	// MoveMessages moves ready messages to another queue; with dry it only counts them. It may stop
	// early, and then sets More in the result.
	MoveMessages(ctx context.Context, user, vhost, queue string, x api.Move, dry bool) (api.Moved, error)
	// FindMessages searches the message history. It calls progress, unless that is nil, about once a
	// second.
	FindMessages(ctx context.Context, user, vhost string, s api.MessageSearch, progress func(string)) (api.MessageHistory, error)
	// RepublishMessages publishes messages that a search has found again.
	RepublishMessages(ctx context.Context, user, vhost string, x api.Republish) (api.Republished, error)
	// Unacked lists up to limit unsettled deliveries of a queue, oldest first. SessionDeliveries does
	// the same for a session.
	Unacked(vhost, queue string, limit int) []api.Delivery
	SessionDeliveries(s api.Session, limit int) []api.Delivery
}

func (h *Handler) messageRoutes() router {
	return router{
		{"POST", "/api/queues/{vhost}/{name}/get", h.asClient(h.getMessages)},
		{"POST", "/api/exchanges/{vhost}/{name}/publish", h.asClient(h.publishMessage)},
		{"POST", "/api/exchanges/{vhost}/{name}/route", h.routeMessage},
		{"POST", "/api/queues/{vhost}/{name}/move", h.moveMessages},
		{"GET", "/api/queues/{vhost}/{name}/dead-letters", h.moveMessages},
		{"GET", "/api/queues/{vhost}/{name}/messages", h.peekMessages},
		{"GET", "/api/queues/{vhost}/{name}/unacked", h.unacked},
		{"GET", "/api/queues/{vhost}/{name}/message-groups", h.messageGroups},
		{"GET", "/api/sessions/{vhost}/{id}/deliveries", h.sessionDeliveries},
		{"GET", "/api/message-history/{vhost}", h.findMessages},
		{"POST", "/api/message-history/{vhost}/republish", h.asClient(h.administrators(h.republishMessages))},
		{"GET", "/api/retained-messages/{vhost}", h.listRetained},
		{"DELETE", "/api/retained-messages/{vhost}", h.deleteRetained},
		{"GET", "/api/retained-messages/{vhost}/content", h.retainedContent},
		{"POST", "/api/queued-messages/{vhost}/remove", h.repair(api.RepairRemove)},
		{"POST", "/api/queued-messages/{vhost}/move", h.repair(api.RepairMove)},
		{"GET", "/api/delayed-messages/{vhost}", h.listDelayed},
		{"POST", "/api/delayed-messages/{vhost}/cancel", h.repair(api.RepairCancel)},
		{"POST", "/api/delayed-messages/{vhost}/release", h.repair(api.RepairRelease)},
	}
}

// The defaults and maximums for requests that list messages or deliveries.
const (
	peekedDefault, peekedMax         = 20, 100
	truncateDefault, truncateMax     = 1000, 1 << 20
	deliveriesDefault, deliveriesMax = 100, 500
)

func (h *Handler) peekMessages(w http.ResponseWriter, r *http.Request) {
	vhost, ok := h.inVhost(w, r)
	if !ok {
		return
	}
	q := numbers{query: r.URL.Query()}
	p := api.Peek{From: q.read("from", 0, 0, math.MaxInt32), Count: q.read("count", peekedDefault, 1, peekedMax),
		Truncate: q.read("truncate", truncateDefault, 0, truncateMax)}
	if q.refused(w) {
		return
	}
	seen, err := h.on(r).Messages.PeekMessages(r.Context(), caller(r).Name, vhost, r.PathValue("name"), p)
	if err != nil {
		made(w, true, err)
		return
	}
	answer(w, http.StatusOK, seen)
}

func (h *Handler) messageGroups(w http.ResponseWriter, r *http.Request) {
	vhost, ok := h.inVhost(w, r)
	if !ok {
		return
	}
	x, err := h.on(r).Messages.MessageGroups(r.Context(), caller(r).Name, vhost, r.PathValue("name"))
	if err != nil {
		made(w, true, err)
		return
	}
	for _, group := range slices.Concat(x.Largest, x.Blocked) {
		if holder := group.Holder; holder != nil && !seesSessionID(r, holder.User, holder.Owner) {
			holder.Session = nil
		}
	}
	answer(w, http.StatusOK, x)
}

// seesSessionID reports whether the caller may see the ids of a user's named sessions.
func seesSessionID(r *http.Request, user, owner string) bool {
	return seesAll(r) || caller(r).Is(user, owner)
}

func (h *Handler) unacked(w http.ResponseWriter, r *http.Request) {
	if vhost, name, ok := h.queueThere(w, r); ok {
		h.deliveries(w, r, func(limit int) []api.Delivery { return h.on(r).Messages.Unacked(vhost, name, limit) })
	}
}

func (h *Handler) sessionDeliveries(w http.ResponseWriter, r *http.Request) {
	if s, ok := h.namedSession(w, r); ok {
		h.deliveries(w, r, func(limit int) []api.Delivery { return h.on(r).Messages.SessionDeliveries(s, limit) })
	}
}

// deliveries serves a list of deliveries, without the session ids that the caller may not see.
func (h *Handler) deliveries(w http.ResponseWriter, r *http.Request, list func(limit int) []api.Delivery) {
	q := numbers{query: r.URL.Query()}
	limit := q.read("count", deliveriesDefault, 1, deliveriesMax)
	if q.refused(w) {
		return
	}
	rows := list(limit)
	for i := range rows {
		if !seesSessionID(r, rows[i].User, rows[i].Owner) {
			rows[i].Session = nil
		}
	}
	answer(w, http.StatusOK, rows)
}

// strictQuery returns a request's vhost and parameters, or writes an error. It refuses
// parameters that are not among the given ones, because a misspelt filter or dry-run must not delete.
func (h *Handler) strictQuery(w http.ResponseWriter, r *http.Request, known ...string) (string, url.Values, bool) {
	vhost, ok := h.inVhost(w, r)
	if !ok {
		return "", nil, false
	}
	query, err := url.ParseQuery(r.URL.RawQuery)
	for _, name := range slices.Sorted(maps.Keys(query)) {
		if !slices.Contains(known, name) || len(query[name]) > 1 {
			err = fmt.Errorf("the parameter %.100q is unknown or repeated: use %s", name, strings.Join(known, ", "))
		}
	}
	if err != nil {
		fail(w, http.StatusBadRequest, "bad_request", err.Error())
	}
	return vhost, query, err == nil
}

// unclearDryRun writes 400 and returns true if the parameter dry-run is neither true nor false.
func unclearDryRun(w http.ResponseWriter, r *http.Request, query url.Values) bool {
	unclear := query.Has("dry-run") && !isDryRun(r) && query.Get("dry-run") != "false"
	if unclear {
		fail(w, http.StatusBadRequest, "bad_request", "dry-run must be true or false")
	}
	return unclear
}

// numbers parses integer query parameters and checks their ranges.
type numbers struct {
	query url.Values
	fault string
}

func (n *numbers) read(name string, unless, minimum, limit int) int {
	text := n.query.Get(name)
	if text == "" {
		return unless
	}
	x, err := strconv.Atoi(text)
	if err != nil || x < minimum || x > limit {
		n.fault = fmt.Sprintf("%s %q must be an integer from %d to %d", name, text, minimum, limit)
	}
	return x
}

// refused writes 400 and returns true if a parameter was malformed or out of range.
func (n *numbers) refused(w http.ResponseWriter) bool {
	if n.fault != "" {
		fail(w, http.StatusBadRequest, "bad_request", n.fault)
	}
	return n.fault != ""
}

func (h *Handler) getMessages(w http.ResponseWriter, r *http.Request) {
	vhost, ok := h.inVhost(w, r)
	q := api.GetMessages{Count: 1, AckMode: api.AckRequeue, Encoding: api.EncodingAuto}
	if !ok || !decode(w, r, &q) {
		return
	}
	if q.Requeue != nil && !bool(*q.Requeue) {
		q.AckMode = api.AckRemove
	}
	removes := q.AckMode != api.AckRequeue && q.AckMode != api.RejectRequeue
	if !removes {
		audit.Unchanged(r.Context())
	}
	rows, err := h.on(r).Messages.GetMessages(r.Context(), caller(r).Name, vhost, r.PathValue("name"), q)
	if err != nil {
		made(w, true, err)
		return
	}
	if len(rows) == 0 {
		audit.Unchanged(r.Context())
	} else if removes {
		h.o.Cluster.Record(r.Context(), audit.Event{
			Event: "messages_taken", By: caller(r).Name, Principal: caller(r).Principal(),
			Vhost: vhost, Text: r.PathValue("name"), Count: len(rows),
		})
	}
	answer(w, http.StatusOK, rows)
}

// moveMessages serves a move, and also the list of dead letters, which is a brief dry run of sending them back.
func (h *Handler) moveMessages(w http.ResponseWriter, r *http.Request) {
	vhost, ok := h.inVhost(w, r)
	lists := r.Method != http.MethodPost
	x := api.Move{Back: lists, Brief: lists}
	if !ok || (!lists && !decodeStrictly(w, r, &x)) || unclearDryRun(w, r, r.URL.Query()) {
		return
	}
	moved, err := h.on(r).Messages.MoveMessages(r.Context(), caller(r).Name, vhost, r.PathValue("name"), x, lists || isDryRun(r))
	if err != nil {
		made(w, true, err)
		return
	}
	answer(w, http.StatusOK, moved)
}

func (h *Handler) publishMessage(w http.ResponseWriter, r *http.Request) {
	vhost, ok := h.inVhost(w, r)
	var p api.PublishMessage
	if !ok || !decode(w, r, &p) {
		return
	}
	routed, err := h.on(r).Messages.PublishMessage(r.Context(), caller(r).Name, vhost, exchangeName(r.PathValue("name")), p)
	if err != nil {
		made(w, true, err)
		return
	}
	answer(w, http.StatusOK, api.Published{Routed: routed})
}

func (h *Handler) routeMessage(w http.ResponseWriter, r *http.Request) {
	vhost, ok := h.inVhost(w, r)
	var p api.PublishMessage
	if !ok || !decode(w, r, &p) {
		return
	}
	way, err := h.on(r).Messages.RouteMessage(r.Context(), caller(r).Name, vhost, exchangeName(r.PathValue("name")), p)
	if err != nil {
		made(w, true, err)
		return
	}
	answer(w, http.StatusOK, way)
}

// exchangeName converts an exchange's name in a path to its real name. The default exchange's name
// is empty, so paths call it amq.default.
func exchangeName(name string) string {
	if name == "amq.default" {
		return ""
	}
	return name
}
