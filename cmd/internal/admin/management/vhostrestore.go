package management

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/understudy-mq/understudy/cmd/internal/access/accounts"
	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
)

// restorePartMax limits the items of one request of a restore, in bytes.
const restorePartMax = 4 << 20

// restoringTimeout is how long a group without a quorum can delay the listing of a restored vhost.
const restoringTimeout = time.Second

var restoreProgress = groups.NewQuery("restore-progress", (*core.View).RestoreProgress)

// BeginVhostRestore registers a vhost that refuses clients until its restore from a backup is
// complete. Unless the restore is in place, it gives the caller all permissions in it.
func (c *Cluster) BeginVhostRestore(ctx context.Context, by, name string, x api.NewVhostRestore) error {
	cmd := entry.VhostPut{ID: x.ID, Name: name, Groups: uint64(len(c.groups.Data())), Owner: accounts.LocalCaller(ctx, by)}
	about := api.NewVhost{Description: &x.Description, Tags: &x.Tags, DefaultQueueType: &x.DefaultQueueType}
	if id, err := uuid.Parse(x.ID); err != nil || id.String() != x.ID {
		return errors.New("id must be a UUID")
	}
	if err := accounts.CheckName("vhost name", name); err != nil {
		return err
	}
	if err := describe(&cmd, core.RegisteredVhost{}, about); err != nil {
		return err
	}
	if err := c.groups.ReadOnly(); err != nil {
		return err
	}
	if v, exists := c.accounts.Vhost(name); exists && v.ID != x.ID {
		return cmp.Or(c.checkRestored(v), error(api.Conflict{Err: fmt.Errorf("vhost '%s' already exists: choose another name", name)}))
	}
	var err error
	if x.Replaces != "" {
		cmd.Name, err = c.replaceable(ctx, x.Replaces) // the placement rules see the final name
	}
	if err != nil || x.DryRun {
		return err
	}
	if _, err := c.placeVhost(ctx, &cmd, about, false); err != nil {
		return err
	}
	cmd.Name = name
	if x.InPlace {
		cmd.Owner = ""
	}
	e, err := c.accounts.Propose(ctx, func(request uint64) entry.Command {
		cmd.Request = request
		return &entry.RestorePut{VhostPut: cmd}
	})
	switch {
	case err != nil:
		return err
	case e.Kind == core.EffectRefused:
		return api.Conflict{Err: errors.New(e.Text)}
	}
	c.scoped(ctx).audit.Keep(audit.Event{Event: "vhost_restore_started", By: by, Vhost: name, Text: "id: " + x.ID + ", " + x.Description})
	c.reportVhost(by, cmd.Owner, name, e.Count > 0)
	return c.accounts.Regrant(ctx, by, name, x.Grants)
}

func (c *Cluster) registered(id string) (v core.RegisteredVhost) {
	c.groups.View(groups.System, func(m *core.View) { v = m.RegisteredVhostByID(id) })
	return v
}

// replaceable returns the name of the vhost with an id, or the reason why no restore can replace it.
func (c *Cluster) replaceable(ctx context.Context, id string) (name string, err error) {
	switch v := c.registered(id); {
	case !feature.RestoreInPlace.In(c.groups.Level(groups.System)):
		err = errors.New("a vhost can be replaced only after the upgrade is finalized: see understudy upgrade status, or restore with --as")
	case v.ID == "" || v.Deleted:
		err = errors.New("the vhost that was to be replaced has been deleted meanwhile")
	case v.Protected:
		err = fmt.Errorf("vhost '%s' is protected from deletion: lift the protection, or restore with --as", v.Name)
	default:
		return v.Name, c.checkModeLasts(ctx, v)
	}
	return "", api.Conflict{Err: err}
}

// ReplaceVhost deletes a vhost, and gives its name, permissions and replication mode to a completely restored one.
// It may be repeated.
func (c *Cluster) ReplaceVhost(ctx context.Context, by, name string, x api.VhostReplacement) error {
	if err := c.groups.ReadOnly(); err != nil {
		return err
	}
	if err := c.catchUpWith(ctx, groups.System); err != nil {
		return err
	}
	v, old := c.registered(x.ID), c.registered(x.Replaces)
	if old.Name != name || !v.Restored || v.ID == old.ID {
		return api.Conflict{Err: fmt.Errorf("nothing was replaced: id must be that of a restored vhost, and replaces that of vhost '%s'", name)}
	}
	if v.Name != name {
		if err := c.registerReplacement(ctx, by, v, old); err != nil {
			return err
		}
		v.Name = name
	}
	if err := c.deleteInGroups(ctx, old); err != nil {
		return err
	}
	return c.updateInGroups(ctx, v)
}

// registerReplacement lets v replace old in the registry, once no failover can leave v incomplete.
func (c *Cluster) registerReplacement(ctx context.Context, by string, v, old core.RegisteredVhost) error {
	if _, err := c.replaceable(ctx, old.ID); err != nil {
		return err
	}
	if err := c.catchUpWith(ctx, v.Group); err != nil {
		return err
	}
	if err := c.checkRestored(v); err != nil {
		return err
	}
	if !feature.RestoreInPlace.In(c.groups.Level(v.Group)) {
		return api.Unavailable{Err: fmt.Errorf("group %d has not finalized the upgrade yet", v.Group)}
	}
	if err := c.carryMode(ctx, by, v, old); err != nil {
		return err
	}
	if err := c.o.Relocator.AwaitStandbys(ctx, groups.System, v.Group); err != nil {
		return api.Unavailable{Err: err}
	}
	if err := c.checkSameMode(ctx, v, old); err != nil {
		return err
	}
	e, err := c.accounts.Propose(ctx, func(request uint64) entry.Command {
		return &entry.RestoreReplace{Request: request, ID: v.ID, Replaced: old.ID}
	})
	switch {
	case err != nil:
		return err
	case e.Kind == core.EffectRefused:
		return api.Conflict{Err: errors.New(e.Text)}
	}
	c.scoped(ctx).audit.Keep(audit.Event{Event: "vhost_replaced", By: by, Vhost: old.Name, Text: "id: " + old.ID + ", new id: " + v.ID})
	c.o.Events.VhostDeleted(by, v.Name)
	c.o.Events.VhostDeleted(by, old.Name)
	c.reportVhost(by, "", old.Name, true)
	return nil
}

// ContinueVhostRestore adds items to a vhost that is being restored, and returns the progress. It
// changes nothing unless the part continues the items that the vhost has.
func (c *Cluster) ContinueVhostRestore(
	ctx context.Context, by, name string, x api.VhostRestorePart,
) (none api.VhostRestoreProgress, err error) {
	if len(x.Items) == 0 || len(x.Items) > restorePartMax {
		return none, fmt.Errorf("items must have from 1 to %d bytes", restorePartMax)
	}
	v, err := c.restoredVhost(ctx, name, x.ID)
	if err != nil {
		return none, err
	}
	c = c.scoped(ctx)
	now := askGroup(c, v, restoreProgress, v.ID)
	if now.Items != x.First { // this node may be behind the one that took the last part
		if err := c.catchUpWith(ctx, v.Group); err != nil {
			return none, err
		}
		now = askGroup(c, v, restoreProgress, v.ID)
	}
	if err := c.Err(); err != nil {
		return none, err
	}
	if now == (core.RestoreProgress{Items: x.First}) {
		if now, err = c.addRestorePart(ctx, by, v, x); err != nil {
			return none, err
		}
	}
	if now.Refusal != "" {
		return none, api.Conflict{Err: fmt.Errorf("item %d of the restore is refused: %s", now.Items, now.Refusal)}
	}
	return api.VhostRestoreProgress{Items: now.Items, Done: now.Done}, nil
}

// catchUpWith makes later queries of a group show everything that it has committed.
func (c *Cluster) catchUpWith(ctx context.Context, group uint64) error {
	ctx, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	if _, err := c.groups.CatchUp(ctx, group); err != nil {
		return api.Unavailable{Err: fmt.Errorf("group %d does not respond: check that it has a quorum", group)}
	}
	return nil
}

// restoredVhost returns the vhost that a restore has registered.
func (c *Cluster) restoredVhost(ctx context.Context, name, id string) (core.RegisteredVhost, error) {
	v, _ := c.accounts.Vhost(name)
	if v.ID != id { // another node may have registered it a moment ago
		if err := c.catchUpWith(ctx, groups.System); err != nil {
			return v, err
		}
		c.accounts.Refresh()
		v, _ = c.accounts.Vhost(name)
	}
	if v.ID != id || !mayBeRestoring(v) {
		return v, api.Conflict{Err: fmt.Errorf("vhost '%s' has no such restore: it was deleted, or lost in a failover", name)}
	}
	return v, c.groups.ReadOnly()
}

func (c *Cluster) addRestorePart(
	ctx context.Context, by string, v core.RegisteredVhost, x api.VhostRestorePart,
) (now core.RestoreProgress, err error) {
	if err := c.publishersBlocked(v.Name); err != nil {
		return now, err
	}
	vhost := entry.VhostCreate{ID: v.ID, Name: v.Name, QueueType: v.QueueType}
	part := &entry.RestorePart{VhostCreate: vhost, First: x.First, Items: x.Items}
	add := func() error {
		return c.controlGroup(ctx, v.Group, part, func(c *Cluster) bool {
			now = askGroup(c, v, restoreProgress, v.ID)
			return now != core.RestoreProgress{Items: x.First}
		})
	}
	if core.RestoreEnds(x.Items) { // a restored policy may let the vhost confirm alone
		err = c.o.Link.ChangeMode(ctx, add)
	} else {
		err = add()
	}
	if err == nil && now.Done {
		c.audit.Keep(audit.Event{Event: "vhost_restored", By: by, Vhost: v.Name, Text: "id: " + v.ID})
	}
	return now, err
}

// mayBeRestoring reports whether a vhost's data group must be asked if its restore is complete. Only
// a complete vhost can begin to move.
func mayBeRestoring(v core.RegisteredVhost) bool { return v.Restored && v.Relocation.Record == "" }

// restoring reports whether a vhost's restore is incomplete. It returns an error if the vhost's group
// does not answer.
func (c *Cluster) restoring(v core.RegisteredVhost) (bool, error) {
	if !mayBeRestoring(v) {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), restoringTimeout)
	defer cancel()
	now, err := restoreProgress.Ask(ctx, c.groups, v.Group, v.ID)
	if err != nil {
		return false, api.Unavailable{Err: err}
	}
	return !now.Done, nil
}

// checkRestored returns an error unless a vhost is complete.
func (c *Cluster) checkRestored(v core.RegisteredVhost) error {
	incomplete, err := c.restoring(v)
	if incomplete {
		return api.Conflict{Err: fmt.Errorf("the restore of vhost '%s' is incomplete: wait for its end, or delete the vhost", v.Name)}
	}
	return err
}
