package pairing

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/link/wire"
)

const (
	registerName     = "pairing"
	syncInterval     = 500 * time.Millisecond // the time between comparisons of the keyring and the register
	exchangeInterval = 2 * time.Second        // the time between key exchanges with the other site
	commitTimeout    = 4 * time.Second
	// registerBytes is the largest value that the system group can store under one key.
	registerBytes = 255 << 10
)

// register is the cluster's pairing state, such as both sites' keys, as stored in the system group.
type register struct {
	Pair        api.Pair `json:"pair"`
	Invitations []issued `json:"invitations"`

	revision uint64
}

// Options connect a Service to its node.
type Options struct {
	Keys   *Keyring
	Port   *Port
	Groups *groups.Set
	Logger *slog.Logger
	Audit  func(audit.Event)
	// Refusal returns why this cluster may not act as the primary, or nil.
	Refusal func() error
	// AddMember adds a node to this cluster. It can be repeated.
	AddMember func(ctx context.Context, id uint64, address string) error
	// Report returns this node's part of a support bundle.
	Report func(ctx context.Context, profileSeconds uint64) api.SupportReport
	// Sites answers the callers that know the sites' secret.
	Sites http.HandlerFunc
	// Serve serves a listener with TLS.
	Serve func(net.Listener, http.Handler, *tls.Config) *http.Server
}

// Service issues invitations. It also keeps the pinned keys up to date in a running node's keyring,
// in its cluster's system group and at the other site.
type Service struct {
	o       Options
	keys    *Keyring
	set     *groups.Set
	handler http.Handler
	adopted atomic.Uint64 // the revision of the register that the keyring contains

	mu     sync.Mutex
	server *http.Server // serves the listener that pairing has opened
	closed bool
}

// New returns a Service.
func New(o Options) *Service { return &Service{o: o, keys: o.Keys, set: o.Groups} }

// Keyring returns the node's keys.
func (s *Service) Keyring() *Keyring { return s.keys }

// Pair returns the pinned keys, and reports whether the cluster has ever invited or been invited.
func (s *Service) Pair() (api.Pair, bool) { return s.keys.Pair(), s.keys.hasKey() }

// HasOtherSite reports whether the replicated state pins keys of another site. A keyring may be behind that state.
func (s *Service) HasOtherSite() bool { return len(s.read().Pair.Other.Nodes) > 0 }

// Guard wraps link, the link port's handler, so that it refuses callers that use pairing's TLS
// without a pinned key. It is called once, before the Tasks start.
func (s *Service) Guard(link http.Handler) http.Handler {
	routes := func(w http.ResponseWriter, r *http.Request) {
		switch {
		case s.keys.secret.IsProvedBy(r):
			s.o.Sites(w, r)
		case r.URL.Path == pathRedeem:
			s.redeem(w, r)
		case !s.Trusted(r):
			s.turnAway(w, r)
		case r.URL.Path == pathNodes:
			s.exchanged(w, r)
		case r.URL.Path == pathReport:
			s.serveReport(w, r)
		default:
			link.ServeHTTP(w, r)
		}
	}
	s.handler = http.HandlerFunc(routes)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.keys.hasKey() && r.TLS != nil && (r.TLS.ServerName == serverName || r.TLS.ServerName == secretName) {
			routes(w, r)
		} else {
			link.ServeHTTP(w, r)
		}
	})
}

// Trusted reports whether a request comes from a node of this site, of its partner, or of a site that knows the sites' secret.
func (s *Service) Trusted(r *http.Request) bool {
	if peerKey(r.TLS) == "" || !s.keys.hasKey() {
		return false
	}
	// The key may have been pinned a moment ago, through another node.
	return s.keys.trusts(r.TLS) || (s.adopt() == nil && s.keys.trusts(r.TLS))
}

// turnAway answers a caller that is not trusted. A connection keeps the certificate with which it began, so it is closed.
// After a rotation of the sites' secret, the caller's next connection then succeeds.
func (s *Service) turnAway(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Connection", "close")
	if s.keys.secret.hadSigned(r.TLS) {
		reply(w, nil, errors.New("the sites' secret has changed since this connection began"))
		return
	}
	reply(w, nil, refuse("the caller's key is not pinned: it is not a member of the paired site, or the pairing has ended"))
}

// read returns the cluster's replicated pairing state as this node has applied it.
func (s *Service) read() (r register) {
	var value string
	s.set.View(groups.System, func(m *core.View) { value, r.revision = m.Register(registerName) })
	if r.revision > 0 {
		_ = json.Unmarshal([]byte(value), &r) // the method change writes only valid JSON
	}
	return r
}

// adopt merges the cluster's replicated pairing state into this node's keyring.
func (s *Service) adopt() error {
	r := s.read()
	if r.revision == s.adopted.Load() {
		return nil
	}
	if err := s.keys.Adopt(r.Pair); err != nil {
		return err
	}
	s.adopted.Store(r.revision)
	return nil
}

// change merges this node's keyring into the cluster's replicated pairing state and applies edit,
// by compare-and-swap. It returns once edit, which must be idempotent, leaves the committed state
// unchanged.
func (s *Service) change(ctx context.Context, edit func(*register) error) error {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	for {
		r := s.read()
		before := encode(r)
		r.Pair = merge(r.Pair, s.keys.Pair())
		if err := edit(&r); err != nil {
			return err
		}
		if bytes.Equal(before, encode(r)) {
			return s.adopt()
		}
		if len(encode(r)) > registerBytes {
			return refuse("the list of both sites' nodes would exceed %d bytes: shorten their link addresses", registerBytes)
		}
		swap := &entry.LinkRegister{Cluster: s.set.ClusterID(), Name: registerName, Revision: r.revision + 1, Value: encode(r)}
		if s.set.CommitLocal(ctx, groups.System, swap, func() bool { return s.read().revision > r.revision }) != nil {
			return errNoQuorum
		}
	}
}

var errNoQuorum = errors.New("the cluster cannot record the change: it has no quorum at the moment")

// serve opens and serves the link port, and returns its address.
func (s *Service) serve() (string, error) {
	address, err := s.o.Port.open()
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := s.o.Port.Listener(); l != nil && s.server == nil && !s.closed {
		s.server = s.o.Serve(l, s.handler, s.keys.serverTLS())
		s.o.Logger.Info("the link port is open for the paired site", "address", address)
	}
	return address, err
}

// Introduce adopts the keys that another node of this site knows, and opens the link port. It returns this
// node's key and address, for a node whose own cluster can no longer publish them.
func (s *Service) Introduce(p api.Pair) (api.PairNode, error) {
	if err := s.keys.Adopt(p); err != nil {
		return api.PairNode{}, err
	}
	address, err := s.serve()
	return api.PairNode{ID: s.set.Self(), Key: s.keys.key(), Address: address}, err
}

// Close closes the port's own listener and its connections.
func (s *Service) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed = true; s.server == nil {
		return nil
	}
	return s.server.Close()
}

// publish adds this node's key to the cluster's replicated pairing state, and revokes the keys of
// removed members.
func (s *Service) publish(ctx context.Context) error {
	address, closed := s.serve() // a node with a closed port can still call the other site
	status := s.set.Status(groups.System)
	if status.Leader == 0 || s.set.ClusterID() == "" || slices.Contains(status.Removed, s.set.Self()) {
		return closed
	}
	return errors.Join(closed, s.change(ctx, func(r *register) error {
		r.Pair.Nodes = with(r.Pair.Nodes, api.PairNode{ID: s.set.Self(), Key: s.keys.key(), Address: address})
		for _, id := range status.Removed {
			r.Pair.Nodes = with(r.Pair.Nodes, api.PairNode{ID: id})
		}
		r.Pair.Follows = r.Pair.Follows || s.set.IsStandby()
		return nil
	}))
}

// Tasks returns the tasks that keep this node's keyring and the cluster's replicated pairing state
// up to date. They call updated after each step.
func (s *Service) Tasks(updated func()) []task.Task {
	logged := ""
	update := func(ctx context.Context) error {
		err := s.adopt()
		if err == nil && s.keys.hasKey() {
			err = errors.Join(s.publish(ctx), s.addMembers(ctx))
			updated()
		}
		if err == nil {
			logged = ""
		} else if ctx.Err() == nil && err.Error() != logged { // the runner warns only after a minute
			logged = err.Error()
			s.o.Logger.Warn("the pair's keys and members cannot be updated; retrying", "error", err)
		}
		return cmp.Or(err, task.AgainIf(s.keys.hasKey())) // the other site changes the keyring too
	}
	return []task.Task{
		{Name: "keys and members of the pair", Scope: panics.Link, Interval: syncInterval, On: s.set.Changes(), Step: update},
		task.Once("key exchange", panics.Link, s.exchangeKeys),
	}
}

// addMembers adds the other nodes of --cluster as learners, on the standby's first node. Each
// promotes itself once it has caught up.
func (s *Service) addMembers(ctx context.Context) error {
	pending := s.keys.now.Load().Pending
	if s.keys.StandbyID() == "" || s.set.ClusterID() == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	for _, id := range slices.Sorted(maps.Keys(pending)) {
		if slices.Contains(s.set.Status(groups.System).Removed, id) {
			continue
		}
		if err := s.o.AddMember(ctx, id, pending[id]); err != nil {
			return fmt.Errorf("add node %d: %w", id, err)
		}
	}
	return s.keys.update(func(s *stored) {
		s.Cluster = ""
		s.Groups = 0
		s.Pending = nil
	})
}

// exchangeKeys sends this site's committed list of nodes to the other site and merges the answer,
// until ctx ends. Every node does so, because the other site may not have pinned the leader yet.
func (s *Service) exchangeKeys(ctx context.Context) {
	client := newClient(s.o.Port.host, s.keys.clientTLSFor(func() []api.PairNode { return s.keys.Pair().Other.Nodes }))
	defer client.CloseIdleConnections()
	for turn := 0; ctx.Err() == nil; task.Tick(ctx, exchangeInterval) {
		other := s.keys.Pair().Other
		all := addresses(slices.DeleteFunc(slices.Clone(other.Nodes), func(n api.PairNode) bool { return n.Key == "" }))
		if len(all) == 0 {
			continue
		}
		turn++
		var answer nodeList
		err := call(ctx, client, all[turn%len(all)], pathNodes, nodeList{s.read().Pair.Nodes}, &answer)
		if err == nil {
			err = s.vouched(other, answer)
		}
		if err != nil { // the status of replication reports an unreachable site
			s.o.Logger.Debug("cannot exchange keys with the other site", "error", err)
		}
	}
}

// exchanged serves the request in which the other site sends its nodes' keys and gets this site's.
func (s *Service) exchanged(w http.ResponseWriter, r *http.Request) {
	var list nodeList
	other := s.keys.Pair().Other
	if !pinned(other.Nodes, peerKey(r.TLS)) || wire.ReadJSON(r.Body, &list) != nil {
		reply(w, nil, refuse("only the other site may list its nodes"))
		return
	}
	reply(w, nodeList{s.read().Pair.Nodes}, s.vouched(other, list))
}

// vouched starts trusting the keys of the nodes that the other site has listed.
func (s *Service) vouched(other api.PairSite, list nodeList) error {
	if slices.ContainsFunc(list.Nodes, func(n api.PairNode) bool { return len(n.Key)+len(n.Address) > nameBytesMax }) {
		return refuse("the list of nodes is malformed")
	}
	other.Nodes = list.Nodes
	return s.keys.Adopt(api.Pair{Other: other})
}
