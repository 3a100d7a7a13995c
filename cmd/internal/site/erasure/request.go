package erasure

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/vhosts"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/link/source"
	"github.com/understudy-mq/understudy/link/wire"
)

// A request is a hidden parameter, so it reaches the standbys, and every node that is down, with the data. Each standby's
// report is another one.

const (
	requestParameter = "\x00erasure"
	reportPrefix     = "\x00erasure/"
	// path is the route of the link port that takes a standby's report.
	path           = "/link/v1/erasure"
	reportBytesMax = 64 << 10
	commitTimeout  = 10 * time.Second
)

// request is stored, so its fields must stay.
type request struct {
	At      int64             `json:"at"` // Unix ms, by the cluster's clock; it identifies the request
	Cluster string            `json:"cluster"`
	After   map[uint64]uint64 `json:"after"` // by group: an entry of Cluster's log that follows every removal
	// Remaining is for api.Erasure.
	Remaining []string `json:"remaining,omitempty"`
}

func lastRequest(set *groups.Set) (q request) {
	_ = json.Unmarshal([]byte(set.Parameter(requestParameter)), &q) // without one, q stays zero
	return q
}

// Requested returns the time of the cluster's last request, or the zero time.
func Requested(set *groups.Set) time.Time {
	if q := lastRequest(set); q.At != 0 {
		return time.UnixMilli(q.At).UTC()
	}
	return time.Time{}
}

// Site is a cluster of the deployment.
type Site struct {
	Cluster, Name string
	Connected     bool // it is reading this cluster's log
	ReadOnly      bool // its token may not fence
}

// siteReport is the state of a standby's nodes. It is stored too.
type siteReport struct {
	Request int64             `json:"request"`
	Cluster string            `json:"cluster"`
	Nodes   []api.NodeErasure `json:"nodes"`
}

func (r *siteReport) encode() string {
	text, _ := json.Marshal(r) // it has only strings and numbers
	return string(text)
}

type stateRequest struct {
	Request int64 `json:"request"` // 0 asks for an estimate
}

var (
	stateMethod = peer.Method[stateRequest, api.NodeErasure]{Name: "erasure"}
	purging     = groups.NewQuery("purging", func(m *core.View, _ struct{}) bool { return m.Purging() })
)

// Erase makes every node of every site erase what has been removed so far. It returns once the request is stored.
// Errors: Conflict, Unavailable.
func (s *Service) Erase(ctx context.Context, by string) error {
	set := s.o.Groups
	if err := set.ReadOnly(); err != nil {
		return api.Conflict{Err: errors.New(err.Error())} // unlike the other refusals, it does not end by itself
	}
	if !feature.Erasure.In(set.Level(groups.System)) {
		return api.Conflict{Err: errors.New("erasure needs every node of every site at this version: see understudy upgrade status")}
	}
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	q, err := s.newRequest(ctx)
	if err != nil {
		return api.Unavailable{Err: fmt.Errorf("nothing was erased: %w", err)}
	}
	text, _ := json.Marshal(q) // it has only strings and numbers
	commands := entry.Append(nil, &entry.Parameter{Name: requestParameter, Value: string(text)})
	set.View(groups.System, func(m *core.View) {
		for _, p := range m.Parameters() {
			if strings.HasPrefix(p.Name, reportPrefix) {
				commands = entry.Append(commands, &entry.Parameter{Name: p.Name})
			}
		}
	})
	if err := set.Commit(ctx, groups.System, commands, func() bool { return lastRequest(set).At >= q.At }); err != nil {
		return api.Unavailable{Err: fmt.Errorf("the erasure may not have begun: %w", err)}
	}
	s.o.Audit(audit.CallerOf(ctx).Did(audit.Event{Event: "erasure_requested", By: by}))
	return nil
}

// newRequest fails while a removal is unfinished, because the nodes would keep its messages as live ones.
func (s *Service) newRequest(ctx context.Context) (q request, err error) {
	set := s.o.Groups
	if _, err := s.committed(ctx); err != nil {
		return q, err
	}
	held, unknown := groups.HeldVhosts.AskEach(ctx, set, set.Data(), struct{}{})
	busy, failed := purging.AskEach(ctx, set, set.Data(), struct{}{})
	var known []core.RegisteredVhost
	set.View(groups.System, func(m *core.View) { known = m.RegisteredVhosts() })
	for _, step := range vhosts.Plan(groups.System, known, held) {
		if _, deletes := step.Command.(*entry.VhostDelete); deletes {
			return q, errors.New("a vhost is still being deleted")
		}
	}
	for _, id := range set.Data() {
		if err := errors.Join(unknown[id], failed[id]); err != nil {
			return q, fmt.Errorf("group %d: %w", id, err)
		}
		if busy[id] {
			return q, errors.New("purged or deleted messages are still being freed")
		}
		for _, v := range held[id] {
			if err := q.findRemaining(ctx, set, id, v.Name); err != nil {
				return q, fmt.Errorf("group %d: %w", id, err)
			}
		}
	}
	q.After, err = s.committed(ctx)
	q.Cluster = set.ClusterID()
	q.At = max(set.Now(groups.System).UnixMilli(), lastRequest(set).At+1)
	return q, err
}

// committed catches up with every group, and returns their commit indexes.
func (s *Service) committed(ctx context.Context) (indexes map[uint64]uint64, err error) {
	indexes = map[uint64]uint64{}
	for _, id := range s.o.Groups.All() {
		if indexes[id], err = s.o.Groups.CatchUp(ctx, id); err != nil {
			return nil, fmt.Errorf("group %d has no quorum: see understudy status", id)
		}
	}
	return indexes, nil
}

// Erasure returns the state of the last request. With estimate, or if there was none, it returns what one would cost.
func (s *Service) Erasure(ctx context.Context, estimate, backups bool) api.Erasure {
	set := s.o.Groups
	set.Synchronize(ctx, []uint64{groups.System})
	var e api.Erasure
	var at int64
	before := set.Now(groups.System)
	if q := lastRequest(set); !estimate && q.At != 0 {
		e.Requested = time.UnixMilli(q.At).UTC()
		e.Remaining = q.Remaining
		before = e.Requested
		at = q.At
	}
	e.Sites = []api.SiteErasure{{Cluster: set.ClusterID(), Nodes: s.states(ctx, at)}}
	for _, site := range s.o.Sites() {
		if site.Cluster == set.ClusterID() {
			e.Sites[0].Name = site.Name
			continue
		}
		var r siteReport
		_ = json.Unmarshal([]byte(set.Parameter(reportPrefix+site.Cluster)), &r) // without one, r stays zero
		e.Sites = append(e.Sites, api.SiteErasure{Cluster: site.Cluster, Name: site.Name, Nodes: r.statesAt(at, site.Connected)})
	}
	if backups {
		s.o.Backups(ctx, before, &e)
	}
	return e
}

// statesAt returns what a report proves about a request. Only "done" stays true once its site is out of contact.
func (r *siteReport) statesAt(request int64, connected bool) []api.NodeErasure {
	nodes := r.Nodes
	switch {
	case request == 0:
		nodes = []api.NodeErasure{{State: api.ErasureEstimate}}
	case r.Request != request || len(nodes) == 0:
		nodes = []api.NodeErasure{{State: api.ErasureWorking, Activity: "the site has not reported yet"}}
	}
	for i := range nodes {
		if !connected && nodes[i].State != api.ErasureDone {
			nodes[i].State = api.ErasureUnreachable
			nodes[i].Activity = "the site does not replicate from this one"
		}
	}
	return nodes
}

// states asks this cluster's nodes about a request.
func (s *Service) states(ctx context.Context, request int64) (nodes []api.NodeErasure) {
	set := s.o.Groups
	members := slices.Compact(slices.Sorted(slices.Values(append(set.Members(), set.Self()))))
	answers, _ := stateMethod.CallAll(ctx, set.Peers(), members, stateRequest{request})
	for _, id := range members {
		state, answered := answers[id]
		if !answered {
			state = api.NodeErasure{State: api.ErasureUnreachable}
		}
		state.Node = api.NodeName(id)
		nodes = append(nodes, state)
	}
	return nodes
}

func (s *Service) ownState(q stateRequest) api.NodeErasure {
	if q.Request == 0 {
		bytes, _ := s.o.Store.Sizes()
		segments := s.o.Groups.Node().LogSegments()
		for _, x := range segments[min(s.o.Groups.Node().Stats().Retired, len(segments)):] {
			bytes += x.Bytes
		}
		return api.NodeErasure{
			State: api.ErasureEstimate, HistorySeconds: s.historySeconds(), RewrittenBytes: bytes, Kept: s.safetyCopies(),
		}
	}
	if f := s.finished.Load(); f.Request == q.Request {
		return api.NodeErasure{
			State: api.ErasureDone, HistorySeconds: f.HistorySeconds, RewrittenBytes: f.RewrittenBytes, Kept: s.safetyCopies(),
		}
	}
	if err := s.o.Groups.Node().Awaited(); err != nil { // a stored reason would advise to give up a site that has returned
		return api.NodeErasure{State: api.ErasureBlocked, Activity: err.Error()}
	}
	if state := s.waiting.Load(); state != nil {
		return *state
	}
	return api.NodeErasure{State: api.ErasureWorking, Activity: "waiting for the request"}
}

// report makes a standby's leader tell the primary about its nodes, until the primary has stored that all are done.
func (s *Service) report(ctx context.Context) error {
	set := s.o.Groups
	q := lastRequest(set)
	if q.At == 0 || !set.IsStandby() || !set.Leads(groups.System) {
		return nil
	}
	var stored siteReport
	cluster := s.o.Dir.Identity().ClusterID
	_ = json.Unmarshal([]byte(set.Parameter(reportPrefix+cluster)), &stored) // without one, stored stays zero
	unfinished := func(n api.NodeErasure) bool { return n.State != api.ErasureDone }
	if stored.Request == q.At && !slices.ContainsFunc(stored.Nodes, unfinished) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	if r := (siteReport{q.At, cluster, s.states(ctx, q.At)}); r.encode() != stored.encode() {
		_ = s.o.CallPrimary(ctx, path, r, new(struct{})) // another problem reports a missing primary
	}
	return task.Again
}

// AddRoutes lets the standbys report.
func (s *Service) AddRoutes(server *source.Server) {
	server.HandleReading("POST "+path, func(w http.ResponseWriter, r *http.Request, mayFence bool) {
		var report siteReport
		err := wire.ReadJSON(r.Body, &report)
		// A token that may only read must not be able to claim that a site with more rights has erased.
		isSender := func(x Site) bool { return x.Cluster == report.Cluster && (mayFence || x.ReadOnly) }
		name, value, set := reportPrefix+report.Cluster, report.encode(), s.o.Groups
		malformed := err != nil || len(value) > reportBytesMax
		if malformed || report.Request != lastRequest(set).At || !slices.ContainsFunc(s.o.Sites(), isSender) {
			http.Error(w, "the report is malformed, outdated, or from an unknown site", http.StatusBadRequest)
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), commitTimeout)
		defer cancel()
		stored := func() bool { return set.Parameter(name) == value }
		if err = set.ReadOnly(); err == nil && !stored() {
			err = set.Commit(ctx, groups.System, entry.Append(nil, &entry.Parameter{Name: name, Value: value}), stored)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		wire.WriteJSON(w, http.StatusOK, struct{}{})
	})
}
