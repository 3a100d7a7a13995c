package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/vhosts"
	"github.com/understudy-mq/understudy/cmd/internal/site/failover/driver"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/session/auth"
)

const (
	formInterval  = 25 * time.Millisecond // the polling interval while the cluster forms
	proposalPause = 2 * time.Second       // the wait before an unapplied proposal is repeated
)

// form waits until the cluster has its id, first vhost and first user, and proposes them where this
// node leads. It then admits clients.
func (n *Node) form(ctx context.Context) {
	tick := time.NewTicker(formInterval)
	defer tick.Stop()
	var proposed proposal
	var waiting time.Time
	for {
		var changed <-chan struct{} // obtained before the state is read, so that no change is missed
		if g, err := n.groups.Raft(proposed.group); err == nil && !proposed.at.IsZero() {
			changed = g.Changed()
		}
		if err := errors.Join(n.learn(), n.loader.skipFirstLoad(n.groups.Node().HadAmnesia())); err != nil {
			n.o.Fatal(err)
			return
		}
		if _, unregistered := n.groups.Unregistered(); n.formed.Load() && !unregistered {
			n.meetOnce.Do(func() { close(n.met) })
			n.loadDefinitions(ctx)
		}
		err := n.Ready()
		if (err == nil || errors.Is(err, api.ErrDrained) || errors.Is(err, driver.ErrContested)) && !n.holdsClients() {
			n.loader.pending.Store(nil) // a standby gets its definitions from the primary
			n.logIgnoredDefaultUser()
			n.warnOfOpenGuest()
			if err == nil {
				_ = n.settings.SpreadRules(ctx) // for a new cluster's first clients; the task continues after a failure
			}
			n.admitClients()
			return
		}
		if n.servesInPart(&waiting) && !n.holdsClients() {
			n.admitClients()
		}
		switch {
		case n.holdsClients() && (err == nil || errors.Is(err, errSettling)): // this can last, and learn wakes every task
			task.Sleep(ctx, settleInterval)
		case n.groups.IsStandby():
			n.formStandby(&proposed)
		case !n.formed.Load():
			n.propose(&proposed)
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-tick.C:
		}
	}
}

// admitClients opens the node to clients, once.
func (n *Node) admitClients() {
	n.meetOnce.Do(func() { close(n.met) })
	n.served.Store(n.formed.Load())
	n.readyOnce.Do(func() {
		n.serveClients()
		close(n.ready)
	})
}

// learn updates the node from the groups' states. It returns an error if the cluster's id differs
// from the data directory's. A state that is still catching up is ignored: it may have an id that
// was replaced later.
func (n *Node) learn() error {
	behind := !n.groups.Registered(groups.System)
	if n.groups.IsStandby() {
		behind = !n.currentAsStandby(groups.System)
	}
	id := n.groups.ClusterID()
	if behind || id == "" {
		return nil
	}
	if err := n.setClusterID(id); err != nil {
		return err
	}
	if !n.groups.IsStandby() && servesFirstVhost(n.groups, n.cfg.DefaultVhost) && hasUsers(n.groups) {
		n.accounts.Refresh()
		n.formed.Store(true)
		n.groups.Changes().Notify()
	}
	return nil
}

// setClusterID records the cluster's id durably. It refuses to change it.
func (n *Node) setClusterID(id string) error {
	if err := n.dir.SetClusterID(id); err != nil {
		return err
	}
	n.clusterID.Store(&id)
	return nil
}

// proposal records the latest command that this node has proposed to form the cluster.
type proposal struct {
	kind  entry.Kind
	group uint64
	at    time.Time
}

// missing returns the next command that a forming cluster needs: its kind, its group, and a
// function that builds it. The commands are idempotent.
func (n *Node) missing() (kind entry.Kind, group uint64, command func() entry.Command) {
	if g, found := n.unraised(); found {
		return entry.KindLevelRaise, g, func() entry.Command { return &entry.LevelRaise{Level: uint8(n.levels.Reads())} }
	}
	switch {
	case n.groups.ClusterID() == "":
		return entry.KindClusterInit, groups.System, func() entry.Command { return &entry.ClusterInit{ID: uuid.NewString()} }
	case !servesFirstVhost(n.groups, n.cfg.DefaultVhost):
		return missingVhost(n.groups, n.cfg.DefaultVhost, n.cfg.NewVhostQueueType())
	}
	return entry.KindUserPut, groups.System, n.firstUser
}

// unraised returns a group of a new cluster that is below the newest feature level. Such a cluster has no older
// version to return to, so it does not wait for its members' reports.
func (n *Node) unraised() (group uint64, found bool) {
	if n.groups.ClusterID() != "" {
		return 0, false
	}
	ids := n.groups.All()
	i := slices.IndexFunc(ids, func(id uint64) bool { return n.groups.Level(id) < n.levels.Reads() })
	return uint64(max(i, 0)), i >= 0
}

// firstUser returns the command that creates a new cluster's administrator, with all permissions in
// the first vhost.
func (n *Node) firstUser() entry.Command {
	algorithm := n.cfg.HashAlgorithm()
	if n.o.QuickHash {
		algorithm = auth.AlgorithmSHA256
	}
	return &entry.UserPut{
		Name: n.cfg.DefaultUser, Hash: auth.Hash(algorithm, n.password), Algorithm: algorithm, Tags: n.firstUserTags(),
		FirstIn: n.cfg.DefaultVhost,
	}
}

// propose proposes the next command that a forming cluster needs, if this node leads that command's
// group and has caught up in all groups.
func (n *Node) propose(last *proposal) {
	if _, behind := n.groups.Unregistered(); behind {
		return
	}
	kind, group, command := n.missing()
	if kind == entry.KindUserPut && hasUsers(n.groups) { // the node has caught up since learn ran
		return
	}
	g, err := n.groups.Raft(group)
	justProposed := kind == last.kind && group == last.group && time.Since(last.at) < proposalPause
	if err != nil || g.Status().Leader != n.plan.Node || justProposed {
		return
	}
	if kind == entry.KindUserPut && n.noPassword != nil { // an earlier start had a password, but did not get this far
		n.o.Fatal(fmt.Errorf("the cluster has no user yet: %w", n.noPassword))
		return
	}
	if err := g.Control(entry.Append(nil, command())); err != nil {
		n.log.Debug("proposal refused", "group", group, "error", err)
		return
	}
	*last = proposal{kind, group, time.Now()}
}

// formStandby proposes a standby's cluster id if this node leads the system group. Everything else
// comes from the primary.
func (n *Node) formStandby(last *proposal) {
	g := n.groups.System().Raft()
	if n.groups.ClusterID() != "" || g.Status().Leader != n.plan.Node || time.Since(last.at) < proposalPause {
		return
	}
	id := n.dir.Identity().ClusterID // already set if the node started from an initial snapshot
	if id == "" {
		id = uuid.NewString()
	}
	if err := g.ControlLocal(entry.Append(nil, &entry.ClusterInit{ID: id})); err != nil {
		n.log.Debug("proposal refused", "group", groups.System, "error", err)
		return
	}
	last.at = time.Now()
}

// standbyReady returns nil if a standby's node is ready, and otherwise the reason. The node must
// have seen the cluster's id, because replication does not start without it.
func (n *Node) standbyReady() error {
	if id := n.groups.ClusterID(); id == "" || id != n.ClusterID() {
		return errors.New("the standby cluster is forming")
	}
	var behind []uint64
	for _, g := range n.groups.All() { // no early return, so that all groups ask their leaders at once
		if !n.mover.Arriving(g) && !n.currentAsStandby(g) {
			behind = append(behind, g)
		}
	}
	if len(behind) > 0 {
		return n.groups.NotServing(behind[0])
	}
	if !n.groups.IsStandby() && !n.hasStarted() { // the node has applied its promotion during this call
		return errForming
	}
	return nil
}

// currentAsStandby reports whether a standby's group has a leader and, on a starting node, whether
// the replica has caught up. Until then even the role may be outdated, because the rest of the log
// may have a promotion. A primary's node knows this from its registration; a standby's has none.
func (n *Node) currentAsStandby(group uint64) bool {
	g, err := n.groups.Raft(group)
	if err != nil {
		return false
	}
	status := g.Status()
	return status.Leader != 0 && (n.hasStarted() || status.Remote || g.CaughtUp())
}

// hasStarted reports whether the node has opened its ports to clients.
func (n *Node) hasStarted() bool {
	select {
	case <-n.ready:
		return true
	default:
		return false
	}
}

// ServeAsPromoted waits until the node serves as a primary. If the former primary was lost before
// its first vhost or user was replicated, they are created as in a new cluster.
func (n *Node) ServeAsPromoted(ctx context.Context) {
	var proposed proposal
	for {
		if err := n.learn(); err != nil {
			n.o.Fatal(err)
			return
		}
		if _, unregistered := n.groups.Unregistered(); n.formed.Load() && !unregistered {
			break
		}
		if !n.formed.Load() {
			n.propose(&proposed)
		}
		if !task.Sleep(ctx, formInterval) {
			return
		}
	}
	n.served.Store(true)
	n.log.Warn("this cluster was promoted and is now the primary")
}

// servesFirstVhost reports whether the first vhost exists, or existed and was deleted.
func servesFirstVhost(set *groups.Set, name string) bool {
	v, there, ever := registeredFirst(set, name)
	_, local := set.Local(v.Group)
	late := !local || !set.Registered(v.Group)
	moved := v.Relocation.Record != "" // a moved vhost is never created anew: see package relocate
	// The first user is made after the vhost.
	return ever && (!there || moved || (late && hasUsers(set)) || vhosts.IsHeld(set, v))
}

// registeredFirst returns the first vhost as the system group has it, and whether any vhost was
// ever registered.
func registeredFirst(set *groups.Set, name string) (v core.RegisteredVhost, there, ever bool) {
	set.View(groups.System, func(m *core.View) {
		if ever = m.VhostsVersion() > 0; ever {
			v, there = m.RegisteredVhost(name)
		}
	})
	return v, there, ever
}

func hasUsers(set *groups.Set) (has bool) {
	set.View(groups.System, func(m *core.View) { has = len(m.Users()) > 0 })
	return has
}

// missingVhost returns the next command that is needed to create the cluster's first vhost. In old
// data directories a data group has it although the system group does not.
func missingVhost(set *groups.Set, name, queueType string) (kind entry.Kind, group uint64, command func() entry.Command) {
	v, _, ever := registeredFirst(set, name)
	if ever {
		return entry.KindVhostCreate, v.Group, func() entry.Command { return vhosts.Create(v) }
	}
	if h, group := heldFirst(set); group != 0 {
		return entry.KindVhostFound, groups.System, func() entry.Command {
			return &entry.VhostFound{ID: h.ID, Name: h.Name, QueueType: h.QueueType, Group: group}
		}
	}
	return entry.KindVhostPut, groups.System, func() entry.Command {
		return &entry.VhostPut{ID: uuid.NewString(), Name: name, QueueType: queueType, Groups: uint64(len(set.Data())), First: true}
	}
}

// heldFirst searches the data groups for the first vhost, and returns it with its group, or group 0
// if none has it.
func heldFirst(set *groups.Set) (core.HeldVhost, uint64) {
	for group, list := range vhosts.HeldByGroup(set) {
		if i := slices.IndexFunc(list, func(h core.HeldVhost) bool { return h.Name == firstVhost }); i >= 0 {
			return list[i], group
		}
	}
	return core.HeldVhost{}, 0
}
