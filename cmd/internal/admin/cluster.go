package admin

import (
	"cmp"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
)

func (h *Handler) overview(w http.ResponseWriter, r *http.Request) {
	spans, ok := spansOf(w, r)
	if !ok {
		return
	}
	state := h.state(r)
	listeners := h.o.Cluster.Listeners()
	o := api.Overview{
		ManagementVersion: api.CompatibleVersion,
		DefaultQueueType:  cmp.Or(h.o.QueueType, "classic"),
		OperatorPolicies:  true,
		RatesMode:         "basic",
		ExchangeTypes:     api.ExchangeTypes,
		ProductName:       "Understudy",
		ProductVersion:    h.o.Version,
		RabbitMQVersion:   api.CompatibleVersion,
		ClusterName:       h.clusterName(),
		ClusterTags:       h.clusterTags(),
		Node:              h.o.Cluster.Name(),
		Listeners:         listeners,
		Contexts:          []api.Context{},
	}
	vhosts := state.VhostNames()
	o.Traffic, o.QueueTotals = state.Traffic(vhosts, spans), state.Totals(vhosts, spans)
	o.ObjectTotals = state.ObjectTotals(vhosts)
	o.ObjectTotals.Connections = h.countClients(r)
	o.ObjectTotals.Channels = state.CountChannels(vhosts, func(user, owner string) bool { return seesAll(r) || caller(r).Is(user, owner) })
	o.UnavailableVhosts = unread(r)
	for _, l := range listeners {
		if l.Protocol == "http" || l.Protocol == "https" {
			o.Contexts = append(o.Contexts, api.Context{
				Node: l.Node, Description: "Understudy Management", Path: cmp.Or(h.o.PathPrefix, "/"),
				IP: l.IPAddress, Port: strconv.Itoa(l.Port),
			})
		}
	}
	answerRow(w, r, o)
}

func (h *Handler) nodes(w http.ResponseWriter, r *http.Request) {
	list(w, r, h.o.Cluster.Nodes(r.Context()), func(n api.Node) string { return n.Name })
}

// called returns a predicate that matches the node with a name. It also accepts rabbit@ID, because
// some tools hard-code that prefix.
func called(name string) func(api.Node) bool {
	if id, theirs := strings.CutPrefix(name, "rabbit@"); theirs {
		name = api.NodePrefix + id
	}
	return func(n api.Node) bool { return n.Name == name }
}

func (h *Handler) node(w http.ResponseWriter, r *http.Request) {
	one(h, w, r, func(string) []api.Node { return h.o.Cluster.Nodes(r.Context()) }, called(r.PathValue("name")))
}

// memoryParts are the categories in RabbitMQ's memory breakdown. Understudy does not measure them
// separately.
var memoryParts = []string{
	"connection_readers", "connection_writers", "connection_channels", "connection_other",
	"queue_procs", "quorum_queue_procs", "quorum_queue_dlx_procs",
	"stream_queue_procs",
	"stream_queue_replica_reader_procs", "stream_queue_coordinator_procs", "plugins",
	"metadata_store", "other_proc", "metrics", "mgmt_db", "mnesia",
	"quorum_ets", "metadata_store_ets", "other_ets", "binary", "msg_index", "code", "atom", "allocated_unused", "reserved_unallocated",
}

// nodeMemory serves a node's total memory use.
func (h *Handler) nodeMemory(w http.ResponseWriter, r *http.Request) {
	nodes := h.o.Cluster.Nodes(r.Context())
	at := slices.IndexFunc(nodes, called(r.PathValue("name")))
	switch {
	case at < 0:
		notFound(w, r)
	case nodes[at].MemUsed == 0: // the node is unreachable
		answer(w, http.StatusOK, map[string]any{"memory": "not_available"})
	default:
		used := nodes[at].MemUsed
		memory := map[string]any{
			"strategy":     "rss",
			"other_system": used,
			"total":        map[string]int64{"rss": used, "allocated": used, "erlang": used},
		}
		for _, part := range memoryParts {
			memory[part] = 0
		}
		answer(w, http.StatusOK, map[string]any{"memory": memory})
	}
}

// rebalance succeeds without doing anything, because the nodes balance their Raft leaders
// automatically.
func (h *Handler) rebalance(w http.ResponseWriter, _ *http.Request) {
	w.WriteHeader(http.StatusNoContent)
}

func (h *Handler) whoami(w http.ResponseWriter, r *http.Request) {
	answerRow(w, r, api.Account{Whoami: caller(r), Internal: caller(r).External == nil, Principal: caller(r).Principal()})
}

func (h *Handler) cluster(w http.ResponseWriter, r *http.Request) {
	h.o.Health.Status(r.Context()) // refreshes the members' states
	answer(w, http.StatusOK, h.o.Cluster.Cluster())
}

func (h *Handler) members(w http.ResponseWriter, r *http.Request) {
	h.o.Health.Status(r.Context())
	answer(w, http.StatusOK, h.o.Cluster.Cluster().Members)
}

func (h *Handler) groups(w http.ResponseWriter, _ *http.Request) {
	answer(w, http.StatusOK, h.o.Cluster.Groups())
}

func (h *Handler) history(w http.ResponseWriter, r *http.Request) {
	q := numbers{query: r.URL.Query()}
	from := q.read("from", 0, 0, math.MaxInt)
	if !q.refused(w) {
		answer(w, http.StatusOK, h.o.Cluster.History(r.Context(), int64(from)))
	}
}

// auditDefault and auditMax are the default and the maximum number of audit lines in a response.
const auditDefault, auditMax = 100, 1000

// recorded writes the caller's request to the audit log. The writer that it returns adds the outcome.
func (h *Handler) recorded(w http.ResponseWriter, r *http.Request, event string) http.ResponseWriter {
	record := func(event, text, outcome string) {
		h.o.Cluster.Record(r.Context(), audit.Event{
			Event: event, By: caller(r).Name, Principal: caller(r).Principal(), Text: text, Outcome: outcome,
		})
	}
	record(audit.Requested, event, audit.Started)
	return &heldAnswer{ResponseWriter: w, check: func(status int) error {
		record(event, "", outcomeOf(status))
		return nil
	}}
}

func outcomeOf(status int) string {
	switch {
	case status >= http.StatusInternalServerError:
		return audit.Uncertain
	case status >= http.StatusBadRequest:
		return audit.Refused
	case status == http.StatusAccepted:
		return audit.Started
	}
	return audit.Done
}

func (h *Handler) audit(w http.ResponseWriter, r *http.Request) {
	q := numbers{query: r.URL.Query()}
	ask := api.AuditAsk{Count: q.read("count", auditDefault, 1, auditMax), Changes: asked(r, "changes")}
	if before := q.read("before", 0, 0, math.MaxInt); before > 0 {
		ask.Before = time.UnixMilli(int64(before))
	}
	if since := q.read("since", 0, 0, math.MaxInt); since > 0 {
		ask.Since = time.UnixMilli(int64(since))
	}
	if !q.refused(w) {
		answer(w, http.StatusOK, h.o.Cluster.Audit(r.Context(), ask))
	}
}

func (h *Handler) addMember(w http.ResponseWriter, r *http.Request) {
	var m api.NewMember
	if decodeStrictly(w, r, &m) {
		done(w, h.o.Members.AddMember(r.Context(), caller(r).Name, m))
	}
}

// memberID parses {id} in the path. On failure it writes 404 and returns false.
func memberID(w http.ResponseWriter, r *http.Request) (uint64, bool) {
	id, err := strconv.ParseUint(r.PathValue("id"), 10, 64)
	if err != nil {
		notFound(w, r)
		return 0, false
	}
	return id, true
}

func (h *Handler) promoteMember(w http.ResponseWriter, r *http.Request) {
	if id, ok := memberID(w, r); ok {
		done(w, h.o.Members.PromoteMember(r.Context(), caller(r).Name, id))
	}
}

func (h *Handler) removeMember(w http.ResponseWriter, r *http.Request) {
	if id, ok := memberID(w, r); ok {
		done(w, h.o.Members.RemoveMember(r.Context(), caller(r).Name, id, r.URL.Query().Get("force") == "true"))
	}
}

func (h *Handler) transferLeader(w http.ResponseWriter, r *http.Request) {
	var t api.Transfer
	if decodeStrictly(w, r, &t) {
		done(w, h.o.Members.TransferLeader(r.Context(), caller(r).Name, t.Group, t.ID))
	}
}
