package standby

import (
	"context"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/site/roster"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/diskspace"
	"github.com/understudy-mq/understudy/link"
)

// ReaderName is a standby's name on its primary. All nodes of the standby use the same one.
func ReaderName(cluster string) string { return roster.ReaderPrefix + cluster }

// replica adapts a group to link.Replica. The group may be stored only on other nodes, or not be
// open yet.
type replica struct {
	set   *groups.Set
	group uint64
	disk  *diskspace.Account // nil keeps no room
}

// Standing implements link.Replica.
func (r *replica) Standing() link.Standing { return standing(r.set, r.group) }

// addedLater reports whether a group began after the cluster's promotion, and was never a standby.
func addedLater(set *groups.Set, group uint64) bool {
	return set.Link(groups.System).Role == core.RolePromoted && set.Known(group) && !set.Status(group).Standby &&
		set.Link(group).Role == core.RolePrimary
}

// Serving reports whether a group of a promoted cluster no longer replays the former primary.
func Serving(set *groups.Set, group uint64) bool {
	return set.Link(group).Role == core.RolePromoted || addedLater(set, group)
}

func standing(set *groups.Set, group uint64) link.Standing {
	l := set.Link(group)
	st := link.Standing{
		Role: link.Role(l.Role.String()), Leads: set.Leads(group), Remote: true, Generation: l.Generation,
		Source: l.Source, SourceGeneration: l.SourceGeneration, Position: l.Position,
		Switch: l.Switch, Accepted: l.SwitchState == core.SwitchAccepted, Cancelled: l.SwitchState == core.SwitchCancelled,
		Undone: l.SourceFence.Cancelled, Revived: l.Revived(),
	}
	if r, ok := set.Local(group); ok {
		_, st.Stamp = r.State.Link()
		st.Remote = false
	}
	if l.Role == core.RolePrimary && addedLater(set, group) {
		st.Added, st.Position = true, entry.Origin()
	}
	if l.Role == core.RolePromoted {
		st.Stamp = l.Stamp
	}
	if l.Diverged != 0 {
		st.Diverged = fmt.Sprintf("the states of the primary and this standby differ after entry %d: one of them is damaged; "+
			"the standby needs a new copy of the data", l.Diverged)
	}
	if l.SourceFence.Fenced {
		st.Fence = l.SourceFence.Switch
	}
	return st
}

// Replay implements link.Replica. Every entry of a primary or a backup passes through it.
func (r *replica) Replay(entries []entry.Replay) error {
	entries, postponed := r.replayable(entries)
	if err := r.forwardWithinRoom(entries); err != nil || postponed == nil {
		return err
	}
	return postponed
}

func (r *replica) forward(entries []entry.Replay) error {
	if len(entries) == 0 {
		return nil
	}
	envelopes := make([][]byte, len(entries))
	for i := range entries {
		envelopes[i] = entry.AppendReplay(nil, &entries[i])
	}
	g, err := r.set.Raft(r.group)
	if err != nil {
		return err
	}
	return g.Replay(entries[0].Position.Index, envelopes)
}

// Wait implements link.Replica.
func (r *replica) Wait(ctx context.Context, index uint64) {
	_ = r.set.Await(ctx, r.group, func() bool { return r.set.Link(r.group).Position.Index >= index })
}

// standbyCluster adapts the cluster to link.Cluster.
type standbyCluster struct{ s *Site }

var _ link.Cluster = standbyCluster{}

func (c standbyCluster) ID() string { return c.s.o.Node.ClusterID() }

func (c standbyCluster) Groups() []uint64 { return c.s.groups.AwaitListed() }

func (c standbyCluster) Standing(group uint64) link.Standing { return standing(c.s.groups, group) }

// Propose implements link.Cluster.
func (c standbyCluster) Propose(group uint64, cmd entry.Command) error {
	return c.s.groups.ProposeLocal(group, cmd)
}

// Waits implements link.Cluster.
func (c standbyCluster) Waits() bool {
	return slices.ContainsFunc(c.s.groups.All(), func(g uint64) bool {
		return c.s.groups.Status(g).Standby && c.s.groups.Link(g).Role == core.RolePrimary
	})
}

// Begins implements link.Cluster.
func (c standbyCluster) Begins(group uint64) link.Beginning {
	if b, ok := seeded(c.s.dir, group); ok {
		return b
	}
	return link.Beginning{At: entry.Origin(), Fingerprint: core.EmptyFingerprint()}
}

// Hosts implements link.Cluster. It returns this node's address until the others are known.
func (c standbyCluster) Hosts() []string {
	if hosts := c.s.o.Node.Hosts(); len(hosts) > 0 {
		return hosts
	}
	return []string{c.s.o.Node.ClientAddress()}
}
