package rejoin

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/site/pairing"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/task"
)

// ErrRedirected is the cause with which WatchPrimary ends a start. The caller starts the node again.
var ErrRedirected = errors.New("the primary was replaced before this node had its initial snapshot")

// WatchPrimary cancels the returned context if the primary is replaced while this node, the first of a rejoin, still
// needs a snapshot from it. The node would otherwise wait for ever. Its saved plan then names the new primary.
func WatchPrimary(
	ctx context.Context, host platform.Host, dir *datadir.Dir, cfg config.Config, log *slog.Logger,
) (_ context.Context, stop func()) {
	r, _ := readRecord(dir) // Prepare returns the error
	if r == nil || r.Node != r.Plan.First || r.Undone != "" || len(r.Others) == 0 || r.abandoned(dir) {
		return ctx, func() {}
	}
	start, interrupt := context.WithCancelCause(ctx)
	lifetime, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		defer panics.Recover(log, panics.Link, nil)
		err := r.redirect(lifetime, Options{Config: cfg, Host: host.Until(lifetime), Dir: dir, Logger: log})
		if errors.Is(err, ErrRedirected) {
			interrupt(err)
		} else if err != nil {
			log.Warn("cannot look for a new primary during the rejoin", "error", err)
		}
	})
	return start, func() {
		cancel()
		watching.Wait()
	}
}

// redirect returns ErrRedirected once it has saved a new primary, and nil if the node needs none.
func (r *record) redirect(ctx context.Context, o Options) (err error) {
	if o.Keys, err = pairing.OpenFor(o.Dir, &o.Config); err != nil {
		return err
	}
	s, err := newCaller(o)
	if err != nil {
		return err
	}
	defer s.closeCallers()
	q := search{cluster: r.Plan.Standby, formers: r.formers(), deployment: r.Deployment, primary: r.Primary, generation: r.Generation}
	for task.Sleep(ctx, searchInterval) {
		found, sources := s.findPrimary(ctx, q, r.Others)
		if standby.HasSeed(o.Dir, r.Plan.Standby) || ctx.Err() != nil {
			break
		}
		if found != nil {
			r.aim(found, sources)
			r.Configured = false
			return cmp.Or(r.write(o.Dir), ErrRedirected)
		}
	}
	return nil
}
