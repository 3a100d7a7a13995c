package standby

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/drain"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/link/source"
	"github.com/understudy-mq/understudy/link/wire"
	"github.com/understudy-mq/understudy/replication"
)

const (
	// drainSlack is how much longer than the requested drain time deliveries stay paused, so that the
	// primary is fenced before they would resume.
	drainSlack = drain.CloseTime + 3*time.Second
	drainMax   = time.Hour
	// switchoverRequestTimeout limits one switchover request from the standby, which then retries.
	switchoverRequestTimeout = 5 * time.Second
	// drainPerRequest is how long one request waits for the clients.
	drainPerRequest = time.Second
)

// switchover carries out, on a primary, the requests of a standby that takes over. Every step is a
// log entry, so any node can continue where another stopped.
type switchover struct {
	s *Site
	// suspected is why the fence of a cluster that claims to be promoted was rejected, or nil.
	suspected    atomic.Pointer[string]
	otherPrimary atomic.Pointer[otherPrimary]
	// rivalHeard is when the cluster's rival last sent a fence, or nil.
	rivalHeard atomic.Pointer[time.Time]
}

var _ source.Switch = (*switchover)(nil)

// Drain implements source.Switch.
func (h *switchover) Drain(ctx context.Context, d wire.Drain) (wire.DrainAnswer, error) {
	if err := h.fits(d); err != nil {
		return wire.DrainAnswer{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, switchoverRequestTimeout)
	defer cancel()
	if d.Cancelled {
		err := h.everywhere(ctx, func(uint64) entry.Command {
			return &entry.LinkFenceCancel{Cluster: d.Cluster, Switch: d.Switch}
		}, func(l core.Link) bool { return l.Fence.Cancelled == d.Switch })
		h.s.o.Drain.End(ctx, d.Switch)
		return wire.DrainAnswer{State: "cancelled"}, err
	}
	if err := h.s.checkOthers(d.Standby); err != nil {
		return wire.DrainAnswer{}, err
	}
	pause := &entry.LinkDrain{Cluster: d.Cluster, Switch: d.Switch, Millis: (h.length(d) + drainSlack).Milliseconds()}
	err := h.everywhere(ctx, func(uint64) entry.Command { return pause },
		// A group that drains for another switchover still needs this command. The state machine keeps
		// the shorter of the two drain times.
		func(l core.Link) bool { return (l.Fence.Drain != 0 && l.Fence.Switch == d.Switch) || l.Fence.Fenced })
	if err != nil {
		return wire.DrainAnswer{State: "draining"}, err
	}
	if !h.drained(ctx, d) {
		return wire.DrainAnswer{State: "draining"}, nil
	}
	return h.fence(ctx, d)
}

// fence fences every group for a switchover. Of concurrent switchovers, the one that fences the
// system group wins. If each fenced some groups, none could finish and no cluster would serve.
func (h *switchover) fence(ctx context.Context, d wire.Drain) (wire.DrainAnswer, error) {
	fence := &entry.LinkFence{Cluster: d.Cluster, Switch: d.Switch, Hosts: strings.Join(d.Hosts, ",")}
	for _, stage := range h.stages() {
		ids := stage()
		err := h.carriedOut(ctx, ids, func(uint64) entry.Command { return fence }, func(l core.Link) bool { return l.Fence.Fenced })
		if err != nil {
			return wire.DrainAnswer{State: "fencing"}, err
		}
		if err := h.fencedFor(d.Switch, ids); err != nil {
			return wire.DrainAnswer{}, err
		}
		if err := h.s.checkOthers(d.Standby); err != nil {
			return wire.DrainAnswer{}, err
		}
	}
	h.s.o.Drain.End(ctx, d.Switch)
	a := wire.DrainAnswer{State: "fenced"}
	for _, g := range h.s.groups.All() {
		a.Fences = append(a.Fences, wire.Position{Group: g, Position: entry.Position{Index: h.s.groups.Link(g).Fence.FencedAt}})
	}
	return a, nil
}

// fits returns an error if this cluster must not drain for the request.
func (h *switchover) fits(d wire.Drain) error {
	role := h.s.groups.Link(groups.System).Role
	switch {
	case d.Switch == "" || d.Cluster == "" || d.Cluster != h.s.o.Node.ClusterID():
		return fmt.Errorf("%w: it is cluster %s, not %s", source.ErrConflict, h.s.o.Node.ClusterID(), d.Cluster)
	case role == core.RoleStandby:
		return fmt.Errorf("%w: %s", source.ErrConflict, source.ReasonStandby)
	}
	for _, g := range h.s.groups.All() {
		if by := h.s.groups.Link(g).Fence.By; by.Number > 0 && !d.Cancelled {
			return fmt.Errorf("%w: cluster %s has already been promoted in its place", source.ErrConflict, by.Cluster)
		}
	}
	return checkTarget(d, h.s.groups.Node().Holds())
}

func (h *switchover) length(d wire.Drain) time.Duration {
	return min(max(time.Duration(d.Millis)*time.Millisecond, 0), drainMax)
}

// drained continues the drain, and reports whether the clients of all nodes are closed.
func (h *switchover) drained(ctx context.Context, d wire.Drain) bool {
	set := h.s.groups
	if set.Link(groups.System).Fence.Fenced {
		return true
	}
	left := drainMax
	for _, g := range set.All() {
		if until := set.Link(g).Fence.Drain; until != 0 {
			left = min(left, time.UnixMilli(until).Sub(set.Now(g))-drainSlack)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, drainPerRequest)
	defer cancel()
	fence := core.Fence{Hosts: strings.Join(d.Hosts, ",")}
	return h.s.o.Drain.Run(ctx, drain.Operation{ID: d.Switch, Reason: fence.Reason()}, time.Now().Add(left)) == nil
}

// fencedFor returns an error if a group is fenced for another switchover.
func (h *switchover) fencedFor(id string, ids []uint64) error {
	for _, g := range ids {
		if fence := h.s.groups.Link(g).Fence; fence.Switch != id {
			return fmt.Errorf("%w: it has stopped serving for another switchover", source.ErrConflict)
		}
	}
	return nil
}

// stages returns the groups in the order in which a request handles them: the system group, and
// then the others. Those are listed lazily, because the list is final only once the system group is
// fenced.
func (h *switchover) stages() []func() []uint64 {
	return []func() []uint64{func() []uint64 { return []uint64{groups.System} }, h.s.groups.AwaitListed}
}

// everywhere proposes a command and waits for its effect, first in the system group and then in all
// data groups.
func (h *switchover) everywhere(ctx context.Context, command func(group uint64) entry.Command, done func(core.Link) bool) error {
	for _, stage := range h.stages() {
		if err := h.carriedOut(ctx, stage(), command, done); err != nil {
			return err
		}
	}
	return nil
}

// carriedOut proposes a command in each group where done is false, and waits until it is true.
func (h *switchover) carriedOut(
	ctx context.Context, ids []uint64, command func(group uint64) entry.Command, done func(core.Link) bool,
) error {
	for _, id := range ids[1:] { // so that the groups work at the same time
		if !done(h.s.groups.Link(id)) {
			_ = h.s.groups.ProposeLocal(id, command(id)) // CommitLocal reports the error
		}
	}
	for _, id := range ids {
		shown := func() bool { return done(h.s.groups.Link(id)) }
		if shown() {
			continue
		}
		if err := h.s.groups.CommitLocal(ctx, id, command(id), shown); err != nil {
			return fmt.Errorf("group %d has not applied the request yet: %w", id, err)
		}
	}
	return nil
}

// Fence implements source.Switch.
func (h *switchover) Fence(ctx context.Context, f wire.Fence) (wire.FenceAnswer, error) {
	own := h.s.o.Node.ClusterID()
	switch {
	case f.Cluster == "" || own == "":
		return wire.FenceAnswer{}, fmt.Errorf("%w: it is cluster %s, not %s", source.ErrConflict, own, f.Cluster)
	case h.fromRival(f):
		h.rivalHeard.Store(new(time.Now()))
		return wire.FenceAnswer{Rival: true, Reason: "one of the two clusters has given up the other as lost"}, nil
	case f.Cluster != own:
		return wire.FenceAnswer{Cluster: own, Reason: "cluster " + own + " now runs at this address"}, nil
	}
	cuts := map[uint64]entry.Position{}
	for _, c := range f.Cuts {
		cuts[c.Group] = c.Position
	}
	for _, g := range h.s.groups.AwaitListed() {
		if _, known := cuts[g]; !known && h.s.groups.WasAdded(g) { // the group was added after the standby's last entry
			cuts[g] = entry.Origin()
		}
	}
	if err := h.verify(ctx, f, cuts); err != nil {
		text := err.Error()
		h.suspected.Store(&text)
		h.s.log.Error("rejected the fence of a cluster that claims to have been promoted in place of this one",
			"cluster", f.Generation.Cluster, "reason", err)
		return wire.FenceAnswer{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, switchoverRequestTimeout)
	defer cancel()
	err := h.everywhere(ctx, func(g uint64) entry.Command {
		return &entry.LinkFenced{Cluster: f.Cluster, Generation: f.Generation, Cut: cuts[g], Hosts: strings.Join(f.Hosts, ",")}
	}, func(l core.Link) bool { return l.Fence.Fenced && !f.Generation.Over(l.Fence.By) })
	if err != nil {
		return wire.FenceAnswer{Reason: err.Error()}, nil
	}
	h.suspected.Store(nil)
	h.s.countTail(ctx, f, cuts)
	return wire.FenceAnswer{Fenced: true}, nil
}

// verify compares the positions at which the other cluster was promoted with the groups' logs, so
// that a cluster with another history cannot fence this one. A position that is in no reachable log
// any more proves nothing, but at least one must be found. The exception is this cluster's own
// standby, if this cluster has lost entries that it had sent there.
func (h *switchover) verify(ctx context.Context, f wire.Fence, cuts map[uint64]entry.Position) error {
	own := h.s.groups.Link(groups.System).Generation
	if !f.Generation.Over(own) {
		return fmt.Errorf("%w: its generation %d is not below %d", source.ErrConflict, own.Number, f.Generation.Number)
	}
	if h.s.MissesCuts(ctx, f.Generation.Cluster, f.Cuts) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, switchoverRequestTimeout/2)
	defer cancel()
	found := 0
	for _, g := range h.s.groups.All() {
		cut, ok := cuts[g]
		if !ok {
			return fmt.Errorf("%w: the request has no cut of group %d", source.ErrConflict, g)
		}
		r, err := h.s.linkLog(g).Read(ctx, cut.Index, cut.Term, cut.Hash, 0)
		if err != nil && !errors.Is(err, replication.ErrNotRelayed) {
			return err
		}
		switch r.Status {
		case replication.ReadMismatch:
			return fmt.Errorf("%w: the cut of group %d at entry %d is not in this cluster's log", source.ErrConflict, g, cut.Index)
		case replication.ReadAhead:
			return fmt.Errorf("this node has not reached the cut of group %d at entry %d: try another node", g, cut.Index)
		case replication.ReadEntries:
			found++
		}
	}
	if found == 0 {
		return errors.New("the log at the cuts is no longer retained: the fence cannot be verified")
	}
	return nil
}
