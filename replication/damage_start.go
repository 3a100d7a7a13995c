package replication

import (
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/replication/log"
)

// tolerance returns the rules by which the log is opened in spite of damage, or nil.
func (n *Node) tolerance() *log.Tolerance {
	if n.opts.Damage == nil {
		return nil
	}
	applied := func(group uint64) (index, term uint64) {
		m := n.opts.Machines[group]
		if index, term = m.Applied(); m.Conf() == nil || index <= firstIndex {
			return 0, 0 // bootstrap completes the log of such a state
		}
		return index, term
	}
	marks := syncMarks{opts: &n.opts, groups: map[uint64]syncMark{}}
	_ = marks.load() // open reports the error
	lost := slices.DeleteFunc(slices.Clone(n.opts.Groups), func(id uint64) bool { return marks.of(id) != markLost })
	return &log.Tolerance{Groups: n.opts.Groups, Lost: lost, Applied: applied, Accept: n.acceptLoss}
}

// acceptLoss decides whether the node may start with a log that has lost records. The replicas must
// then not vote until they have caught up.
func (n *Node) acceptLoss(loss log.Loss) error {
	shared := slices.DeleteFunc(slices.Clone(n.opts.Groups), n.votesAlone)
	switch {
	case len(shared) < len(n.opts.Groups) && (!loss.Uncertain || loss.Unusable != nil):
		return fmt.Errorf("%w: %w", loss.Cause, damage.ErrNoCopy)
	case loss.Unusable != nil:
		return fmt.Errorf("%w: %w", loss.Cause, damage.ErrUnusable)
	}
	if len(shared) > 0 && n.opts.MayLoseEnd != nil {
		if err := n.opts.MayLoseEnd(shared); err != nil {
			return fmt.Errorf("%w: %w", loss.Cause, err)
		}
	}
	n.opts.Damage.Fixed(n.opts.Dir, loss.Cause)
	if len(shared) == 0 {
		return nil
	}
	return MarkLost(n.opts.FS, n.opts.Dir, shared...)
}

// votesAlone reports whether a group's stored membership has this node as its only voter.
func (n *Node) votesAlone(group uint64) bool {
	m, err := decodeMembership(n.opts.Machines[group].Conf())
	return err == nil && m.alone() && m.voter(n.opts.NodeID)
}

// checkReplay returns an error if a group without other members could not replay its log.
func (n *Node) checkReplay() error {
	if n.log.Damaged() == nil {
		return nil
	}
	for _, id := range n.opts.Groups {
		l := n.log.Group(id)
		last, _ := l.LastIndex()
		first, _ := l.FirstIndex()
		applied, _ := n.opts.Machines[id].Applied()
		for next := max(first, applied+1); next <= last && n.votesAlone(id); {
			entries, err := l.Entries(next, last+1, sentEntriesBytes)
			if err != nil {
				return fmt.Errorf("%w: %w", err, damage.ErrNoCopy)
			}
			if slices.ContainsFunc(entries, changesMembers) {
				break // a new member may have the later entries
			}
			next += uint64(len(entries))
		}
	}
	return nil
}
