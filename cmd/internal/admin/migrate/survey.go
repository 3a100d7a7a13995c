package migrate

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge/migration"
)

// Leftovers lists the messages that are still at a broker and cannot be moved, each with its remedy.
type Leftovers struct {
	Broker string
	Stuck  []string
}

func (r Leftovers) Error() string {
	return r.Broker + " is not empty, so do not stop it yet: " + strings.Join(r.Stuck, "; ")
}

// identify finds out which product From is, and checks that its listings will be complete.
func (f *Follow) identify(ctx context.Context) error {
	var me api.Whoami
	if err := f.From.read(ctx, "/api/whoami", &me); err != nil {
		return fmt.Errorf("--finish needs RabbitMQ's management API (--from-admin): %w", err)
	}
	if !slices.Contains(me.Tags, api.TagAdministrator) {
		return fmt.Errorf("user '%s' is not a RabbitMQ administrator, and may not see all queues and clients: use an administrator in --from", me.Name)
	}
	ours, err := f.From.isUnderstudy(ctx)
	if ours {
		f.emptied = "Understudy at " + f.From.Broker.Address()
	}
	return err
}

func (p Peer) isUnderstudy(ctx context.Context) (bool, error) {
	var about struct{ Node string }
	err := p.read(ctx, "/api/overview", &about)
	return strings.HasPrefix(about.Node, "understudy@"), err
}

// migrations lists those of a vhost, or of all for "". RabbitMQ has none. Unless needsAPI
// is set, a broker without a management API counts as RabbitMQ.
func (p Peer) migrations(ctx context.Context, vhost string, needsAPI bool) (rows []api.Migration, err error) {
	path := "/api/migrations"
	if vhost != "" {
		path += "?vhost=" + url.QueryEscape(vhost) // the other vhosts may be unavailable
	}
	if err = p.read(ctx, path, &rows); err == nil || errors.As(err, new(api.NotFound)) {
		return rows, nil
	}
	if ours, unknown := p.isUnderstudy(ctx); ours || (unknown != nil && needsAPI) {
		return nil, err
	}
	return nil, nil
}

// refuseCopies keeps the copies of a trial from being forwarded as real messages.
func (f *Follow) refuseCopies(ctx context.Context) error {
	local, err := f.To.Vhosts(ctx)
	if err != nil {
		return err
	}
	for _, end := range []struct {
		Peer
		only     string
		needsAPI bool
	}{{f.From, f.only(), false}, {f.To, f.targetOf(f.only(), local), true}} {
		rows, err := end.migrations(ctx, end.only, end.needsAPI)
		if errors.As(err, new(api.Unavailable)) {
			return fmt.Errorf("cannot check that %s has no copies of a trial: %w", end.Broker.Address(), err)
		}
		if err != nil { // the command has never needed the tag monitoring
			f.Note(fmt.Sprintf("%s may have copies of a trial, which would be forwarded too: %v", end.Broker.Address(), err))
		}
		for _, m := range rows {
			if m.IsTrial() && (end.only == "" || end.only == m.Vhost) {
				return fmt.Errorf("vhost '%s' at %s has the copies of a trial: first run understudy migrate stop --purge", m.Vhost, end.Broker.Address())
			}
		}
	}
	return nil
}

// remainder lists the clients and messages in all vhosts of From, also in those that are not migrated.
func (f *Follow) remainder(ctx context.Context) (all migration.Remainder) {
	vhosts, err := f.From.Vhosts(ctx)
	if err != nil {
		all.Pending = []string{fmt.Sprintf("its state is unknown (--from-admin): %v", err)}
	}
	for _, vhost := range vhosts {
		r := f.From.end(vhost).Remainder(ctx, true, func(queue string) string {
			if m := f.migrations[vhost]; m != nil {
				return m.Obstacle(queue)
			}
			return f.excluded[vhost]
		})
		all.Pending = append(all.Pending, r.Pending...)
		all.Stuck = append(all.Stuck, r.Stuck...)
	}
	return all
}

func (f *Follow) describe(r migration.Remainder) string {
	if len(r.Pending)+len(r.Stuck) == 0 {
		return f.Emptied() + " is empty; waiting to see that it stays so."
	}
	return "At " + f.Emptied() + ": " + strings.Join(slices.Concat(r.Pending, r.Stuck), "; ") + "."
}
