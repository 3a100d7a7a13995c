package migrations

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/admin/migrate"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/bridge/migration"
	"github.com/understudy-mq/understudy/internal/longlock"
)

// remote has the state that this node's migrations from one RabbitMQ share, so that the load on that broker does not grow
// with the number of its vhosts.
type remote struct {
	load  migration.Load
	users int // remotes.mu guards it

	mu     longlock.Mutex
	readAt time.Time
	there  *migrate.Examined
	here   api.Definitions
}

// remotes has each remote by the login and the URL of its management API.
type remotes struct {
	mu    sync.Mutex
	byKey map[[3]string]*remote
}

// join returns a migration's remote, and a function that the migration calls at its end.
func (all *remotes) join(there bridge.Broker, adminURL string) (r *remote, leave func()) {
	user, password := there.Login()
	key := [3]string{user, password, cmp.Or(adminURL, there.PlainAdminURL())}
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byKey == nil {
		all.byKey = map[[3]string]*remote{}
	}
	if all.byKey[key] == nil {
		all.byKey[key] = &remote{}
	}
	r = all.byKey[key]
	r.users++
	return r, func() {
		all.mu.Lock()
		defer all.mu.Unlock()
		r.users--
		if r.users == 0 {
			delete(all.byKey, key)
		}
	}
}

// review returns a function for migration.Options.Review. vhost is the one in this cluster.
func (s *Service) review(r *remote, there migration.End, vhost string) func(context.Context, time.Duration) (migration.Review, error) {
	defined := func(v api.DefinedVhost) bool { return v.Name == vhost }
	return func(ctx context.Context, ageMax time.Duration) (migration.Review, error) {
		r.mu.Lock()
		defer r.mu.Unlock()
		if time.Since(r.readAt) > ageMax || !slices.ContainsFunc(r.here.Vhosts, defined) {
			examined, err := migrate.Examine(func(path string) ([]byte, error) { return there.Catalog(ctx, migration.Listing(path)) })
			if err != nil {
				return migration.Review{}, err
			}
			c := s.o.Cluster.For(ctx)
			here := c.Definitions("")
			if c.Err() != nil {
				return migration.Review{}, c.Err()
			}
			r.there = examined
			r.here = here
			r.readAt = time.Now()
		}
		user, _ := there.Broker.Login()
		review := r.there.Review(there.Broker.Vhost(), user)
		review.Here = new(r.here)
		return review, nil
	}
}

// startAgeMax is the age up to which the start of a migration uses the listings of another. A command starts many vhosts in a row.
const startAgeMax = 5 * time.Second

// requireCarried refuses a migration with queues that it cannot carry, unless it accepts them.
func (s *Service) requireCarried(ctx context.Context, vhost, owner string, x api.NewMigration) error {
	from, _ := bridge.ParseBroker(x.From, nil) // it has been checked
	return migrate.RequireCarried(x, cmp.Or(from.Vhost(), vhost), func() (*migrate.Examined, error) {
		there, _, release, err := s.ends(vhost, owner, x)
		if err != nil {
			return nil, err
		}
		defer release()
		r, leave := s.remotes.join(there.Broker, x.FromAdmin)
		defer leave()
		_, err = s.review(r, there, vhost)(ctx, startAgeMax)
		r.mu.Lock()
		defer r.mu.Unlock()
		return r.there, err
	})
}
