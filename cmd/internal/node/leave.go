package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/discovery"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/site/lastbackup"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/task"
)

// A node leaves its cluster for rabbitmqctl's reset and join_cluster, and when discovery makes it give
// way. Its data is moved aside, never deleted. See the design notes of package discovery.

const (
	departureFile = "departure.json"
	// catchUpWait is how long stop_app waits for a starting node, whose messages are not known yet.
	catchUpWait = 10 * time.Second
	queuesPage  = 1000
)

// clusterFiles are the files that belong to a node's cluster.
var clusterFiles = []string{
	datadir.LogDir, datadir.StoreDir, datadir.StreamsDir, datadir.ImagesDir, datadir.HistoryDir, pendingFile, loadedFile,
	lastbackup.File, standby.SeedFile,
}

// departure is the content of departureFile: a decision that the next start carries out.
type departure struct {
	Leave   bool   `json:"leave,omitempty"`   // the data has yet to be moved aside
	Through string `json:"through,omitempty"` // the peer address of the cluster to join; "" is the configured way
}

func (d departure) write(dir *datadir.Dir) error {
	text, _ := json.Marshal(d) // the type has nothing that can fail
	return dir.Replace(departureFile, text)
}

// leaving is the state with which a node decides whether it may leave its cluster.
type leaving struct {
	givingWay   chan struct{} // closed by restart
	restart     func()
	givingWayTo atomic.Pointer[string] // the peer address of a cluster with a better claim
	departed    bool                   // this start has moved a former cluster's data aside
	caughtUp    bool                   // set by Stop: the state showed every confirmed message
	left        holdings               // set once the groups have stopped
}

// holdings describe a stopped node.
type holdings struct {
	known    bool // the following fields are complete
	messages bool
	paired   bool              // the cluster replicates to or from another
	members  map[uint64]string // the other members' peer addresses
	alone    bool              // the node has no other member, and is not just unaware of them
}

// GivingWay is closed once the node has found a cluster to which it gives way, or has given up its
// damaged data. The caller then stops it, and calls Start again with the same options.
func (n *Node) GivingWay() <-chan struct{} { return n.givingWay }

// depart carries out a decision to leave.
func (n *Node) depart() error {
	text, err := n.dir.ReadFile(departureFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var d departure
	if err != nil {
		return fmt.Errorf("cannot read %s: %w", n.dir.Path(departureFile), err)
	}
	if err = json.Unmarshal(text, &d); err != nil {
		return fmt.Errorf("cannot read %s: %w", n.dir.Path(departureFile), err)
	}
	n.joinAt = d.Through
	if !d.Leave {
		return nil
	}
	if !n.dir.Fresh() {
		if err := setAside(n.dir, n.log); err != nil {
			return err
		}
	}
	n.departed = true
	return departure{Through: d.Through}.write(n.dir)
}

// setAside empties a node that leaves its cluster, and keeps its data in a subdirectory.
func setAside(dir *datadir.Dir, log *slog.Logger) error {
	aside := filepath.Join(datadir.LeftDir, cmp.Or(dir.Identity().ClusterID, "unformed"))
	if err := dir.SetAside(aside, clusterFiles); err != nil {
		return err
	}
	log.Warn("this node has left its former cluster, whose data is moved aside and can be deleted", "path", dir.Path(aside))
	return nil
}

// forgetDeparture removes the record of a departure that is complete.
func (n *Node) forgetDeparture() error {
	if has, err := n.dir.Has(departureFile); !has {
		return err
	}
	return n.dir.Remove(departureFile)
}

// isCaughtUp reports whether the node's state shows every message that was confirmed.
func (n *Node) isCaughtUp() bool {
	_, behind := n.groups.Unregistered()
	return !behind && n.unhealthy(n.groups.All()) == nil
}

// awaitCatchUp waits for a node that is alone and is still reading its log.
func (n *Node) awaitCatchUp(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, catchUpWait)
	defer cancel()
	for len(n.groups.Members()) <= 1 && !n.groups.IsStandby() && !n.isCaughtUp() {
		if !task.Sleep(ctx, formInterval) {
			return
		}
	}
}

// claimOnCluster returns the claim of a node that has caught up.
func (n *Node) claimOnCluster() discovery.Claim {
	system := n.groups.Status(groups.System)
	provisional := n.dir.Identity().Provisional && n.missesPeers()
	isNew := n.founds() && len(system.Learners) == 0 && !n.hasPeer()
	switch {
	case len(system.Voters) > 1, !provisional && !isNew, n.isPaired(), n.mayHoldMessages():
		return discovery.Firm
	case provisional:
		return discovery.Provisional
	}
	return discovery.New
}

// Claimant returns the peer address of a node of another cluster that has a member at this node's address, or "".
func (n *Node) Claimant() string {
	if n.plan.Inherits { // a rejoin replaces a site's cluster, and may leave fenced nodes behind
		return ""
	}
	return n.groups.Node().Claimant()
}

// yieldToClaimant makes a node that has founded a cluster on an emptied volume return to its former one, if that loses no
// message. Discovery has its own comparison of claims.
func (n *Node) yieldToClaimant(context.Context) {
	if at := n.Claimant(); at != "" && (member{n}).Claim() == discovery.New {
		member{n}.GiveWay(at)
	}
}

func (n *Node) isPaired() bool {
	return n.groups.IsStandby() || n.keys.Paired() || n.cfg.LinkAddress() != ""
}

// mayHoldMessages reports whether a data group has a message of any kind, or cannot be read.
func (n *Node) mayHoldMessages() bool {
	for _, id := range n.groups.Data() {
		var vhosts []core.VhostInfo
		if !n.groups.TryView(id, func(m *core.View) { vhosts = m.Vhosts() }) {
			return true
		}
		for _, v := range vhosts {
			if v.Ready > 0 || v.Unacknowledged > 0 || v.Delayed > 0 || v.Retained > 0 || n.queuesMayHoldMessages(id, v.Name) {
				return true
			}
		}
	}
	return false
}

// queuesMayHoldMessages looks for the messages that a vhost's totals leave out.
func (n *Node) queuesMayHoldMessages(group uint64, vhost string) bool {
	holds := func(q core.QueueInfo) bool {
		return q.Waiting > 0 || (q.Stream != nil && q.Stream.Next > q.Stream.First)
	}
	var at core.Place
	for !at.Ended() {
		var page []core.QueueInfo
		if !n.groups.TryView(group, func(m *core.View) { page = m.Queues(vhost, &at, queuesPage) }) || slices.ContainsFunc(page, holds) {
			return true
		}
	}
	return false
}

// planStocktaking makes takeStock run when the groups have stopped, and their state is still open.
func (n *Node) planStocktaking() error {
	n.onClose(n.takeStock)
	return nil
}

// takeStock records what the node holds, and its decision to give way. It runs after the groups have
// stopped, so nothing can arrive later.
func (n *Node) takeStock() error {
	if !n.draining.Load() { // the start has failed
		return nil
	}
	system := n.groups.Status(groups.System)
	known := n.caughtUp || n.founds()
	n.left = holdings{known: known, paired: n.isPaired(), members: maps.Clone(system.Addresses)}
	delete(n.left.members, n.plan.Node)
	n.left.alone = len(n.left.members) == 0 && (known || !n.dir.Identity().Joined)
	n.left.messages = n.left.alone && n.mayHoldMessages()
	if to := n.givingWayTo.Load(); to != nil && known && n.claimOnCluster() != discovery.Firm {
		return departure{Leave: true, Through: *to}.write(n.dir)
	}
	return nil
}

// obstacle returns the reason why a node without other members may not leave, or nil.
func (h holdings) obstacle() error {
	switch {
	case h.paired:
		return errors.New("this node replicates to or from another cluster: to start anew, end its process and delete its data directory")
	case !h.known:
		return errors.New("this node was stopped before it had read its data: run start_app, and try again")
	case h.messages:
		return errors.New("this node holds messages, which would be lost: run start_app, and consume or purge them; " +
			"or end the node's process and delete its data directory")
	}
	return nil
}

// resting is a node that stop_app has stopped.
type resting struct {
	n         *Node
	dir       *datadir.Dir
	discovery locator // nil if the node takes no part in discovery
}

// locator finds the clusters of other nodes. *discovery.Service implements it.
type locator interface {
	Locate(ctx context.Context, name string) (discovery.Located, error)
	Close() error
}

func (r resting) close() error {
	if r.discovery == nil {
		return r.dir.Close()
	}
	return errors.Join(r.discovery.Close(), r.dir.Close())
}

// wasRemoved reports whether a cluster is this node's, and has removed it.
func (r resting) wasRemoved(other discovery.Located) bool {
	return other.Cluster == r.dir.Identity().ClusterID && slices.Contains(other.Removed, r.n.plan.Node)
}

// reset makes the node start anew, unless it is a member of a larger cluster.
func (r resting) reset(ctx context.Context, _ api.Joining) (api.Departure, error) {
	h := r.n.left
	if !h.alone && !r.isForgotten(ctx) {
		return api.Departure{Stays: true}, nil
	}
	if err := h.obstacle(); h.alone && err != nil {
		return api.Departure{}, err
	}
	return api.Departure{}, departure{Leave: true}.write(r.dir)
}

// isForgotten reports whether one of the members that the node knows says that it was removed.
func (r resting) isForgotten(ctx context.Context) bool {
	return r.discovery != nil && slices.ContainsFunc(slices.Sorted(maps.Values(r.n.left.members)), func(address string) bool {
		other, err := r.discovery.Locate(ctx, address)
		return err == nil && r.wasRemoved(other)
	})
}

// join makes the node join another node's cluster at its next start, unless it is a member already.
func (r resting) join(ctx context.Context, to api.Joining) (api.Departure, error) {
	h := r.n.left
	if r.discovery == nil {
		return api.Departure{}, errors.New("this node takes no part in RabbitMQ's clustering: start all nodes with " +
			"RabbitMQ's configuration and the same Erlang cookie, or start this one with \"understudy serve --join\"")
	}
	if err := h.obstacle(); h.alone && err != nil {
		return api.Departure{}, err
	}
	other, err := r.discovery.Locate(ctx, to.Node)
	isMember := slices.Contains(slices.Collect(maps.Values(h.members)), other.Address)
	forgotten := r.isForgotten(ctx)
	switch {
	case forgotten && err != nil:
		return api.Departure{}, api.Unavailable{Err: err}
	case forgotten, err == nil && r.wasRemoved(other):
	case isMember, err == nil && other.Cluster != "" && other.Cluster == r.dir.Identity().ClusterID:
		return api.Departure{Stays: true}, nil
	case err != nil:
		return api.Departure{}, api.Unavailable{Err: err}
	case other.Cluster == "":
		return api.Departure{}, errors.New("cannot cluster node with itself")
	case !h.alone:
		return api.Departure{}, errors.New("this node is a member of another cluster: remove it there with forget_cluster_node first")
	}
	return api.Departure{}, departure{Leave: true, Through: other.Address}.write(r.dir)
}

// serveDeparture returns the handler of a request to a resting node.
func serveDeparture(decide func(context.Context, api.Joining) (api.Departure, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var to api.Joining
		var result any
		err := json.NewDecoder(http.MaxBytesReader(w, r.Body, answerBytesMax)).Decode(&to)
		if err == nil {
			result, err = decide(r.Context(), to)
		}
		w.Header().Set("Content-Type", contentTypeJSON)
		if err != nil {
			status := http.StatusConflict
			if errors.As(err, new(api.Unavailable)) {
				status = http.StatusServiceUnavailable
			}
			w.WriteHeader(status)
			result = api.Error{Reason: err.Error()}
		}
		_ = json.NewEncoder(w).Encode(result)
	}
}
