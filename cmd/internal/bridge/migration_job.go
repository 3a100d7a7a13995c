package bridge

import (
	"cmp"
	"context"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// A vhost's migration is the hidden parameter with this component and name.
const (
	ComponentMigration = "migration"
	MigrationName      = "rabbitmq"
)

// ComponentAgreed is that of the hidden parameters with the definitions on which a vhost and RabbitMQ last agreed.
const ComponentAgreed = "migration-agreed"

// MigrationJob gives Options.Migrate the definition and the status of a bridge.
type MigrationJob struct {
	Bridge
	w *worker
}

// MigrationBrokers returns the broker at a URI, and a vhost of this cluster, with the rights of a migration's owner.
func (s *Supervisor) MigrationBrokers(vhost, owner, uri string) (there, here Broker, err error) {
	here = Broker{world: &s.world, at: place{vhost: vhost}, by: caller{vhost: vhost, user: owner, title: MigrationTitle}}
	there, err = ParseBroker(uri, nil)
	there.world = here.world
	there.by = here.by
	there.by.sockets = &sockets{}
	return there.In(cmp.Or(there.Vhost(), vhost)), here, err
}

// Report sets the bridge's status.
func (j MigrationJob) Report(status api.Migration) {
	if j.w.setState(status.State, status.Reason) && status.State == Retrying {
		j.w.log.Warn("migration is interrupted", "reason", status.Reason)
	}
	j.w.counts.forwarded.Store(status.MovedHere + status.MovedThere)
	j.w.mu.Lock()
	defer j.w.mu.Unlock()
	j.w.status.Migration = &status
}

func (j MigrationJob) run(ctx context.Context, w *worker, _ int) error {
	return cmp.Or(w.s.o.Migrate(ctx, j), errDone)
}

func (MigrationJob) retries() time.Duration { return reconnectDelay }
