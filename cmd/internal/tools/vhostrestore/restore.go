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
)

// Options configure Run.
type Options struct {
	Vhost string // the name in the backup
	As    string // the new name
	Past  standby.Past
	At    time.Time // the time at which Past ends
	// Scratch configures the replay of the backup. Config.Data must be an empty directory.
	Scratch node.Options
	// Post sends a request to the cluster's admin API, and decodes the response unless that is nil.
	// Run repeats the request after an api.Unavailable or a transient error.
	Post func(ctx context.Context, path string, request, response any) error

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
	if err := u.o.Post(ctx, u.path(), api.NewVhostRestore{ID: u.id, DryRun: true}, nil); err != nil {
		return nil, err
	}
	u.show("replaying the backup")
	err = node.Examine(ctx, node.RestoreOptions{Options: o.Scratch, Past: o.Past}, func(set *groups.Set) error {
		found, err := find(set, o)
		if err != nil {
			return err
		}
		plan = newPlan(found, o)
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

// run registers the new vhost, and sends its items.
func (u *upload) run(ctx context.Context, found *found, plan *Plan) error {
	begin := api.NewVhostRestore{
		ID:               u.id,
		Description:      fmt.Sprintf("restored from vhost '%s' as of %s", u.o.Vhost, u.o.At.UTC().Format(time.RFC3339)),
		Tags:             found.registered.Tags,
		DefaultQueueType: found.registered.QueueType,
	}
	if err := u.post(ctx, u.path(), begin, nil); err != nil {
		return err
	}
	u.total = plan.total()
	err := found.salvage.Items(store{ctx, found.set}, func(item []byte, messages int) error { return u.add(ctx, item, messages) })
	if err == nil {
		err = u.finish(ctx)
	}
	if err != nil {
		return fmt.Errorf("%w. Unless vhost '%s' is listed as running, it is incomplete and refuses clients. "+
			"Delete it before you repeat the restore: understudy vhosts delete %s", err, u.o.As, safetext.ShellOperand(u.o.As))
	}
	return nil
}
