package main

import (
	"log/slog"
	"os"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/process"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/logs"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/telemetry"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
	"github.com/understudy-mq/understudy/cmd/internal/tools/daemon"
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

SIGHUP reloads the settings file, as "understudy settings reload" does, and logs the result.

SIGTERM or SIGINT starts a graceful shutdown: connections are closed with 320 (CONNECTION_FORCED),
leadership is transferred, and the process exits with 0 within --drain-seconds. A second signal ends
it immediately.`,
		Args: arguments(cobra.NoArgs),
	}
	config.Flags(cmd.Flags())
	file := cmd.Flags().String("config", os.Getenv("UNDERSTUDY_CONFIG"),
		"YAML settings file, whose keys are the flag names; or RabbitMQ's rabbitmq.conf, or its directory")
	show := cmd.Flags().Bool("print-config", false, "print the settings as YAML and exit, without passwords")
	secrets := cmd.Flags().Bool("show-secrets", false, "include passwords in --print-config")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		cfg, err := config.Load(cmd.Flags(), *file, os.Environ())
		if err != nil {
			return console.Usage(err)
		}
		if err := cfg.Validate(); err != nil {
			return console.Usage(err)
		}
		if *show {
			warn(cmd.ErrOrStderr(), append(cfg.Warnings(), cfg.Unprinted()...))
			b, err := cfg.YAML(*secrets)
			if err != nil {
				return err
			}
			_, err = cmd.OutOrStdout().Write(b)
			return err
		}
		live := config.NewLive(cfg, cmd.Flags(), *file, os.Environ()) // before the paths of pipes are replaced
		if err := (process.Pipes{}).Buffer(cfg.Files()...); err != nil {
			return console.Usage(err)
		}
		return serve(cfg.Config, live, append(cfg.Warnings(), daemon.ImageWarnings(cfg.Config)...))
	}
	return cmd
}

// serve runs a node until a signal stops it. It first logs the warnings.
func serve(cfg config.Config, live *config.Live, warnings []string) error {
	logger, err := telemetry.NewLogger(os.Stderr, cfg.LogLevel, cfg.LogFormat)
	if err != nil {
		return console.Usage(err)
	}
	log := logs.New(cfg.Level())
	logger = log.Logger(logger)
	logger.Info("starting", "version", versionText(), "node", cfg.NodeID, "data", cfg.Data)
	for _, text := range warnings {
		logger.Warn("a setting may not be what was intended", "detail", text)
	}
	o := nodeOptions(cfg, logger)
	o.Live = live
	o.Log = log
	o.Newer = newer
	o.DrillChild = drillChild
	return daemon.Run(o)
}

// nodeOptions returns the options common to all subcommands that run a node.
func nodeOptions(cfg config.Config, logger *slog.Logger) node.Options {
	return node.Options{Config: cfg, Version: version(), Logger: logger, Fatal: daemon.Fatal(logger)}
}
