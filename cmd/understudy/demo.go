package main

import (
	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
	"github.com/understudy-mq/understudy/cmd/internal/tools/demo"
)

func demoCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Demonstrate an automatic failover on this host: a site fails, a session resumes, the site rejoins",
		Long: `Start a three-node primary, a standby and a stand-in for the witness on free loopback ports, with data in
a temporary directory. A client with a session publishes and consumes. Then all nodes of the primary are
killed. With no command, the standby takes over and the client resumes. The killed nodes start again and
rejoin as the standby. The last line counts lost and duplicated messages. The demo takes less than two
minutes and removes its files.

With --trace, start three nodes and trace one message whose consumer's node is killed. The demo prints
the OpenTelemetry spans that the nodes exported; --otlp-endpoint also sends them to a collector.`,
		Args: arguments(cobra.NoArgs),
	}
	traces := cmd.Flags().Bool("trace", false, "trace one message through a node failure")
	endpoint := cmd.Flags().String("otlp-endpoint", "",
		"with --trace: URL of a collector that also receives the spans, such as http://127.0.0.1:4318")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if *endpoint != "" && !*traces {
			return console.Usagef("--otlp-endpoint requires --trace")
		}
		ctx, stop := console.Interruptible(cmd.Context())
		defer stop()
		return demo.Run(ctx, cmd.OutOrStdout(), *traces, *endpoint)
	}
	return cmd
}
