package main

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// helpSection is a heading of the program's help, with the commands below it.
type helpSection struct {
	title    string
	commands []*cobra.Command
}

// helpSections returns the documented commands in the order of the help. A new command needs one
// line here.
func helpSections() []helpSection {
	return []helpSection{
		{"Get started", []*cobra.Command{
			serveCommand(),
			sidecarCommand(),
			demoCommand(),
			deploymentCommand(),
			statusCommand(),
			contextCommand(),
		}},
		{"Send and receive messages", []*cobra.Command{
			messagesCommand(),
			publishCommand(),
			getCommand(),
			consumeCommand(),
			retainedCommand(),
			delayedCommand(),
			benchCommand(),
		}},
		{"Queues and routing", []*cobra.Command{
			queuesCommand(),
			positionsCommand(),
			exchangesCommand(),
			bindingsCommand(),
			policiesCommand(),
			shovelsCommand(),
			parametersCommand(),
			vhostsCommand(),
			definitionsCommand(),
		}},
		{"Clients and access", []*cobra.Command{
			connectionsCommand(),
			consumersCommand(),
			sessionsCommand(),
			usersCommand(),
			permissionsCommand(),
			authCommand(),
		}},
		{"Monitor and troubleshoot", []*cobra.Command{
			problemsCommand(),
			healthCommand(),
			historyCommand(),
			auditCommand(),
			logLevelCommand(),
			supportBundleCommand(),
		}},
		{"Manage the cluster", []*cobra.Command{
			nodesCommand(),
			groupsCommand(),
			settingsCommand(),
			upgradeCommand(),
			encryptionCommand(),
			eraseCommand(),
		}},
		{"Survive a disaster", []*cobra.Command{
			standbyCommand(),
			failoverCommand(),
			backupCommand(),
			goLiveCommand(),
		}},
		{fmt.Sprintf(byHand, "restore-from and recover-from"), []*cobra.Command{
			restoreCommand(),
			recoverCommand(),
		}},
		{"Move from RabbitMQ", []*cobra.Command{
			migrateCommand(),
			ctlCommand(),
		}},
		{"Low-level tools", []*cobra.Command{
			dumpLogCommand(),
			fingerprintCommand(),
			preStopCommand(),
		}},
	}
}

// addCommands adds all subcommands to the root command.
func addCommands(root *cobra.Command) {
	sections := helpSections()
	for _, s := range sections {
		root.AddCommand(s.commands...)
	}
	root.AddCommand(versionCommand())
	if slices.Equal(os.Args[1:], previousDrillChild) {
		root.AddCommand(group(previousDrillChild[0], "", drillCommand()))
	}

	standard := (&cobra.Command{}).UsageFunc()
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		if cmd.HasParent() {
			aliases := cmd.Aliases
			cmd.Aliases = nil // the help shows one name for each command
			defer func() { cmd.Aliases = aliases }()
			return standard(cmd)
		}
		_, err := fmt.Fprint(cmd.OutOrStderr(), overview(sections))
		return err
	})
}

// overview returns the list of commands for the program's help. Cobra's own help would sort each
// section by name.
func overview(sections []helpSection) string {
	var text strings.Builder
	text.WriteString("Usage:\n  understudy COMMAND [flags]\n")
	for _, s := range sections {
		fmt.Fprintf(&text, "\n%s:\n", s.title)
		for _, cmd := range s.commands {
			fmt.Fprintf(&text, "  %-15s %s\n", cmd.Name(), cmd.Short)
		}
	}
	return text.String() + `
About this program:
  help COMMAND    Explain a command and its flags
  version         Print the version
  completion      Print a completion script for a shell
`
}

// byHand is the heading of the commands that some settings replace.
const byHand = "By hand (a declared deployment sets %s instead)"

// withByHand adds subcommands that some settings replace, which the help lists after the others.
func withByHand(cmd *cobra.Command, settings string, verbs ...*cobra.Command) *cobra.Command {
	cmd.AddCommand(verbs...)
	cmd.AddGroup(&cobra.Group{ID: "first", Title: "Available Commands:"},
		&cobra.Group{ID: "later", Title: fmt.Sprintf(byHand+":", settings)})
	for _, sub := range cmd.Commands() {
		sub.GroupID = map[bool]string{false: "first", true: "later"}[slices.Contains(verbs, sub)]
	}
	return cmd
}

// alias lets a command also be called by another name, which the help does not show.
func alias(name string, cmd *cobra.Command) *cobra.Command {
	cmd.Aliases = append(cmd.Aliases, name)
	return cmd
}
