package main

import (
	"runtime"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/core/entry"
)

func versionCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "version", Short: "Print this program's version; upgrade status shows those of the nodes", Args: arguments(cobra.NoArgs),
	}
	asJSON := cmd.Flags().Bool("json", false, "print JSON")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		details := map[string]any{
			"version":       version(),
			"go":            runtime.Version(),
			"platform":      runtime.GOOS + "/" + runtime.GOARCH,
			"feature_level": entry.Level,
		}
		return printResult(cmd.OutOrStdout(), *asJSON, details, "%s version %s", cmd.Root().Name(), versionText())
	}
	return cmd
}
