package node

import (
	"context"
	"errors"
	"time"

	"github.com/google/uuid"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session"
)

// standbyReason is what clients of a standby are told.
const standbyReason = "standby, not promoted"

// readOnly is why callers of the admin API may change nothing here, nil if they may.
func (n *Node) readOnly() error {
	if n.groups.IsStandby() {
		return api.Unavailable{Err: errors.New(standbyReason + ": it takes what its source has")}
	}
	return nil
}

// formStandby proposes a standby's cluster id where this node leads the system group; everything else comes from the source.
func (n *Node) formStandby(last *proposal) {
	g := n.groups.System().Raft()
	if n.presentID() != "" || g.Status().Leader != n.cfg.NodeID || time.Since(last.at) < proposalPause {
		return
	}
	id := n.dir.Identity().ClusterID // a seed's is known beforehand
	if id == "" {
		id = uuid.NewString()
	}
	if err := g.ControlLocal(entry.Append(nil, &entry.ClusterInit{ID: id})); err != nil {
		n.log.Debug("proposal refused", "group", groups.System, "error", err)
		return
	}
	last.at = time.Now()
}

// standbyReady is Ready of a standby: it follows its source, or waits for it. What the groups' states say of the cluster's id has to
// have been taken note of (learn): without it nobody is asked for entries, and the groups that this node leads are attached to nothing.
func (n *Node) standbyReady() error {
	if id := n.presentID(); id == "" || id != n.ClusterID() {
		return errors.New("standby is forming")
	}
	for _, g := range n.groups.All() {
		if n.groups.Status(g).Leader == 0 {
			return errors.New("a group of the standby has no leader")
		}
	}
	return nil
}

// parkedMax bounds the clients that wait at a node for a promotion: fewer than there may be handshakes at a time
// (amqp.Options.HandshakesMax), so that those beyond it are still told where they are.
const parkedMax = 512

// admit keeps clients out once this cluster is fenced, also of groups that the fence has not come to yet; while it is a
// standby, unless they are to wait; and while the node does not hear what changes in what users may do.
func (n *Node) admit(ctx context.Context) error {
	if fence := n.groups.Link(groups.System).Fence; fence.Fenced {
		return &session.Error{Code: core.CodeConnectionForced, Text: fence.Reason()}
	}
	if err := n.park(ctx); err != nil {
		return err
	}
	if !n.groups.Registered(groups.System) {
		return &session.Error{Code: core.CodeConnectionForced, Text: errUnregistered.Error()}
	}
	return nil
}

// park refuses a standby's client, or has it wait until the cluster is no standby and this node serves.
func (n *Node) park(ctx context.Context) error {
	refusal := &session.Error{Code: core.CodeConnectionForced, Text: standbyReason}
	if n.groups.IsStandby() {
		if n.cfg.StandbyClients != config.ClientsPark {
			return refusal
		}
		defer n.linkage.parked.Add(-1)
		if n.linkage.parked.Add(1) > parkedMax {
			return refusal
		}
	}
	for n.groups.IsStandby() || n.promotedLately() {
		select {
		case <-n.groups.System().Raft().Changed():
		case <-time.After(formInterval):
		case <-ctx.Done():
			return refusal
		}
		if n.draining.Load() {
			return refusal
		}
	}
	return nil
}

// promotedLately says whether the cluster was promoted and this node has not served since: it is not registered in every group
// yet. Later it is as any other node: one that has lost a group's leader serves the others' vhosts, and lets nobody wait.
func (n *Node) promotedLately() bool {
	return !n.served.Load() && n.groups.Link(groups.System).Role == core.RolePromoted
}

// noUsersYet says whether this is a standby to which its source's users have not come: it cannot judge passwords.
func (n *Node) noUsersYet() bool { return n.groups.IsStandby() && n.accounts.Registry().Version() == 0 }
