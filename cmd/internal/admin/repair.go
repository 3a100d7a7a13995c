package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// Repairs acts on single messages on behalf of a user, with the permissions of AMQP clients. It returns
// the same errors as Objects.
type Repairs interface {
	// DelayedMessages lists up to count delayed messages. It may stop early, and then sets Next.
	DelayedMessages(ctx context.Context, user, vhost string, x api.MessageSelection, count int) (api.DelayedPage, error)
	// RepairMessages acts on the selected messages; with dry it only lists them. An error means that the
	// request has changed nothing.
	RepairMessages(ctx context.Context, user, vhost string, a api.RepairAction, x api.MessageSelection, dry bool) (api.Repaired, error)
}

const delayedDefault = 100 // messages in a page

func (h *Handler) listDelayed(w http.ResponseWriter, r *http.Request) {
	var x api.MessageSelection
	vhost, query, ok := h.strictQuery(w, r, append(slices.Sorted(maps.Keys(x.Texts())), "handle", "count", "encoded")...)
	q := numbers{query: query}
	count := q.read("count", delayedDefault, 1, api.RepairsMax)
	if !ok || q.refused(w) {
		return
	}
	for name, text := range x.Texts() {
		*text = query.Get(name) // a listing changes nothing, and released clients send empty conditions
	}
	x.Handles = query["handle"]
	x.Encoded = asked(r, "encoded")
	page, err := h.on(r).Messages.DelayedMessages(r.Context(), caller(r).Name, vhost, x, count)
	if err != nil {
		made(w, true, err)
		return
	}
	answer(w, http.StatusOK, page)
}

// repair returns the handler of an action on single messages.
func (h *Handler) repair(action api.RepairAction) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		vhost, query, ok := h.strictQuery(w, r, "dry-run")
		var x api.MessageSelection
		if !ok || unclearDryRun(w, r, query) || !decodeSelection(w, r, &x) {
			return
		}
		result, err := h.on(r).Messages.RepairMessages(r.Context(), caller(r).Name, vhost, action, x, isDryRun(r))
		switch {
		case err != nil:
			made(w, true, err)
		case result.Complete:
			answer(w, http.StatusOK, result)
		default:
			unread(r) // the result names a failed read, and must not be replaced by that failure
			answer(w, http.StatusMultiStatus, result)
		}
	}
}

// isCondition reports whether a field of a MessageSelection narrows the selection.
func isCondition(name string) bool {
	return !slices.Contains([]string{"after", "to", "all"}, strings.ToLower(name))
}

// decodeSelection is like decodeStrictly, and refuses an empty condition. A script with an unset variable
// would otherwise select more messages than it means to.
func decodeSelection(w http.ResponseWriter, r *http.Request, x *api.MessageSelection) bool {
	var body bytes.Buffer
	r.Body = io.NopCloser(io.TeeReader(r.Body, &body))
	if !decodeStrictly(w, r, x) {
		return false
	}
	var fields map[string]any
	_ = json.Unmarshal(body.Bytes(), &fields) // only an empty body fails, which has no fields
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		list, isList := fields[name].([]any)
		if isCondition(name) && (fields[name] == nil || fields[name] == "" || (isList && len(list) == 0)) {
			fail(w, http.StatusBadRequest, "bad_request", fmt.Sprintf("the condition %q is empty: give it a value, or leave it out", name))
			return false
		}
	}
	return true
}
