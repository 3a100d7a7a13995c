package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/link"
	"github.com/understudy-mq/understudy/link/wire"
)

const (
	beatEvery = time.Second
	fresh     = 5 * time.Second // for which an answer says something of now
)

// watch asks every node of the source how far it is, and tells it from where on its log is needed.
type watch struct {
	tap       *link.Tap
	addresses []string
	encrypted bool // the backup is
	now       func() time.Time

	mu      sync.Mutex
	nodes   []sight         // by address
	cluster string          // that is backed up, "" while that is open
	kept    []wire.Position // what is on disk here, by group
	until   int64           // Unix ms up to which the backup can be restored, 0 while it is not whole
	proofs  map[uint64]proof
	changed chan struct{} // closed at the next answer
}

// sight is a node as it answered last.
type sight struct {
	wire.BeatAnswer
	err   error
	asked time.Time // when that was asked for
}

// proof is an entry beyond which nothing was committed at a moment of the source's clock.
type proof struct {
	index uint64
	asked time.Time // by this machine's
	at    time.Time
}

func newWatch(tap *link.Tap, addresses []string) *watch {
	return &watch{
		tap:       tap,
		addresses: addresses,
		now:       time.Now,
		nodes:     make([]sight, len(addresses)),
		proofs:    map[uint64]proof{},
		changed:   make(chan struct{}),
	}
}

// run beats until ctx ends.
func (w *watch) run(ctx context.Context) {
	var wait sync.WaitGroup
	for i := range w.addresses {
		wait.Go(func() {
			for ctx.Err() == nil {
				w.beat(ctx, i)
				pause(ctx, beatEvery)
			}
		})
	}
	wait.Wait()
}

func (w *watch) beat(ctx context.Context, i int) {
	b := wire.Beat{Encrypted: w.encrypted}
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
	w.nodes[i] = sight{a, err, asked}
	for _, g := range a.Groups {
		if g.Group == 0 && g.Applied < g.Committed { // the node may not know every group yet
			continue
		}
		if p := w.proofs[g.Group]; a.Cluster == w.cluster && g.Committed > 0 && asked.After(p.asked) {
			w.proofs[g.Group] = proof{g.Committed, asked, time.UnixMilli(a.Now)}
		}
	}
	close(w.changed)
	w.changed = make(chan struct{})
}

// done tells every node that nothing is needed any more.
func (w *watch) done(ctx context.Context) {
	var wait sync.WaitGroup
	for i, a := range w.addresses {
		w.mu.Lock()
		knows := w.nodes[i].Backups
		last := wire.Beat{Done: true, Cluster: w.cluster, Restorable: w.until}
		w.mu.Unlock()
		if knows {
			wait.Go(func() { _, _ = w.tap.Beat(ctx, a, last) }) // who does not hear of it keeps the log for as long as its hold says
		}
	}
	wait.Wait()
}

// keep notes what is on disk here.
func (w *watch) keep(cluster string, at []wire.Position) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cluster = cluster
	w.kept = slices.Clone(at)
}

// grow returns the first positions of the groups that the nodes have and that keep has not named,
// and counts them as kept.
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

// restorable notes the moment up to which the backup can be restored, for the source to show.
func (w *watch) restorable(until time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.until = max(w.until, until.UnixMilli())
}

// unfit says why a node cannot be backed up from, "" if it can.
func (s *sight) unfit() string {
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

// serving are the addresses of the nodes that are of a cluster, "" for the one of the newest
// generation that serves.
func (w *watch) serving(cluster string) (list []int, answer wire.BeatAnswer) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range w.nodes {
		n := &w.nodes[i]
		if n.unfit() != "" || w.now().Sub(n.asked) > fresh || cluster != "" && n.Cluster != cluster {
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

// why says what is wrong with each node, and whether any of that may pass.
func (w *watch) why() (err error, passes bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var all []string
	for i := range w.nodes {
		n := &w.nodes[i]
		passes = passes || n.asked.IsZero() || n.err != nil && !link.Refused(n.err)
		if why := n.unfit(); why != "" {
			all = append(all, w.addresses[i]+": "+why)
		}
	}
	return fmt.Errorf("%w: %s", errNobody, strings.Join(all, "; ")), passes
}

// await waits until a node can be backed up from; for no longer than patience, and not where
// nothing of what is wrong may pass.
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

// furthest are the nodes of a cluster, the one first that is to be asked what follows a place: the
// one at address last, as long as it has something, or who has most. A replica with new entries
// precedes the nodes that relay.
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

// complete is the newest moment, by the source's clocks, at which nothing was committed beyond
// these places; zero if none is known.
func (w *watch) complete(at []wire.Position) (moment time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i, x := range at {
		p, ok := w.proofs[x.Group]
		if !ok || p.index > x.Index {
			return time.Time{}
		}
		if i == 0 || p.at.Before(moment) {
			moment = p.at
		}
	}
	return moment
}

func pause(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}
