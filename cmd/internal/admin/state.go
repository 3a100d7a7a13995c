package admin

import (
	"cmp"
	"fmt"
	"iter"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
)

// inVhost returns the {vhost} in the path, or "" if the route has none. For an unknown or hidden
// vhost it writes 404 and returns false.
func (h *Handler) inVhost(w http.ResponseWriter, r *http.Request) (string, bool) {
	name := r.PathValue("vhost")
	if name == "" {
		return "", true
	}
	if !h.state(r).HasVhost(name) {
		notFound(w, r)
		return "", false
	}
	return name, true
}

// everything selects all rows of a listing.
var everything core.Selection

// selecting binds a listing to a selection.
func selecting[T any](rows func(string, core.Selection) []T, of core.Selection) func(string) []T {
	return func(vhost string) []T { return rows(vhost, of) }
}

// inList serves the rows of the vhost in the path, or of all vhosts.
func inList[T any](h *Handler, w http.ResponseWriter, r *http.Request, rows func(string) []T, name func(T) string) {
	if vhost, ok := h.inVhost(w, r); ok {
		list(w, r, rows(vhost), name)
	}
}

// one serves the first matching row of the vhost in the path, or 404.
func one[T any](h *Handler, w http.ResponseWriter, r *http.Request, rows func(string) []T, is func(T) bool) {
	vhost, ok := h.inVhost(w, r)
	if !ok {
		return
	}
	all := rows(vhost)
	if i := slices.IndexFunc(all, is); i >= 0 {
		answerRow(w, r, all[i])
		return
	}
	notFound(w, r)
}

// queues lists queues. As in RabbitMQ, disable_stats=true omits their statistics.
func (h *Handler) queues(w http.ResponseWriter, r *http.Request) {
	if r.PathValue("vhost") == "detailed" && !h.state(r).HasVhost("detailed") {
		r.SetPathValue("vhost", "") // RabbitMQ's listing of all queues with all fields
	}
	vhost, ok := h.inVhost(w, r)
	if !ok {
		return
	}
	spans, ok := spansOf(w, r)
	if !ok {
		return
	}
	q, state := r.URL.Query(), h.state(r)
	rows := func(refs []api.QueueRef) iter.Seq2[int, api.Queue] { return state.QueuesAt(refs, spans) }
	pick := api.QueuePick{Vhosts: []string{vhost}, By: q.Get("sort"), Reverse: orderOf(q) < 0}
	if vhost == "" {
		pick.Vhosts = state.VhostNames()
	}
	if only := q.Get("only"); only != "" {
		pick.Only = strings.Split(only, ",")
	}
	for _, only := range pick.Only {
		if !slices.Contains(api.QueueFilters, only) {
			fail(w, http.StatusBadRequest,
				"bad_request", fmt.Sprintf("unknown filter only=%q: use one of %s", only, strings.Join(api.QueueFilters, ", ")))
			return
		}
	}
	keys := pickQueues(state, pick, q, rows)
	switch {
	case !asked(r, "disable_stats"):
		listPicked(w, q, keys, rows)
	case asked(r, "enable_queue_totals"):
		listPicked(w, q, keys, convert(rows, func(q api.Queue) api.QueueWithTotals {
			return api.QueueWithTotals{QueueBasics: q.QueueBasics, QueueTotals: q.QueueTotals}
		}))
	default:
		listPicked(w, q, keys, convert(rows, func(q api.Queue) api.QueueBasics { return q.QueueBasics }))
	}
}

// pickQueues returns a picker for queues. Building 100,000 rows takes seconds, so it builds them
// all only to sort by a field that is not in api.QueueOrders.
func pickQueues(state State, p api.QueuePick, q url.Values, rows rowsOf[api.QueueRef, api.Queue]) picker[api.QueueRef] {
	return func(match func(string) bool, limit int) ([]api.QueueRef, int, int) {
		p.Match = match
		p.Max = limit
		if slices.Contains(api.QueueOrders, p.By) {
			return state.PickQueues(p)
		}
		p.By = ""
		p.Reverse = false
		p.Max = math.MaxInt
		refs, kept, all := state.PickQueues(p)
		return sorted(refs, rows, q), kept, all
	}
}

// convert wraps a lazy builder of listing rows, so that each row is passed through the function to.
func convert[K, T, R any](rows rowsOf[K, T], to func(T) R) rowsOf[K, R] {
	return func(keys []K) iter.Seq2[int, R] {
		return func(yield func(int, R) bool) {
			for i, row := range rows(keys) {
				if !yield(i, to(row)) {
					return
				}
			}
		}
	}
}

func (h *Handler) queue(w http.ResponseWriter, r *http.Request) {
	vhost, ok := h.inVhost(w, r)
	if !ok {
		return
	}
	spans, ok := spansOf(w, r)
	if !ok {
		return
	}
	q, ok := h.state(r).Queue(vhost, r.PathValue("name"), spans)
	if !ok {
		notFound(w, r)
		return
	}
	row := api.QueueDetails{
		Queue:           q,
		ConsumerDetails: []api.Consumer{},
		May:             h.o.Accounts.MayUse(r.Context(), caller(r).Name, vhost, q.Name),
	}
	if q.Consumers > 0 {
		consumers := h.state(r).Consumers(vhost, core.Selection{Kind: core.OfQueue, Name: q.Name})
		row.ConsumerDetails = slices.DeleteFunc(consumers, func(c api.Consumer) bool { return c.Queue.Name != q.Name })
	}
	if len(row.ConsumerDetails) == 1 && row.ConsumerDetails[0].Exclusive {
		row.ExclusiveConsumerTag = &row.ConsumerDetails[0].ConsumerTag
	}
	answerRow(w, r, row)
}

// queueThere returns the queue in the path. If it does not exist, queueThere writes 404 and returns
// false.
func (h *Handler) queueThere(w http.ResponseWriter, r *http.Request) (vhost, name string, ok bool) {
	if vhost, ok = h.inVhost(w, r); !ok {
		return "", "", false
	}
	name = r.PathValue("name")
	if _, ok = h.state(r).Queue(vhost, name, api.Ranges{}); !ok {
		notFound(w, r)
	}
	return vhost, name, ok
}

func (h *Handler) queueBindings(w http.ResponseWriter, r *http.Request) {
	vhost, name, ok := h.queueThere(w, r)
	if !ok {
		return
	}
	rows := slices.DeleteFunc(h.state(r).Bindings(vhost, core.Selection{Kind: core.OfQueue, Name: name}), func(b api.Binding) bool {
		return b.DestinationType != "queue" || b.Destination != name
	})
	list(w, r, rows, func(b api.Binding) string { return b.Source })
}

func (h *Handler) exchanges(w http.ResponseWriter, r *http.Request) {
	inList(h, w, r, selecting(h.state(r).Exchanges, everything), func(x api.Exchange) string { return x.Name })
}

func (h *Handler) exchange(w http.ResponseWriter, r *http.Request) {
	name := exchangeName(r.PathValue("name"))
	details := func(vhost string) (rows []api.ExchangeDetails) {
		for _, x := range h.state(r).Exchanges(vhost, core.Selection{Kind: core.OfExchange, Name: name}) {
			if x.Name == name {
				may := h.o.Accounts.MayUse(r.Context(), caller(r).Name, vhost, cmp.Or(name, "amq.default"))
				rows = append(rows, api.ExchangeDetails{Exchange: x, May: may})
			}
		}
		return rows
	}
	one(h, w, r, details, func(api.ExchangeDetails) bool { return true })
}

// exchangeBindings lists the bindings in which the path's exchange is the source or the
// destination, as {end} selects.
func (h *Handler) exchangeBindings(w http.ResponseWriter, r *http.Request) {
	name := exchangeName(r.PathValue("name"))
	end := r.PathValue("end")
	vhost, ok := h.inVhost(w, r)
	if !ok {
		return
	}
	selection := core.Selection{Kind: core.OfExchange, Name: name}
	if (end != "source" && end != "destination") ||
		!slices.ContainsFunc(h.state(r).Exchanges(vhost, selection), func(x api.Exchange) bool { return x.Name == name }) {
		notFound(w, r)
		return
	}
	if end == "destination" {
		selection.Kind = core.ToExchange
	}
	rows := slices.DeleteFunc(h.state(r).Bindings(vhost, selection), func(b api.Binding) bool {
		if end == "source" {
			return b.Source != name
		}
		return b.DestinationType != "exchange" || b.Destination != name
	})
	list(w, r, rows, func(b api.Binding) string { return b.Destination })
}

func (h *Handler) bindings(w http.ResponseWriter, r *http.Request) {
	inList(h, w, r, selecting(h.state(r).Bindings, everything), func(b api.Binding) string { return b.Destination })
}
