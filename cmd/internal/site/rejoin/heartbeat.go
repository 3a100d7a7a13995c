package rejoin

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/activity"
	"github.com/understudy-mq/understudy/cmd/internal/site/pairing"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/task"
)

const heartbeatInterval = 2 * time.Second

// heartbeat tells the primary that the first node of a rejoin is making progress.
type heartbeat struct {
	Standby string `json:"standby"`
	Step    string `json:"step"`
}

// ReportProgress tells the primary whenever the work of the returned context has advanced, until
// stop is called. The node that founds the new standby needs that, because it answers no requests
// while it starts. Other nodes send nothing.
func ReportProgress(
	ctx context.Context, host platform.Host, dir *datadir.Dir, cfg config.Config, log *slog.Logger,
) (_ context.Context, stop func()) {
	r, _ := readRecord(dir) // Prepare returns the error
	if r == nil || r.Node != r.Plan.First || r.Undone != "" {
		return ctx, func() {}
	}
	var step atomic.Pointer[string]
	var sending sync.WaitGroup
	lifetime, cancel := context.WithCancel(ctx)
	sending.Go(func() {
		defer panics.Recover(log, panics.Link, nil)
		o := Options{Config: cfg, Host: host.Until(lifetime), Dir: dir, Logger: log}
		for {
			if !task.Sleep(lifetime, heartbeatInterval) {
				return
			}
			if advanced := step.Swap(nil); advanced != nil {
				if err := sendHeartbeat(lifetime, o, r, *advanced); err != nil {
					log.Warn("cannot report the progress of the rejoin", "error", err)
				}
			}
		}
	})
	return activity.Observe(ctx, func(name string) { step.Store(&name) }), func() {
		cancel()
		sending.Wait()
	}
}

// sendHeartbeat calls every node of the primary, because any of them may lead.
func sendHeartbeat(ctx context.Context, o Options, r *record, step string) (err error) {
	if o.Keys, err = pairing.OpenFor(o.Dir, &o.Config); err != nil {
		return err
	}
	s, err := newCaller(o)
	if err != nil {
		return err
	}
	defer s.closeCallers()
	task.Each(o.Logger, panics.Link, r.Sources, func(_ int, address string) {
		_, _ = s.call(ctx, address, offer{Heartbeat: &heartbeat{r.Plan.Standby, step}}) // a node may be down
	})
	return nil
}
