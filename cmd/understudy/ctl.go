package main

import (
	"context"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/tools/ctl"
)

func ctlCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "ctl COMMAND", Short: "Run a command of rabbitmqctl or another of RabbitMQ's tools; a symlink with the tool's name does the same",
		DisableFlagParsing: true,
		Run: func(cmd *cobra.Command, args []string) {
			p := toolProcess("understudy ctl")
			p.UsesContext = true
			os.Exit(ctl.Run(cmd.Context(), p, args))
		},
	}
	cmd.SetHelpFunc(func(cmd *cobra.Command, _ []string) {
		ctl.Run(context.Background(), ctl.Process{
			Name:   "understudy ctl",
			Stdout: cmd.OutOrStdout(),
			Stderr: cmd.ErrOrStderr(),
		}, []string{"help"})
	})
	return cmd
}

// standIn runs the program as one of RabbitMQ's tools or as the image's /bin/sh, if it was called
// by such a name.
func standIn() {
	switch name := filepath.Base(os.Args[0]); {
	case slices.Contains(ctl.Tools, name):
		os.Exit(ctl.Run(context.Background(), toolProcess(name), os.Args[1:]))
	case name == "rabbitmq-server":
		os.Exit(ctl.Server(context.Background(), toolProcess(name), os.Args[1:], func() int { return runCommand([]string{"serve"}) }))
	case name == "sh":
		os.Exit(ctl.Shell(toolProcess(name), os.Args[1:]))
	}
}

func toolProcess(name string) ctl.Process {
	return ctl.Process{Name: name, Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, Getenv: os.Getenv}
}
