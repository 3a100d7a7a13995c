package main

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/keyring"
	"github.com/understudy-mq/understudy/cmd/internal/text/units"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
	"github.com/understudy-mq/understudy/cmd/internal/tools/daemon"
)

// Exit codes.
const (
	exitFailure = 1
	exitUsage   = 2
)

func main() {
	syscall.Umask(0o077) // data directories hold messages and password hashes
	daemon.UseRabbitMQVolume()
	standIn()
	if code := runCommand(os.Args[1:]); code != 0 {
		os.Exit(code)
	}
}

// runCommand runs a subcommand, prints its error, and returns the exit code.
func runCommand(args []string) int {
	cmd := root()
	cmd.SetArgs(args)
	cmd, err := cmd.ExecuteC()
	if err == nil {
		return 0
	}
	if name := contextOf(cmd); name != "" && !console.IsUsage(err) {
		err = fmt.Errorf("context %q: %w", name, err)
	}
	fmt.Fprintln(os.Stderr, "understudy: "+err.Error())
	if exit := (exitError{}); errors.As(err, &exit) {
		return exit.code
	}
	if console.IsUsage(err) || errors.As(err, new(keyring.Error)) {
		return exitUsage
	}
	return exitFailure
}

// root returns the command with all subcommands.
func root() *cobra.Command {
	cmd := &cobra.Command{
		Use:           "understudy",
		Short:         "A replicated AMQP message broker with resumable sessions and a standby cluster",
		Version:       versionText(),
		SilenceErrors: true, // main prints each error, on one line
		SilenceUsage:  true,
		Args:          arguments(cobra.NoArgs),

		PersistentPreRunE: prepare,
		RunE:              func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if words := cmd.Flags().Args(); cmd.HasSubCommands() && len(words) > 0 {
			return unknownCommand(cmd, words)
		}
		return console.Usagef("%w (see %s)", err, helpFor(cmd))
	})
	addCommands(cmd)
	acceptContext(cmd)
	acceptCommonForms(cmd)
	return cmd
}

// prepare completes a command's flags from the environment, the saved context and pipes.
func prepare(cmd *cobra.Command, args []string) error {
	if err := fromEnvironment(cmd, args); err != nil || cmd.Name() == "serve" { // serve has more sources of settings
		return err
	}
	if err := fromContext(cmd); err != nil {
		return err
	}
	if err := requireOneNode(cmd); err != nil {
		return err
	}
	if err := keepPipedFlags(cmd); err != nil {
		return err
	}
	cmd.Flags().VisitAll(func(f *pflag.Flag) { warn(cmd.ErrOrStderr(), config.SecretFileWarnings(f)) })
	return nil
}

// arguments makes wrong arguments a usage error.
func arguments(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if err := check(cmd, args); err != nil {
			if !cmd.HasParent() {
				return unknownCommand(cmd, args)
			}
			if slices.ContainsFunc(args, isSwitchValue) && cmd.Flags().NFlag() > 0 {
				err = fmt.Errorf("%w; a switch takes its value after =, as in --FLAG=yes", err)
			}
			return console.Usagef("%w (usage: %s)", err, cmd.UseLine())
		}
		return nil
	}
}

func isSwitchValue(arg string) bool {
	_, ok := units.Switch(arg)
	return ok && len(arg) > 1
}

// group returns a command that only has subcommands. If they manage a single object, show is
// another name for status.
func group(use, short string, verbs ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{
		Use: use, Short: short,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return unknownCommand(cmd, args)
			}
			return cmd.Help()
		},
	}
	cmd.AddCommand(verbs...)
	if status := subcommandsNamed(cmd, "status"); status != nil && subcommandsNamed(cmd, "show", "list") == nil {
		alias("show", status[0])
	}
	return cmd
}

// helpFor returns the command line that prints a command's help.
func helpFor(cmd *cobra.Command) string {
	program, verb, _ := strings.Cut(cmd.CommandPath(), " ")
	return strings.TrimSpace(program + " help " + verb)
}

// unreleased is the version of a test, or of a build without version control.
const unreleased = "devel"

// version returns the main module's version: a release, or a pseudo-version of the commit.
func version() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return unreleased
	}
	return versionOf(info)
}

func versionOf(info *debug.BuildInfo) string {
	if v, ok := strings.CutPrefix(info.Main.Version, "v"); ok {
		return v
	}
	return unreleased
}

func versionText() string { return version() + " (" + runtime.Version() + ")" }
