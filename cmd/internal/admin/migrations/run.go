package migrations

import (
	"context"
	"encoding/json"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/bridge/migration"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	suspendTimeout = 3 * time.Second
	pollInterval   = 10 * time.Millisecond
)

// runs tracks the migrations that run on this node.
type runs struct {
	count     atomic.Int64
	vhosts    sync.Map // has the vhosts whose migration runs, or still settles its messages
	suspended context.Context
	suspend   context.CancelFunc
}

// claim waits until a vhost's previous migration has ended. It returns false if ctx ends first.
func (r *runs) claim(ctx context.Context, vhost string) bool {
	for ctx.Err() == nil {
		if _, taken := r.vhosts.LoadOrStore(vhost, true); !taken {
			return true
		}
		task.Sleep(ctx, pollInterval)
	}
	return false
}

// Run implements bridge.Options.Migrate.
func (s *Service) Run(ctx context.Context, job bridge.MigrationJob) error {
	err := s.runUntilSuspended(ctx, job)
	if s.runs.suspended.Err() != nil {
		<-ctx.Done()
		return context.Cause(ctx)
	}
	return err
}

func (s *Service) runUntilSuspended(ctx context.Context, job bridge.MigrationJob) error {
	s.runs.count.Add(1)
	defer s.runs.count.Add(-1)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.runs.suspended, cancel)()
	if !s.runs.claim(ctx, job.Vhost) {
		return context.Cause(ctx)
	}
	defer s.runs.vhosts.Delete(job.Vhost)
	var x definition
	if err := json.Unmarshal([]byte(job.Value), &x); err != nil {
		return err
	}
	paused := ""
	if job.Held {
		paused = api.HeldReason
	} else if x.Restore != s.o.Groups.Parameter(olderRestore) {
		paused = "an older release has restored this cluster from a backup: repeat understudy migrate start, or run understudy migrate stop"
	}
	there, here, release, err := s.ends(job.Vhost, job.User, x.NewMigration)
	if err != nil {
		return err
	}
	defer release()
	remote, leave := s.remotes.join(there.Broker, x.FromAdmin)
	defer leave()
	return migration.New(migration.Options{
		There: there, Here: here,
		Mode: x.Mode, Queues: x.Queues, Prefetch: x.Prefetch,
		ID: job.VhostID, Paused: paused,
		Records: records{s.o.Cluster, job.Vhost}, Run: x.Run,
		Review: s.review(remote, there, job.Vhost), Owner: job.User, Load: &remote.load,
		ListRemainder: true, Report: job.Report, Logger: s.o.Logger.With("vhost", job.Vhost),
	}).Run(ctx)
}

// ends returns the two ends of a migration, and a function that closes the connections to RabbitMQ's management API.
func (s *Service) ends(vhost, owner string, x api.NewMigration) (there, here migration.End, release func(), err error) {
	from, to, err := s.o.Bridges.MigrationBrokers(vhost, owner, x.From)
	if err != nil {
		return there, here, nil, err
	}
	remote, err := from.API(x.FromAdmin)
	if err != nil {
		return there, here, nil, err
	}
	there = migration.End{Broker: from, Catalog: migration.CatalogAt(remote.Get, from.Vhost()), Name: "RabbitMQ"}
	here = migration.End{Broker: to, Catalog: s.catalog(vhost), Name: "this cluster"}
	return there, here, remote.Close, nil
}

// Suspend settles the messages in flight, before the node closes its clients and stops.
func (s *Service) Suspend(ctx context.Context) {
	s.runs.suspend()
	ctx, cancel := context.WithTimeout(ctx, suspendTimeout)
	defer cancel()
	for s.runs.count.Load() > 0 && ctx.Err() == nil {
		task.Sleep(ctx, pollInterval)
	}
}

// queueRow has the fields of a queue that a migration reads.
type queueRow struct {
	api.QueueBasics
	api.QueueTotals
	Consumers  int    `json:"consumers"`
	ReadyBytes uint64 `json:"message_bytes_ready"`
}

// catalog returns the listings of a vhost of this cluster.
func (s *Service) catalog(vhost string) migration.Catalog {
	return func(ctx context.Context, listing migration.Listing) ([]byte, error) {
		c := s.o.Cluster.For(ctx)
		var rows any
		switch listing {
		case migration.Queues:
			refs, _, _ := c.PickQueues(api.QueuePick{Vhosts: []string{vhost}, Match: func(string) bool { return true }, Max: math.MaxInt32})
			queues := make([]queueRow, 0, len(refs))
			for _, q := range c.QueuesAt(refs, api.Ranges{}) {
				queues = append(queues, queueRow{q.QueueBasics, q.QueueTotals, q.Consumers, q.MessageBytesReady})
			}
			rows = queues
		case migration.Exchanges:
			rows = c.Exchanges(vhost, core.Selection{})
		case migration.Bindings:
			rows = c.Bindings(vhost, core.Selection{})
		case migration.Clients:
			rows = slices.DeleteFunc(c.Connections(ctx), func(x api.Connection) bool { return x.Vhost != vhost })
		case migration.Parameters:
			rows = c.Parameters(vhost)
		case migration.Nodes:
			rows = c.Nodes(ctx)
		}
		if err := c.Err(); err != nil {
			return nil, err
		}
		return json.Marshal(rows)
	}
}
