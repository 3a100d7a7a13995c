package vhostrestore

import (
	"context"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
)

// Options configure Run.
type Options struct {
	Vhost string // the name in the backup
	As    string // the new name; "" restores the vhost in place, with its permissions
	// Replace allows a restore in place to delete the present vhost of the name, which Plan.Replaces describes.
	Replace bool
	Past    standby.Past
	Backup  string    // the ID of the backup that Past reads
	At      time.Time // the time at which Past ends
	// Scratch configures the replay of the backup. Config.Data must be an empty directory.
	Scratch node.Options
	// Call sends a request to the cluster's admin API, and decodes the response unless that is nil.
	// Run repeats the request after an api.Unavailable or a transient error.
	Call func(ctx context.Context, method, path string, request, response any) error

	Expire bool // see core.Salvage
	DryRun bool // return the plan, and change nothing

	// Planned is called before the cluster is changed. An error ends the restore. May be nil.
	Planned func(*Plan) error
	// Activity receives a description of the present step. May be nil.
	Activity func(string)
}

// Run restores a vhost, and returns the plan that it has carried out.
func Run(ctx context.Context, o Options) (plan *Plan, err error) {
	u := &upload{o: o, id: uuid.NewString()}
	if err := u.aim(ctx); err != nil {
		return nil, err
	}
	u.show("replaying the backup")
	err = node.Examine(ctx, node.RestoreOptions{Options: o.Scratch, Past: o.Past}, func(set *groups.Set) error {
		found, err := find(set, o)
		if err != nil {
			return err
		}
		if err := u.aim(ctx); err != nil { // the replay may have taken hours
			return err
		}
		plan = newPlan(found, o)
		if err := u.planInPlace(ctx, found, plan); err != nil {
			return err
		}
		if o.Planned != nil {
			err = o.Planned(plan)
		}
		if err != nil || o.DryRun {
			return err
		}
		return u.run(ctx, found, plan)
	})
	return plan, err
}

// run registers the new vhost, sends its items, and lets it replace the present one.
func (u *upload) run(ctx context.Context, found *found, plan *Plan) error {
	begin := u.request()
	begin.Description = fmt.Sprintf("restored from vhost '%s' as of %s", u.o.Vhost, u.o.At.UTC().Format(time.RFC3339))
	begin.Tags = found.registered.Tags
	begin.DefaultQueueType = found.registered.QueueType
	if begin.InPlace {
		begin.Description = found.registered.Description
	}
	if begin.InPlace && u.present == nil {
		begin.Grants = found.grants
	}
	if err := u.post(ctx, u.path(), begin, nil); err != nil {
		return err
	}
	u.total = plan.total()
	err := found.items(ctx, func(item []byte, messages int) error { return u.add(ctx, item, messages) })
	if err == nil {
		err = u.finish(ctx)
	}
	if err == nil {
		err = u.setBudget(ctx, found.budget)
	}
	if err == nil && u.present != nil {
		u.show("replacing the vhost")
		replacement := api.VhostReplacement{ID: u.id, Replaces: u.present.ID}
		err = u.post(ctx, adminclient.VhostPath(u.o.Vhost)+"/restore/replace", replacement, nil)
	}
	remedy := "understudy vhosts delete " + safetext.ShellOperand(u.name)
	switch {
	case err != nil && u.present != nil:
		return fmt.Errorf("%w. While vhost '%s' is listed, it has not replaced vhost '%s'. Delete it before you repeat the restore: %s",
			err, u.name, u.o.Vhost, remedy)
	case err != nil:
		return fmt.Errorf("%w. Unless vhost '%s' is listed as running, it is incomplete and refuses clients. "+
			"Delete it before you repeat the restore: %s", err, u.name, remedy)
	case begin.InPlace:
		plan.NotAdmitted, _ = u.notAdmitted(ctx, found) // the restore has succeeded, even if this question fails
	}
	return nil
}
