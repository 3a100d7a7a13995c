package replication

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// The kinds of membership request.
const (
	verbAdd = iota + 1
	verbPromote
	verbRemove
	verbTransfer
	verbReaddress
	verbHost
	verbSwap
	verbDemote
	verbRetire
)

var (
	errNotLeader   = errors.New("this node does not lead the group")
	errCatchingUp  = notYet{errors.New("the learner is still catching up: try again later")}
	errUnfinished  = errors.New("the membership change timed out: check that a majority of the voters is running")
	errLostLeading = errors.New("the group's leader changed during the request: try again")
)

// waiter is a membership request that this leader has accepted and not yet completed. answer is
// called once.
type waiter struct {
	request
	since  uint64
	answer func(err error, retry bool)
}

// change starts a membership change if this node is the leader. answer receives the result,
// possibly after change returns.
func (g *Group) change(q request, answer func(err error, retry bool)) {
	if g.err != nil {
		answer(g.err, false)
		return
	}
	if g.satisfied(q) && (g.lead != nil || (q.verb < verbHost && !g.remote())) {
		g.succeed(answer)
		return
	}
	if g.lead == nil {
		answer(errNotLeader, true)
		return
	}
	if err := g.admissible(q); err != nil {
		answer(err, errors.As(err, new(notYet)))
		return
	}
	w := &waiter{request: q, since: g.ticks, answer: answer}
	g.waiters = append(g.waiters, w)
	g.proposeChange(w)
}

// succeed responds to a membership request that has taken effect. It updates Status first, because
// the caller may read that as soon as it has the response.
func (g *Group) succeed(answer func(err error, retry bool)) {
	g.publish()
	answer(nil, false)
}

// satisfied reports whether a requested change is already in effect. A request that is repeated
// after a lost response therefore succeeds.
func (g *Group) satisfied(q request) bool {
	m := g.members
	switch q.verb {
	case verbAdd, verbReaddress:
		return m.member(q.node) && m.addresses[q.node] == q.address
	case verbPromote:
		return m.voter(q.node)
	case verbRemove:
		return !m.member(q.node) && (slices.Contains(m.removed, q.node) || !g.system())
	case verbTransfer:
		return g.leader == q.node
	case verbHost:
		return m.member(q.node)
	case verbSwap:
		return m.voter(q.node) && !m.voter(q.other) && !m.joint()
	case verbDemote:
		return !m.voter(q.node) && !m.joint()
	case verbRetire:
		return !m.member(q.node)
	}
	return false
}

// admissible returns an error if a membership change is not allowed.
func (g *Group) admissible(q request) error {
	m := g.members
	switch q.verb {
	case verbAdd:
		if q.node == 0 || q.address == "" {
			return errors.New("a node needs an id above 0 and a peer address")
		}
		if m.member(q.node) {
			return fmt.Errorf("node %d is already a member, at %s: remove it first", q.node, m.addresses[q.node])
		}
	case verbPromote:
		if !m.learner(q.node) {
			return fmt.Errorf("node %d is not a learner of the cluster: add it first", q.node)
		}
		return g.caughtUp(q.node)
	case verbRemove:
		if !m.member(q.node) {
			return fmt.Errorf("node %d is not a member of the cluster", q.node)
		}
		if v := m.raft.GetVoters(); len(v) == 1 && v[0] == q.node {
			return fmt.Errorf("node %d is the last voter of the cluster: it cannot be removed", q.node)
		}
		// If the leader removed itself and then stopped, the others might never learn that the change is committed.
		if q.node == g.env.self {
			g.giveWay()
			return errLeaving
		}
	case verbTransfer:
		if !m.voter(q.node) {
			return fmt.Errorf("node %d is not a voter of the cluster", q.node)
		}
		if silent := g.env.silence(q.node); silent > g.env.electionTime() {
			return fmt.Errorf("node %d cannot lead: it has been unreachable for %v", q.node, silent.Round(time.Millisecond))
		}
	case verbReaddress:
		if !slices.Equal(m.raft.GetVoters(), []uint64{q.node}) {
			return fmt.Errorf("node %d is not the only voter: its address cannot be changed", q.node)
		}
	case verbHost, verbSwap, verbDemote, verbRetire:
		return g.admissibleMove(q)
	default:
		return fmt.Errorf("unknown membership change %d from a newer version: upgrade this node", q.verb)
	}
	return nil
}

// caughtUp returns nil if a learner is replicating normally, so that it would not delay commits as
// a voter.
func (g *Group) caughtUp(node uint64) error {
	var err error = errCatchingUp
	g.raw.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		if id == node && p.State == tracker.StateReplicate {
			err = nil
		}
	})
	return err
}

func (g *Group) proposeChange(w *waiter) {
	if w.verb == verbTransfer {
		g.raw.TransferLeader(w.node)
		return
	}
	if err := g.raw.ProposeConfChange(g.confChange(w.request)); err != nil {
		g.logger.Info("membership change postponed", "error", err)
	}
}

// checkWaiters responds to the membership requests that have taken effect.
func (g *Group) checkWaiters() {
	kept := g.waiters[:0]
	for _, w := range g.waiters {
		if g.satisfied(w.request) {
			g.succeed(w.answer)
		} else {
			kept = append(kept, w)
		}
	}
	clear(g.waiters[len(kept):])
	g.waiters = kept
}

// tickWaiters times out membership requests, and proposes pending ones again, because Raft drops a
// change while another is in progress.
func (g *Group) tickWaiters() {
	if len(g.waiters) == 0 {
		return
	}
	g.checkWaiters()
	t := uint64(g.env.opts.ElectionTicks)
	kept := g.waiters[:0]
	for _, w := range g.waiters {
		switch age := g.ticks - w.since; {
		case w.verb == verbTransfer && age > t: // a transfer is not retried, because Raft drops proposals during it
			w.answer(fmt.Errorf("the leadership transfer to node %d timed out", w.node), false)
			continue
		case age > 4*t:
			w.answer(errUnfinished, true)
			continue
		case age > 0 && age%t == 0 && g.admissible(w.request) == nil:
			g.proposeChange(w)
		}
		kept = append(kept, w)
	}
	clear(g.waiters[len(kept):])
	g.waiters = kept
}

func (g *Group) failWaiters() {
	for _, w := range g.waiters {
		w.answer(errLostLeading, true)
	}
	g.waiters = nil
}
