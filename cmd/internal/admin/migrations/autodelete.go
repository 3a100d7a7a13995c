package migrations

import (
	"context"
	"fmt"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/accounts"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/namefilter"
)

// remoteTimeout is how long the start of a migration waits for RabbitMQ's list of queues.
const remoteTimeout = 20 * time.Second

// refuseAutoDelete refuses a migration that selects durable auto-delete queues, because their consumers cannot
// move in any order without a loss.
func (s *Service) refuseAutoDelete(ctx context.Context, by, vhost string, x api.NewMigration) error {
	names, err := s.catalog(vhost).DurableAutoDelete(ctx)
	if err != nil {
		return api.Unavailable{Err: err}
	}
	remote, err := s.remoteAutoDelete(ctx, accounts.ActingUser(ctx, by), vhost, x)
	if err != nil {
		return fmt.Errorf("cannot check RabbitMQ for durable auto-delete queues: %w; correct --from or --from-admin, "+
			"or skip this check with --allow-auto-delete", err)
	}
	filter, err := namefilter.New(x.Queues)
	if err != nil {
		return err
	}
	for _, name := range append(names, remote...) {
		if filter.Matches(name) {
			return fmt.Errorf("queue '%s' in vhost '%s' is durable and auto-delete, so it can lose messages if it has consumers at both "+
				"brokers: declare such queues with x-expires instead, or add --allow-auto-delete and stop their consumers at one broker "+
				"before you start them at the other; understudy migrate check lists them", name, vhost)
		}
	}
	return filter.Err()
}

func (s *Service) remoteAutoDelete(ctx context.Context, owner, vhost string, x api.NewMigration) ([]string, error) {
	there, _, release, err := s.ends(vhost, owner, x)
	if err != nil {
		return nil, err
	}
	defer release()
	ctx, cancel := context.WithTimeout(ctx, remoteTimeout)
	defer cancel()
	return there.Catalog.DurableAutoDelete(ctx)
}
