package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/admin/definitions"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/process"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
	"github.com/understudy-mq/understudy/cmd/internal/tools/losttail"
	"github.com/understudy-mq/understudy/core/store"
)

// Run tunes the Go runtime, and runs a node until a signal stops it. It starts the node again, in
// the same process, for a rejoin and after rabbitmqctl start_app. o.Live must be set.
func Run(o node.Options) error {
	process.CrashBySignal()
	process.SampleHeapRarely()
	if os.Getenv("GOGC") == "" {
		process.TuneGC()
	}
	go logViolations(o.Logger)
	signals := process.StopSignals()
	reloads := make(chan os.Signal, 1) // keeps a signal that arrives while no node runs
	signal.Notify(reloads, syscall.SIGHUP)
	for {
		o.Config = o.Live.Updated(o.Config)
		process.SetMemoryLimit(memoryAlarm(o.Config))
		n, err := start(o, signals)
		if errors.As(err, new(definitions.Faults)) || errors.As(err, new(config.Faults)) {
			return console.Usage(err)
		}
		if err != nil {
			return err
		}
		why := awaitStop(n, o, signals, reloads)
		if why == signalled {
			cfg := *o.Live.Now()
			notify(extendTimeout(cfg.Drain()+extension) + "STOPPING=1")
			return drain(n, cfg, signals, o.Logger)
		}
		if err := stopCompletely(n); err != nil {
			return err
		}
		if why == suspended {
			if again, err := awaitStartApp(n, signals, o.Logger); !again {
				return err
			}
		}
	}
}

// stopCause is the reason why a node stops.
type stopCause int

const (
	signalled stopCause = iota
	rejoining           // the node restarts as a standby, or to join another cluster
	suspended           // rabbitmqctl stop_app was called
)

// awaitStartApp waits for rabbitmqctl start_app or a signal, and reports whether to start the node
// again.
func awaitStartApp(n *node.Node, signals <-chan os.Signal, logger *slog.Logger) (again bool, err error) {
	wanted, release, err := n.Control.Rest()
	if err != nil {
		return false, err
	}
	logger.Warn("the node is stopped until rabbitmqctl start_app is called")
	notify("READY=1\nSTATUS=stopped by rabbitmqctl stop_app")
	select {
	case <-wanted:
		again = true
	case <-signals:
	}
	err = release()
	return again && err == nil, err
}

// awaitStop announces the node once it serves. It returns when the node has to stop.
func awaitStop(n *node.Node, o node.Options, signals, reloads <-chan os.Signal) stopCause {
	up, ends := context.WithCancel(context.Background())
	defer ends()
	go announce(up, n)
	go reloadOnSignal(up, n, reloads)
	for started := n.Started(); ; started = nil {
		select {
		case <-started:
			fmt.Println("ready:", n.Describe())
			logStartup(o, n.Listeners())
		case <-signals:
			return signalled
		case <-n.Rejoining():
			return rejoining
		case <-n.GivingWay():
			return rejoining
		case <-n.Control.Suspending():
			return suspended
		}
	}
}

// reloadOnSignal reloads the node's settings at each signal, until ctx ends.
func reloadOnSignal(ctx context.Context, n *node.Node, reloads <-chan os.Signal) {
	for {
		select {
		case <-reloads:
			n.Control.Reload()
		case <-ctx.Done():
			return
		}
	}
}

// stopCompletely stops a node so that this process can start another. If that fails the process
// ends, and its next start resumes a rejoin.
func stopCompletely(n *node.Node) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return n.Stop(ctx)
}

// start starts a node. A signal cancels the start, which can be long while the node joins a cluster
// or loads its initial snapshot.
func start(o node.Options, signals chan os.Signal) (*node.Node, error) {
	ctx, giveUp := context.WithCancel(context.Background())
	defer giveUp()
	started := make(chan struct{})
	defer close(started)
	go func() {
		ticker := time.NewTicker(extendInterval)
		defer ticker.Stop()
		for {
			select {
			case s := <-signals:
				giveUp()
				signals <- s // pass the signal on, in case the node has started anyway
				return
			case <-started:
				return
			case <-ticker.C:
				notify(extendTimeout(extension))
			}
		}
	}()
	fs, err := disk(o.Config.Data)
	if err != nil {
		return nil, err
	}
	track, err := process.NewTrack()
	if err != nil {
		return nil, err
	}
	var crashFileErr error
	o.FS = fs
	o.Boot = boot(o.Config.Data)
	o.Export = losttail.Export
	o.Opened = func() { crashFileErr = process.RecordCrashes(fs, o.Config.Data, o.Logger) }
	o.MemoryLimitChanged = process.RaiseMemoryLimit
	o.Lap = track.Lap
	o.TuneStore = func(s *store.Options) { fitStore(s, memoryAlarm(o.Config)) }
	o.TuneRaft = fitReplication(memoryAlarm(o.Config))
	o.MemoryLimitReloaded = process.SetMemoryLimit
	n, err := node.Start(ctx, withFaults(o))
	if err == nil && crashFileErr != nil { // otherwise err reports the directory's fault
		o.Logger.Warn("cannot create crash.txt; a crash will be reported on standard error only", "error", crashFileErr)
	}
	return n, err
}

// Fatal returns a callback that ends the process. Continuing after a failed fsync could lose
// confirmed messages.
func Fatal(logger *slog.Logger) func(error) {
	return func(err error) {
		logger.Error("the node stops because of a fatal error", "error", err)
		process.ShutDownSockets()
		os.Exit(1)
	}
}

// drain stops the node gracefully; a second signal ends the process at once. Running out of time is
// not a failure, because the next start recovers from the log.
func drain(n *node.Node, cfg config.Config, signals <-chan os.Signal, logger *slog.Logger) error {
	ctx, cancel := context.WithTimeout(context.Background(), cfg.Drain())
	defer cancel()
	defer process.ShutDownSockets()
	done := make(chan error, 1)
	go func() { done <- n.Stop(ctx) }()
	select {
	case err := <-done:
		if errors.Is(err, context.DeadlineExceeded) {
			logger.Warn("the graceful shutdown exceeded --drain-seconds", "error", err)
			return nil
		}
		if err == nil {
			logger.Info("stopped")
		}
		return err
	case <-signals:
		return errors.New("received a second signal: stopped without a graceful shutdown")
	}
}
