package migration

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/bridge/migration/agreed"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	// PrefetchDefault is the limit on each queue's messages in flight, unless the operator sets another.
	PrefetchDefault = 1000
	// Connections is the number of a migration's connections to a vhost of RabbitMQ.
	Connections = 5
	// ShortTTL is the lifetime below which a message may expire before it is forwarded.
	ShortTTL = 5 * time.Second
	// CalmFor is how long a broker must stay empty before it can be left. It is far longer than the age of
	// RabbitMQ's statistics.
	CalmFor = time.Minute

	reconnectDelay = time.Second
	listingTimeout = time.Minute
)

// side is one of the two brokers.
type side int

const (
	there   side = iota // RabbitMQ
	here                // this cluster
	neither             // in place of a direction or an origin
)

var sides = [2]side{there, here}

func (s side) other() side { return 1 - s }

func (s side) String() string { return [...]string{"there", "here", ""}[s] }

// End is a vhost at one of the two brokers.
type End struct {
	Broker  bridge.Broker
	Catalog Catalog
	Name    string // names the broker in a sentence
}

// Options configure a Migration.
type Options struct {
	There, Here End
	Mode        string // such as api.MigrationMove
	Queues      string // a regular expression that selects queues; "" for all
	Prefetch    int
	// ID names the migration's own queues. The default is made of the cluster's id, which a failover changes.
	ID string
	// Paused, unless it is empty, is why the migration does not contact RabbitMQ, not even to stop.
	Paused string
	// ListRemainder adds the clients and messages of the broker that is being left to the status.
	ListRemainder bool
	// Records keeps the agreed definitions across restarts, and Run identifies this migration in them. Records may be nil.
	Records RecordStore
	Run     agreed.Run
	// Review checks the vhost, with data that is at most ageMax old. It may be nil.
	Review func(ctx context.Context, ageMax time.Duration) (Review, error)
	Owner  string // the user with whose rights Here is used
	// Load is shared by all migrations from There's broker. It may be nil.
	Load *Load
	// Report receives the status after each survey and each failure.
	Report func(api.Migration)
	Logger *slog.Logger
}

// Migration connects two vhosts.
type Migration struct {
	o       Options
	ends    [2]End
	moved   [2]atomic.Int64 // by destination
	current atomic.Pointer[pair]
}

// New returns a Migration, which does nothing until Run is called.
func New(o Options) *Migration {
	o.Prefetch = bridge.BoundPrefetch(cmp.Or(o.Prefetch, PrefetchDefault))
	o.Load = cmp.Or(o.Load, &Load{})
	o.Run = max(o.Run, agreed.Unwatched+1)
	return &Migration{o: o, ends: [2]End{o.There, o.Here}}
}

// Moved returns the number of messages that were forwarded, in both directions.
func (m *Migration) Moved() int64 { return m.moved[there].Load() + m.moved[here].Load() }

// Obstacle returns the reason why a queue's messages stay where they are until an operator acts, or "".
func (m *Migration) Obstacle(queue string) string {
	if p := m.current.Load(); p != nil {
		return p.obstacle(queue)
	}
	return ""
}

// Run migrates until ctx ends, and reconnects after any failure. It returns nil only in the modes that
// end a migration, once that is done.
func (m *Migration) Run(ctx context.Context) error {
	switch m.o.Mode {
	case api.MigrationStop:
		m.CleanUp(ctx, 3*bridge.SettleTimeout)
		return context.Cause(ctx)
	case api.MigrationTried:
		m.CleanUp(ctx, 3*bridge.SettleTimeout)
		return m.awaitNoCopies(ctx)
	}
	if m.o.Paused != "" {
		m.o.Report(m.status(bridge.Stopped, m.o.Paused))
		<-ctx.Done()
		return context.Cause(ctx)
	}
	for begun := time.Now(); ; {
		p, err := m.connect(ctx)
		if err == nil {
			m.current.Store(p)
			err = p.run(ctx)
			p.close()
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		state := bridge.Retrying
		if errors.Is(err, errLocked) && time.Since(begun) < bridge.SettleTimeout {
			state = bridge.Starting // the predecessor may still settle its messages
		}
		m.o.Report(m.status(state, err.Error()))
		task.Sleep(ctx, reconnectDelay)
	}
}

func (m *Migration) status(state, reason string) api.Migration {
	return api.Migration{Mode: m.o.Mode, State: state, Reason: reason, MovedHere: m.moved[here].Load(), MovedThere: m.moved[there].Load()}
}

// emptied returns the broker whose queues move even without a consumer.
func (m *Migration) emptied() side {
	switch m.o.Mode {
	case api.MigrationFinish:
		return there
	case api.MigrationReturn:
		return here
	}
	return neither
}

// CleanUp empties and deletes the migration's own queues at both brokers. It waits up to lockTimeout for a
// migration that is still stopping. The queues of an unreachable broker are left to expire.
func (m *Migration) CleanUp(ctx context.Context, lockTimeout time.Duration) {
	if m.o.Paused != "" {
		return // the original cluster may still use them
	}
	p, err := m.connect(ctx)
	for end := time.Now().Add(lockTimeout); errors.Is(err, errLocked) && time.Now().Before(end); {
		task.Sleep(ctx, probeInterval)
		p, err = m.connect(ctx)
	}
	if err == nil {
		err = p.deleteOwnQueues(ctx)
		p.close()
	}
	if err != nil && ctx.Err() == nil {
		m.o.Logger.Warn("migration leaves its queues to expire", "reason", err)
	}
}

// awaitNoCopies returns once this cluster's vhost has no messages, which a later migration would take for
// RabbitMQ's own.
func (m *Migration) awaitNoCopies(ctx context.Context) error {
	for {
		status := m.status(bridge.Running, "")
		n, err := m.o.Here.Catalog.Messages(ctx)
		switch {
		case err != nil:
			status = m.status(bridge.Retrying, err.Error())
		case n == 0:
			return nil
		default:
			status.Remaining = []string{fmt.Sprintf("this cluster still has %s of the trial", messages(n))}
		}
		m.o.Report(status)
		if !task.Sleep(ctx, surveyInterval) {
			return context.Cause(ctx)
		}
	}
}
