package main

import (
	"context"
	"io"
	"net"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
	"github.com/understudy-mq/understudy/cmd/internal/tools/demo"
	"github.com/understudy-mq/understudy/cmd/internal/tools/localpair"
	"github.com/understudy-mq/understudy/internal/platform"
)

func demoCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "demo [start | ACTION]",
		Short: "Demonstrate a hidden failover on this host, or run two sites to test your own application",
		Long: `Start two sites of three nodes, a stand-in for the witness and a sidecar on loopback, with data in a
temporary directory. A client with no reconnect code publishes and consumes, while its node and then the
whole site are killed. The last line counts the messages. The demo takes less than two minutes and removes
its files.

"understudy demo start" runs the same pair without the client, prints the URL for your application, and
stays up until it is interrupted. "understudy demo ACTION" then acts on it, and waits for the result:

` + demo.ActionHelp() + `
With --trace, start three nodes and trace one message whose consumer's node is killed. The demo prints
the OpenTelemetry spans that the nodes exported; --otlp-endpoint also sends them to a collector.`,
		Args: arguments(cobra.MaximumNArgs(1)),
	}
	traces := cmd.Flags().Bool("trace", false, "trace one message through a node failure")
	endpoint := cmd.Flags().String("otlp-endpoint", "",
		"with --trace: URL of a collector that also receives the spans, such as http://127.0.0.1:4318")
	listen := cmd.Flags().String("listen", "127.0.0.1:5672", "with start: the sidecar's loopback address")
	control := cmd.Flags().String("control", "127.0.0.1:15670", "with start or an action: the loopback address that takes actions")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ctx, stop := console.Interruptible(cmd.Context())
		defer stop()
		switch {
		case *endpoint != "" && !*traces:
			return console.Usagef("--otlp-endpoint requires --trace")
		case len(args) > 0 && *traces:
			return console.Usagef("--trace takes no action")
		case len(args) > 0:
			return runPair(ctx, cmd.OutOrStdout(), args[0], *listen, *control)
		case cmd.Flags().Changed("listen") || cmd.Flags().Changed("control"):
			return console.Usagef("--listen and --control are for understudy demo start")
		}
		return demo.Run(ctx, cmd.OutOrStdout(), *traces, *endpoint)
	}
	return cmd
}

// runPair starts a local pair, or acts on a running one.
func runPair(ctx context.Context, out io.Writer, action, listen, control string) error {
	if err := completeLoopback("--listen", &listen); err != nil {
		return err
	}
	if err := completeLoopback("--control", &control); err != nil {
		return err
	}
	if action == "start" {
		return demo.Serve(ctx, out, listen, control)
	}
	names := "start"
	for _, a := range localpair.Actions {
		if a.Name == action {
			return demo.Request(ctx, out, control, a)
		}
		names += ", " + a.Name
	}
	return console.Usagef("unknown action %q: use one of %s", action, names)
}

func completeLoopback(flag string, address *string) error {
	if err := completeAddress(flag, address); err != nil {
		return err
	}
	if host, _, _ := net.SplitHostPort(*address); !platform.IsLoopback(host) {
		return console.Usagef("%s must be a loopback address, because the pair has no secret password", flag)
	}
	return nil
}
