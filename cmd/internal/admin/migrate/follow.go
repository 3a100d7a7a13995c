package migrate

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/bridge/migration"
	"github.com/understudy-mq/understudy/internal/task"
)

// Peer is one of the two brokers of a Follow.
type Peer struct {
	Broker bridge.Broker
	Get    func(ctx context.Context, path string) ([]byte, error) // queries its management API
}

func (p Peer) read(ctx context.Context, path string, to any) error {
	return into(func(path string) ([]byte, error) { return p.Get(ctx, path) }, path, to)
}

// Vhosts returns the names of the broker's vhosts.
func (p Peer) Vhosts(ctx context.Context) (names []string, err error) {
	var rows []struct{ Name string }
	err = p.read(ctx, "/api/vhosts?columns=name", &rows)
	for _, row := range rows {
		names = append(names, row.Name)
	}
	return names, err
}

func (p Peer) end(vhost string) migration.End {
	return migration.End{Broker: p.Broker.In(vhost), Catalog: migration.CatalogAt(p.Get, vhost), Name: p.Broker.Address()}
}

// Follow runs the migrations of a broker's vhosts in this process.
type Follow struct {
	From, To Peer
	Put      func(path string, body any) error // sends a PUT request to the API of To
	Queues   string                            // a regular expression that selects queues
	Accept   string                            // see api.NewMigration
	Prefetch int
	// Finish moves the messages of all queues, also those without a consumer, and ends once From has been
	// empty and without clients for Calm.
	Finish     bool
	Poll, Calm time.Duration
	Note       func(text string) // receives progress lines; called from several goroutines

	load       migration.Load
	emptied    string                          // names From in a sentence
	migrations map[string]*migration.Migration // by the vhost of From
	excluded   map[string]string               // the reasons why other vhosts have no migration
	movedSoFar int64                           // by migrations that have ended
}

// Moved returns the number of messages that were forwarded. It must not be called during Run.
func (f *Follow) Moved() int64 {
	n := f.movedSoFar
	for _, m := range f.migrations {
		n += m.Moved()
	}
	return n
}

// Emptied returns the name of the broker that Finish empties.
func (f *Follow) Emptied() string { return cmp.Or(f.emptied, "RabbitMQ") }

// Run moves messages until ctx ends. With Finish, it returns nil only when From is empty and has no
// clients, and a Leftovers error if messages remain that it cannot move.
func (f *Follow) Run(ctx context.Context) error {
	if err := f.refuseCopies(ctx); err != nil {
		return err
	}
	examine := func() (*Examined, error) {
		return Examine(func(path string) ([]byte, error) { return f.From.Get(ctx, path) })
	}
	if err := RequireCarried(api.NewMigration{Queues: f.Queues, Accept: f.Accept}, f.only(), examine); err != nil {
		return err
	}
	if f.Finish {
		if err := f.identify(ctx); err != nil {
			return err
		}
	}
	defer f.cleanUp(ctx)
	for {
		if err := f.runUntilCalm(ctx); err != nil {
			return err
		}
		// The migration's consumers have closed, so the broker has requeued their unacknowledged messages.
		// Check once more that its queues are empty.
		switch r := f.remainder(ctx); {
		case len(r.Pending) > 0:
		case len(r.Stuck) > 0:
			return Leftovers{f.Emptied(), r.Stuck}
		default:
			return nil
		}
	}
}

func (f *Follow) cleanUp(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), bridge.SettleTimeout)
	defer cancel()
	var running sync.WaitGroup
	for _, m := range f.migrations {
		running.Go(func() { m.CleanUp(ctx, 0) })
	}
	running.Wait()
}

// runUntilCalm moves messages, and returns nil once nothing has been pending at From for f.Calm.
func (f *Follow) runUntilCalm(ctx context.Context) error {
	f.movedSoFar = f.Moved()
	f.migrations = map[string]*migration.Migration{}
	f.excluded = map[string]string{}
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	for calmSince, before := time.Now(), f.Moved(); ; {
		for from, to := range f.newVhosts(ctx) {
			m := f.newMigration(from, to)
			f.migrations[from] = m
			running.Go(func() { _ = m.Run(ctx) }) // it fails only because ctx ends
		}
		state := ""
		if f.Finish {
			r := f.remainder(ctx)
			if state = f.describe(r); len(r.Pending) > 0 || f.Moved() != before {
				calmSince, before = time.Now(), f.Moved()
			} else if time.Since(calmSince) >= f.Calm {
				return nil
			}
		}
		f.Note(strings.TrimSpace(fmt.Sprintf("%d messages moved. %s", f.Moved(), state)))
		if !task.Sleep(ctx, f.Poll) {
			return ctx.Err()
		}
	}
}

// newVhosts returns the destinations of the vhosts that need a migration and have none.
func (f *Follow) newVhosts(ctx context.Context) map[string]string {
	local, err := f.To.Vhosts(ctx)
	if err != nil {
		return nil // the migrations report the outage
	}
	remote, err := f.From.Vhosts(ctx)
	if err != nil {
		remote = local
	}
	found := map[string]string{}
	for _, from := range slices.Concat(remote, []string{f.only()}) {
		switch to := f.targetOf(from, local); {
		case f.migrations[from] != nil:
		case to == "":
			f.excluded[from] = "the URIs select another vhost: name no vhost in --from and --to"
		case slices.Contains(local, to):
			found[from] = to
		case f.Finish:
			if err := f.Put("/api/vhosts/"+url.PathEscape(to), struct{}{}); err != nil {
				f.excluded[from] = fmt.Sprintf("its vhost cannot be created at %s: %v", f.To.Broker.Address(), err)
				continue
			}
			f.Note(fmt.Sprintf("vhost '%s' was missing and is created; run understudy migrate import for its permissions and policies", to))
			found[from] = to
		}
	}
	return found
}

// only returns the one vhost of From that the URIs select, or "" for all of them.
func (f *Follow) only() string {
	if f.To.Broker.Vhost() != "" {
		return cmp.Or(f.From.Broker.Vhost(), "/")
	}
	return f.From.Broker.Vhost()
}

// targetOf returns the vhost that receives the messages of a vhost of From, or "" if the URIs exclude that.
func (f *Follow) targetOf(vhost string, local []string) string {
	switch to := f.To.Broker.Vhost(); {
	case f.only() == "":
		return vhost
	case f.only() != vhost:
		return ""
	case to == "" && slices.Contains(local, vhost):
		return vhost
	default:
		return cmp.Or(to, "/")
	}
}

func (f *Follow) newMigration(from, to string) *migration.Migration {
	o := migration.Options{
		There: f.From.end(from), Here: f.To.end(to),
		Mode: api.MigrationMove, Queues: f.Queues, Prefetch: f.Prefetch, Load: &f.load,
		Logger: slog.New(slog.NewTextHandler(noteWriter(f.Note), nil)).With("vhost", from),
	}
	if f.Finish {
		o.Mode = api.MigrationFinish
	}
	var said []string
	o.Report = func(status api.Migration) {
		lines := warnings(status)
		for _, line := range lines {
			if line != "" && !slices.Contains(said, line) {
				f.Note(fmt.Sprintf("vhost '%s': %s", from, line))
			}
		}
		said = lines
	}
	return migration.New(o)
}

// noteWriter makes a note of each line of a log.
type noteWriter func(text string)

func (note noteWriter) Write(line []byte) (int, error) {
	note(strings.TrimSpace(string(line)))
	return len(line), nil
}

func warnings(status api.Migration) []string {
	lines := append([]string{status.Reason}, status.Notes...)
	for _, q := range status.Queues {
		if q.Stranded > 0 {
			lines = append(lines, fmt.Sprintf("queue '%s' has stranded messages: %s", q.Name, q.Obstacle))
		}
	}
	return lines
}
