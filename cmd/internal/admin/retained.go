package admin

import (
	"context"
	"net/http"
	"net/url"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// Retained reads and deletes MQTT's retained messages on behalf of a user, with the permissions of a
// subscription and of a publish. It returns the same errors as Objects.
type Retained interface {
	// RetainedMessages lists up to count messages; fewer if their topics are very long.
	RetainedMessages(ctx context.Context, user, vhost string, x api.RetainedSelection, count int) (api.RetainedPage, error)
	// RetainedContent returns the message of x.Topic, with up to truncate bytes of its payload.
	RetainedContent(ctx context.Context, user, vhost string, x api.RetainedSelection, truncate int) (*api.RetainedContent, error)
	// DeleteRetained deletes messages; with dry it only counts them. It may stop early, and then sets
	// Next in the result.
	DeleteRetained(ctx context.Context, user, vhost string, x api.RetainedSelection, dry bool) (api.RetainedDeletion, error)
}

const retainedDefault = 100 // messages in a page

func selectionOf(q url.Values) api.RetainedSelection {
	return api.RetainedSelection{Topic: q.Get("topic"), Filter: q.Get("filter"), Exchange: q.Get("exchange"), After: q.Get("after")}
}

// hidePublisher removes a message's user unless the caller may see all users' connections.
func hidePublisher(r *http.Request, m *api.RetainedMessage) {
	if !seesAll(r) {
		m.User = ""
	}
}

func (h *Handler) listRetained(w http.ResponseWriter, r *http.Request) {
	vhost, query, ok := h.strictQuery(w, r, "filter", "count", "after", "exchange")
	q := numbers{query: query}
	count := q.read("count", retainedDefault, 1, pageSizeMax)
	if !ok || q.refused(w) {
		return
	}
	page, err := h.on(r).Messages.RetainedMessages(r.Context(), caller(r).Name, vhost, selectionOf(query), count)
	if err != nil {
		made(w, true, err)
		return
	}
	for i := range page.Messages {
		hidePublisher(r, &page.Messages[i])
	}
	answer(w, http.StatusOK, page)
}

func (h *Handler) retainedContent(w http.ResponseWriter, r *http.Request) {
	vhost, query, ok := h.strictQuery(w, r, "topic", "truncate", "exchange")
	q := numbers{query: query}
	truncate := q.read("truncate", truncateMax, 0, truncateMax)
	if query.Get("topic") == "" {
		q.fault = "the parameter topic is missing"
	}
	if !ok || q.refused(w) {
		return
	}
	content, err := h.on(r).Messages.RetainedContent(r.Context(), caller(r).Name, vhost, selectionOf(query), truncate)
	if err != nil {
		made(w, true, err)
		return
	}
	hidePublisher(r, &content.RetainedMessage)
	answer(w, http.StatusOK, content)
}

func (h *Handler) deleteRetained(w http.ResponseWriter, r *http.Request) {
	vhost, query, ok := h.strictQuery(w, r, "topic", "filter", "all", "dry-run", "after", "exchange", "preview")
	if !ok {
		return
	}
	x := selectionOf(query)
	x.Preview = query.Get("preview")
	if asked(r, "all") == (x.Topic+x.Filter != "") {
		fail(w, http.StatusBadRequest, "bad_request", "give one of topic=TOPIC, filter=FILTER and all=true")
		return
	}
	if unclearDryRun(w, r, query) {
		return
	}
	deleted, err := h.on(r).Messages.DeleteRetained(r.Context(), caller(r).Name, vhost, x, isDryRun(r))
	if err != nil {
		made(w, true, err)
		return
	}
	answer(w, http.StatusOK, deleted)
}
