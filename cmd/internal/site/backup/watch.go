package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/link"
	"github.com/understudy-mq/understudy/link/wire"
)

const (
	beatEvery = time.Second
	fresh     = 5 * time.Second // how long a node's heartbeat response counts as current
	// proofsKept is the number of each group's latest proofs that are kept. A busy group has committed
	// more than the backup has stored whenever its newest proof arrives.
	proofsKept = 32
)

// watch sends heartbeats to every node of the cluster. They query the node's log positions, and
// report from which positions the backup needs the log to be retained.
type watch struct {
	tap       *link.Tap
	addresses []string
	encrypted bool // whether the backup is encrypted
	now       func() time.Time
	job       wire.Beat // has the fields that tell the backup's job from the others

	mu      sync.Mutex
	nodes   []nodeStatus       // in the order of addresses
	cluster string             // ID of the backed-up cluster; empty until it is known
	kept    []wire.Position    // by group: the position up to which the backup is stored
	until   int64              // the recovery point in Unix ms; 0 until the backup is complete
	proofs  map[uint64][]proof // by group, oldest first
	changed chan struct{}      // closed when the next heartbeat returns
}

// nodeStatus is the result of the latest heartbeat to a node.
type nodeStatus struct {
	wire.BeatAnswer
	err   error
	asked time.Time // when the heartbeat was sent
}

// proof records that a group had committed nothing beyond index at the time at, by the cluster's
// clock.
type proof struct {
	index uint64
	asked time.Time // when the heartbeat was sent, by this host's clock
	at    time.Time
}

func newWatch(tap *link.Tap, addresses []string) *watch {
	return &watch{
		tap:       tap,
		addresses: addresses,
		now:       time.Now,
		nodes:     make([]nodeStatus, len(addresses)),
		proofs:    map[uint64][]proof{},
		changed:   make(chan struct{}),
	}
}

// run sends heartbeats to all nodes until ctx ends.
func (w *watch) run(ctx context.Context, log *slog.Logger) {
	var wait sync.WaitGroup
	for i := range w.addresses {
		wait.Go(func() {
			defer panics.Recover(log, panics.Task, nil)
			for ctx.Err() == nil {
				w.beat(ctx, i)
				task.Sleep(ctx, beatEvery)
			}
		})
	}
	wait.Wait()
}

func (w *watch) beat(ctx context.Context, i int) {
	b := w.job
	b.Encrypted = w.encrypted
	w.mu.Lock()
	if n := w.nodes[i]; n.Backups && n.Cluster == w.cluster && len(w.kept) > 0 {
		b.Cluster = w.cluster
		b.Positions = w.kept
		b.Restorable = w.until
		for _, p := range w.kept {
			b.Prove = append(b.Prove, p.Group)
		}
	}
	w.mu.Unlock()
	asked := w.now()
	a, err := w.tap.Beat(ctx, w.addresses[i], b)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.nodes[i] = nodeStatus{a, err, asked}
	for _, g := range a.Groups {
		if g.Group == 0 && g.Applied < g.Committed { // the node may not know every group yet
			continue
		}
		known := w.proofs[g.Group]
		if a.Cluster == w.cluster && g.Committed > 0 && (len(known) == 0 || asked.After(known[len(known)-1].asked)) {
			known = append(known, proof{g.Committed, asked, time.UnixMilli(a.Now)})
			w.proofs[g.Group] = known[max(0, len(known)-proofsKept):]
		}
	}
	close(w.changed)
	w.changed = make(chan struct{})
}

// done notifies every node that it need not retain its log for this backup any longer.
func (w *watch) done(ctx context.Context, log *slog.Logger) {
	var wait sync.WaitGroup
	for i, a := range w.addresses {
		w.mu.Lock()
		knows := w.nodes[i].Backups
		last := w.job
		last.Done = true
		last.Cluster = w.cluster
		last.Restorable = w.until
		w.mu.Unlock()
		if knows {
			wait.Go(func() {
				defer panics.Recover(log, panics.Task, nil)
				_, _ = w.tap.Beat(ctx, a, last) // a node that misses this retains its log up to its limits
			})
		}
	}
	wait.Wait()
}

// keep records the positions up to which the backup is stored. Later heartbeats ask the cluster to
// retain its log from there.
func (w *watch) keep(cluster string, at []wire.Position) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cluster = cluster
	w.kept = slices.Clone(at)
}

// grow returns the initial log positions of the groups that the cluster has added since the last
// call of keep or grow, and requests the retention of their logs.
func (w *watch) grow() (added []wire.Position) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, n := range w.nodes {
		for n.Cluster == w.cluster && len(w.kept)+len(added) < len(n.Groups) {
			added = append(added, wire.Position{Group: uint64(len(w.kept) + len(added)), Position: entry.Origin()})
		}
	}
	w.kept = slices.Concat(w.kept, added)
	return added
}

// restorable records the backup's recovery point, which heartbeats pass to the cluster for its
// status.
func (w *watch) restorable(until time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.until = max(w.until, until.UnixMilli())
}

// announce sends a heartbeat at once. After an immediate switchover, no site would otherwise know that a backup has run.
func (w *watch) announce(ctx context.Context) {
	serving, _ := w.serving("")
	if len(serving) > 0 {
		w.beat(ctx, serving[0])
	}
}

// unfit returns the reason why a backup cannot read from the node, or "" if it can.
func (s *nodeStatus) unfit() string {
	switch {
	case s.err != nil:
		return s.err.Error()
	case s.asked.IsZero():
		return "it has not answered yet"
	case !s.Backups:
		return "its version treats a backup as a standby, so confirms could wait for the backup: upgrade the cluster first"
	case s.Fenced:
		return "its cluster is no longer the primary: put the new primary's nodes in --source"
	}
	return ""
}

// serving returns the indexes in w.addresses of a cluster's available nodes, and the heartbeat
// response of one of them. An empty cluster selects the available cluster with the newest
// generation.
func (w *watch) serving(cluster string) (list []int, answer wire.BeatAnswer) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range w.nodes {
		n := &w.nodes[i]
		if n.unfit() != "" || w.now().Sub(n.asked) > fresh || (cluster != "" && n.Cluster != cluster) {
			continue
		}
		if len(list) > 0 && n.Cluster != answer.Cluster {
			if !n.Generation.Over(answer.Generation) {
				continue
			}
			list = nil
		}
		list, answer = append(list, i), n.BeatAnswer
	}
	return list, answer
}

var errNobody = errors.New("no node of the cluster is available for a backup")

// why returns an error with the reason why each node is unavailable, and reports whether any of the
// reasons may be temporary.
func (w *watch) why() (err error, passes bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var all []string
	for i := range w.nodes {
		n := &w.nodes[i]
		why := n.unfit()
		// A fit node may have answered since the caller looked, or have answered slowly. Neither may end the caller's wait.
		passes = passes || why == "" || n.asked.IsZero() || (n.err != nil && !link.Refused(n.err))
		all = append(all, w.addresses[i]+": "+cmp.Or(why, "it has not answered in time for this cluster"))
	}
	return fmt.Errorf("%w: %s", errNobody, strings.Join(all, "; ")), passes
}

// await waits until a node is available for a backup, and returns its heartbeat response. It fails
// after timeout, or at once if all nodes are unavailable for permanent reasons.
func (w *watch) await(ctx context.Context, timeout time.Duration) (wire.BeatAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		w.mu.Lock()
		changed := w.changed
		w.mu.Unlock()
		if list, a := w.serving(""); len(list) > 0 && a.Cluster != "" {
			return a, nil
		}
		if err, passes := w.why(); !passes || ctx.Err() != nil {
			return wire.BeatAnswer{}, err
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// furthest returns a cluster's available nodes in the order in which to try them for the entries
// after at. Replicas with new entries precede the other nodes, such as those that only relay.
// Within each class, the node with the index last, which served the previous read, comes first if it
// has new entries. The rest are ordered by descending applied index.
func (w *watch) furthest(cluster string, at wire.Position, last int) []int {
	list, _ := w.serving(cluster)
	w.mu.Lock()
	defer w.mu.Unlock()
	has, direct := map[int]uint64{}, map[int]int{}
	for _, i := range list {
		for _, g := range w.nodes[i].Groups {
			if g.Group == at.Group {
				if has[i] = g.Applied; !g.Relayed && g.Applied > at.Index {
					direct[i] = 1
				}
			}
		}
		if i == last && has[i] > at.Index {
			has[i] = math.MaxUint64
		}
	}
	slices.SortStableFunc(list, func(a, b int) int { return cmp.Or(direct[b]-direct[a], cmp.Compare(has[b], has[a])) })
	return list
}

// complete returns the time of the groups' newest proofs, by the cluster's clocks, if nothing was
// then committed beyond the given positions. Otherwise it returns zero.
func (w *watch) complete(at []wire.Position) time.Time { return w.proven(at, 1).at }

// covered returns the latest times at which provably nothing was committed beyond the given
// positions. They are zero if no such time is known.
func (w *watch) covered(at []wire.Position) proof { return w.proven(at, proofsKept) }

// proven is covered, but considers only the given number of each group's newest proofs.
func (w *watch) proven(at []wire.Position, newest int) (all proof) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i, x := range at {
		known := w.proofs[x.Group]
		var reached proof
		for _, p := range known[max(0, len(known)-newest):] {
			if p.index <= x.Index {
				reached = p
			}
		}
		if reached.index == 0 {
			return proof{}
		}
		if i == 0 {
			all = reached
		}
		all = proof{asked: earliest(all.asked, reached.asked), at: earliest(all.at, reached.at)}
	}
	return all
}

// localTime converts a timestamp of the cluster, in Unix ms, to this host's clock. It returns the
// current time if the timestamp is 0, or if no node has reported its time.
func (w *watch) localTime(stamp int64) time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, n := range w.nodes {
		if n.Cluster == w.cluster && n.Now > 0 && stamp > 0 {
			return n.asked.Add(time.UnixMilli(stamp).Sub(time.UnixMilli(n.Now)))
		}
	}
	return w.now()
}
