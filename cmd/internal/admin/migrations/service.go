package migrations

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/access/accounts"
	"github.com/understudy-mq/understudy/cmd/internal/admin/management"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/bridge/migration/agreed"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/cmd/internal/text/namefilter"
)

var statusMethod = peer.Method[peer.None, []api.Migration]{Name: "migrations"}

// Options are the parts of a node that a Service uses.
type Options struct {
	Cluster *management.Cluster
	Groups  *groups.Set
	Bridges *bridge.Supervisor
	Logger  *slog.Logger
}

// Service implements admin.Migrations.
type Service struct {
	o       Options
	runs    runs
	remotes remotes
}

// New returns a Service, which answers other nodes from then on.
func New(o Options) *Service {
	s := &Service{o: o}
	s.runs.suspended, s.runs.suspend = context.WithCancel(context.Background())
	statusMethod.Serve(o.Groups.Peers(), func(peer.None) []api.Migration { return s.own() })
	return s
}

// olderRestore is a hidden global parameter that identifies the last restore by 0.7.0 or older, which has paused the migrations.
const olderRestore = "\x00migration/restore"

// definition is the stored form of a migration.
type definition struct {
	api.NewMigration
	Restore string     `json:"restore,omitempty"` // the value of olderRestore when an operator defined it
	Run     agreed.Run `json:"run,omitempty"`
}

// stored returns a vhost's migration. Its Mode is "" if there is none.
func (s *Service) stored(ctx context.Context, vhost string) (x definition, owner string, err error) {
	b, err := s.o.Cluster.MigrationParameter(ctx, vhost)
	if err == nil && b.Value != "" {
		err = json.Unmarshal([]byte(b.Value), &x)
	}
	return x, b.User, err
}

// SetMigration implements admin.Migrations.
func (s *Service) SetMigration(ctx context.Context, by, vhost string, x api.NewMigration) error {
	old, owner, err := s.stored(ctx, vhost)
	restore := old.Restore
	defines := x != api.NewMigration{Mode: x.Mode}
	switch {
	case err != nil:
		return err
	case defines:
		owner = ""
		restore = s.o.Groups.Parameter(olderRestore)
	case old.Mode == "":
		return api.NotFound{Err: fmt.Errorf("vhost '%s' has no migration: start one with understudy migrate start", vhost)}
	default:
		mode := x.Mode
		x = old.NewMigration
		x.Mode = mode
	}
	if err := cmp.Or(check(x), checkChange(vhost, old.Mode, x.Mode)); err != nil {
		return err
	}
	if slices.Contains(trialModes, x.Mode) && !slices.Contains(trialModes, old.Mode) {
		if err := s.requireEmpty(ctx, vhost); err != nil {
			return err
		}
		if err := s.requireUnused(ctx, vhost); err != nil {
			return err
		}
	}
	continues := slices.Contains(moveModes, old.Mode) && x.From == old.From && x.Queues == old.Queues
	if slices.Contains(moveModes, x.Mode) && !continues {
		acting := accounts.ActingUser(ctx, by)
		if err := s.requireCarried(ctx, vhost, cmp.Or(owner, acting), x); err != nil {
			return err
		}
	}
	run := old.Run
	if !slices.Contains(moveModes, old.Mode) {
		run = agreed.Run(rand.Uint32())
	}
	value, _ := json.Marshal(definition{x, restore, run}) // it has only plain values
	return s.o.Cluster.StoreMigration(ctx, by, x.Mode, bridge.Bridge{Vhost: vhost, User: owner, Value: string(value)})
}

var (
	trialModes = []string{api.MigrationTry, api.MigrationTried}
	moveModes  = []string{api.MigrationMove, api.MigrationFinish, api.MigrationReturn}
)

func check(x api.NewMigration) error {
	if modes := slices.Concat(trialModes, moveModes, []string{api.MigrationStop}); !slices.Contains(modes, x.Mode) {
		return fmt.Errorf("mode must be one of %q", modes)
	}
	there, err := bridge.ParseBroker(x.From, nil)
	if err != nil {
		return fmt.Errorf("from %w", err)
	}
	if _, err := there.API(x.FromAdmin); err != nil {
		return err
	}
	if _, err := namefilter.New(x.Queues); err != nil {
		return fmt.Errorf("queues must be a regular expression: %w", err)
	}
	if x.Prefetch < 0 {
		return errors.New("prefetch must not be negative")
	}
	return nil
}

// checkChange keeps a trial's copies apart from real messages.
func checkChange(vhost, from, to string) error {
	switch {
	case slices.Contains(trialModes, from) && slices.Contains(moveModes, to):
		return fmt.Errorf("vhost '%s' has a trial, whose copies would reach RabbitMQ's consumers as duplicates: "+
			"first run understudy migrate stop --purge", vhost)
	case slices.Contains(moveModes, from) && slices.Contains(trialModes, to):
		return fmt.Errorf("vhost '%s' is being migrated, and a trial would mix copies with its messages: "+
			"first run understudy migrate finish --back", vhost)
	}
	return nil
}

// requireEmpty refuses a trial in a vhost whose own messages would be purged with the copies.
func (s *Service) requireEmpty(ctx context.Context, vhost string) error {
	n, err := s.catalog(vhost).Messages(ctx)
	if n > 0 {
		return fmt.Errorf("vhost '%s' has messages of its own (%d), which a trial would mix with copies: "+
			"remove them, or select another vhost with --vhosts", vhost, n)
	}
	return err
}

// requireUnused refuses a trial in a vhost that has moved here. Its real messages would be purged with the copies.
func (s *Service) requireUnused(ctx context.Context, vhost string) error {
	parts, err := records{s.o.Cluster, vhost}.Load(ctx)
	if err != nil {
		return api.Unavailable{Err: err}
	}
	isClient := func(c api.Connection) bool { return c.Vhost == vhost }
	if agreed.WasMigrated(parts) && slices.ContainsFunc(s.o.Cluster.Connections(ctx), isClient) {
		return fmt.Errorf("vhost '%s' has had a migration and has clients here, whose messages a trial would mix with copies: "+
			"select the other vhosts with --vhosts", vhost)
	}
	return nil
}

func (s *Service) own() (rows []api.Migration) {
	for _, b := range s.o.Bridges.Status() {
		if b.Component == bridge.ComponentMigration {
			row := *cmp.Or(b.Migration, &api.Migration{})
			row.Vhost = b.Vhost
			row.Node = s.o.Cluster.Name()
			row.State = b.State
			row.Reason = b.Reason
			rows = append(rows, row)
		}
	}
	return rows
}

// Migrations implements admin.Migrations. A migration that no node reports is listed as starting.
func (s *Service) Migrations(ctx context.Context, vhosts []string) ([]api.Migration, error) {
	reported := map[string][]api.Migration{}
	for _, list := range groups.CallRunning(ctx, s.o.Groups, statusMethod, peer.None{}) {
		for _, row := range list {
			reported[row.Vhost] = append(reported[row.Vhost], row)
		}
	}
	rows := []api.Migration{}
	for _, vhost := range s.o.Cluster.VhostNames() {
		if len(vhosts) > 0 && !slices.Contains(vhosts, vhost) {
			continue
		}
		x, _, err := s.stored(ctx, vhost)
		if err != nil {
			return nil, api.Unavailable{Err: fmt.Errorf("vhost '%s' cannot be read, so select the others with --vhosts: %w", vhost, err)}
		}
		if x.Mode != "" {
			rows = append(rows, rowOf(vhost, x.NewMigration, reported[vhost]))
		}
	}
	return rows, nil
}

// rowOf combines a definition with the nodes' reports. Two nodes report a migration while it moves.
func rowOf(vhost string, x api.NewMigration, reports []api.Migration) api.Migration {
	row := api.Migration{Vhost: vhost, State: bridge.Starting}
	for _, report := range reports {
		if cmp.Or(report.Mode, x.Mode) == x.Mode && row.State != bridge.Running {
			row = report
		}
	}
	there, _ := bridge.ParseBroker(x.From, nil) // it was checked when it was stored
	row.From = there.In(cmp.Or(there.Vhost(), vhost)).String()
	row.Mode = x.Mode
	row.Queues = append([]api.MigratingQueue{}, row.Queues...)
	for _, lines := range row.Lists() {
		*lines = append([]string{}, *lines...)
	}
	return row
}
