package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"runtime/debug"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/admin/definitions"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/alarm"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/telemetry"
	"github.com/understudy-mq/understudy/cmd/internal/node"
)

func serveCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Run a node",
		Long: `Run a node. Without flags it is a single-node broker on port 5672, with its data in ./understudy-data.

Flags override the environment (--node-id is UNDERSTUDY_NODE_ID), which overrides the YAML file of
--config. All three take the same forms: sizes such as 16MiB, durations such as 90s or 1h, shares such
as 60%, yes or no, a bare port for a listen address, and lists as a,b or [a, b]. An empty variable or
key leaves a number, size or switch unset. Invalid settings are listed together, with exit code 2.

SIGTERM or SIGINT starts a graceful shutdown: connections are closed with 320 (CONNECTION_FORCED),
leadership is transferred, and the process exits with 0 within --drain-seconds. A second signal ends
it immediately.`,
		Args: arguments(cobra.NoArgs),
	}
	config.Flags(cmd.Flags())
	file := cmd.Flags().String("config", os.Getenv("UNDERSTUDY_CONFIG"), "YAML settings file; its keys are the flag names")
	show := cmd.Flags().Bool("print-config", false, "print the settings as YAML and exit, without passwords")
	secrets := cmd.Flags().Bool("show-secrets", false, "include passwords in --print-config")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		var restless error
		if !*show {
			restless = calm() // before anything is read: the process starts again, and a pipe is read only once
		}
		cfg, err := config.Load(cmd.Flags(), *file, os.Environ())
		if err != nil {
			return usageError{err}
		}
		if err := cfg.Validate(); err != nil {
			return usageError{err}
		}
		if *show {
			warn(cmd.ErrOrStderr(), cfg.Warnings())
			b, err := cfg.YAML(*secrets)
			if err != nil {
				return err
			}
			_, err = cmd.OutOrStdout().Write(b)
			return err
		}
		if err := (pipes{}).keepAll(cfg.Files()...); err != nil {
			return err
		}
		return serve(cfg.Config, append(cfg.Warnings(), imageWarnings()...), restless)
	}
	return cmd
}

// serve runs a node until a signal stops it. restless is the error of calm.
func serve(cfg config.Config, warnings []string, restless error) error {
	logger, err := telemetry.NewLogger(os.Stderr, cfg.LogLevel, cfg.LogFormat)
	if err != nil {
		return usageError{err}
	}
	crashBySignal()
	if restless != nil {
		logger.Warn("cannot restart the process with tuned runtime settings; the node will use more CPU", "error", restless)
	}
	logger.Info("starting", "version", versionText(), "node", cfg.NodeID, "data", cfg.Data)
	for _, text := range warnings {
		logger.Warn("a setting may not be what was intended", "detail", text)
	}
	sampleHeapRarely()
	if os.Getenv("GOGC") == "" {
		collectGarbage()
	}
	signals := stops()
	for {
		if limit := cfg.Alarms().MemoryBytes(alarm.System(cfg.Data)()); limit > 0 && os.Getenv("GOMEMLIMIT") == "" {
			debug.SetMemoryLimit(int64(limit)) // collect garbage before it raises the alarm
		}
		n, err := start(cfg, logger, signals)
		if errors.As(err, new(definitions.Faults)) || errors.As(err, new(config.Faults)) {
			return usageError{err}
		}
		if err != nil {
			return err
		}
		why := awaitStop(n, signals)
		if why == signalled {
			tell(needs(cfg.Drain()+heraldMore) + "STOPPING=1")
			return drain(n, cfg, signals, logger)
		}
		if err := stopCompletely(n); err != nil {
			return err
		}
		if why == suspended {
			if again, err := rest(n, signals, logger); !again {
				return err
			}
		}
	}
}

// raiseMemoryLimit lets the heap grow up to a memory alarm's new limit.
func raiseMemoryLimit(bytes uint64) {
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(max(int64(bytes), debug.SetMemoryLimit(-1)))
	}
}

// stopCause is the reason why a node stops.
type stopCause int

const (
	signalled stopCause = iota
	rejoining           // it starts again as a standby
	suspended           // by rabbitmqctl stop_app
)

// rest waits for rabbitmqctl start_app or a signal, and reports whether to start the node again.
func rest(n *node.Node, signals <-chan os.Signal, logger *slog.Logger) (again bool, err error) {
	wanted, release, err := n.Control.Rest()
	if err != nil {
		return false, err
	}
	logger.Warn("the node is stopped until rabbitmqctl start_app is called")
	tell("READY=1\nSTATUS=stopped by rabbitmqctl stop_app")
	select {
	case <-wanted:
		again = true
	case <-signals:
	}
	err = release()
	return again && err == nil, err
}

// awaitStop announces the node once it serves. It returns when the node has to stop.
func awaitStop(n *node.Node, signals <-chan os.Signal) stopCause {
	up, ends := context.WithCancel(context.Background())
	defer ends()
	go herald(up, n)
	for started := n.Started(); ; started = nil {
		select {
		case <-started:
			fmt.Println("ready:", n.Describe())
			if os.Getenv("GOMAXPROCS") == "" {
				go fitProcessors(up, watchPauses(n.LogReads))
			}
		case <-signals:
			return signalled
		case <-n.Rejoining():
			return rejoining
		case <-n.Control.Suspending():
			return suspended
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

// echo is the time in which a further signal counts as a duplicate. Some supervisors signal both
// the process and its group.
const echo = 100 * time.Millisecond

// stops returns a channel of stop signals, without duplicates.
func stops() chan os.Signal {
	all := make(chan os.Signal, 2)
	meant := make(chan os.Signal, 2)
	signal.Notify(all, syscall.SIGTERM, syscall.SIGINT)
	go func() {
		for s := range all {
			meant <- s
			for over := time.After(echo); over != nil; {
				select {
				case <-all:
				case <-over:
					over = nil
				}
			}
		}
	}()
	return meant
}

// start starts a node. A signal cancels the start, which can be long while the node joins a cluster
// or loads its initial snapshot.
func start(cfg config.Config, logger *slog.Logger, signals chan os.Signal) (*node.Node, error) {
	ctx, giveUp := context.WithCancel(context.Background())
	defer giveUp()
	started := make(chan struct{})
	defer close(started)
	go func() {
		look := time.NewTicker(heraldEvery)
		defer look.Stop()
		for {
			select {
			case s := <-signals:
				giveUp()
				signals <- s // again, in case the node has started anyway
				return
			case <-started:
				return
			case <-look.C:
				tell(needs(heraldMore))
			}
		}
	}()
	fs, err := disk(cfg.Data)
	if err != nil {
		return nil, err
	}
	var unkept error
	n, err := node.Start(ctx, withFaults(node.Options{
		Config:             cfg,
		Version:            version(),
		Logger:             logger,
		FS:                 fs,
		Boot:               boot(cfg.Data),
		Fatal:              fatal(logger),
		Newer:              newer,
		Export:             exportLostTail,
		DrillChild:         drillChild,
		Opened:             func() { unkept = keepCrashes(fs, cfg.Data, logger) },
		MemoryLimitChanged: raiseMemoryLimit,
	}))
	if err == nil && unkept != nil { // otherwise err reports the directory's fault
		logger.Warn("cannot create crash.txt; a crash will be reported on standard error only", "error", unkept)
	}
	return n, err
}

// fatal returns a callback that ends the process. Continuing after a failed fsync could lose
// confirmed messages.
func fatal(logger *slog.Logger) func(error) {
	return func(err error) {
		logger.Error("the node stops because of a fatal error", "error", err)
		hangUp()
		os.Exit(exitFailure)
	}
}

// drain stops the node gracefully; a second signal ends the process at once. Running out of time is
// not a failure, because the next start recovers from the log.
func drain(n *node.Node, cfg config.Config, signals <-chan os.Signal, logger *slog.Logger) error {
	ctx, cancel := context.WithTimeout(context.Background(), cfg.Drain())
	defer cancel()
	defer hangUp()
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
