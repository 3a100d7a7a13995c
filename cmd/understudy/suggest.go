package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

// synonyms lists the words for which a command is suggested: those of other programs, and those of
// its subcommands that are tried without it.
var synonyms = map[string]string{
	"delete":   "remove rm clear drop unset",
	"list":     "ls",
	"add":      "create declare",
	"set":      "create add update",
	"show":     "describe inspect get info status",
	"status":   "info cluster",
	"serve":    "start run",
	"publish":  "send",
	"consume":  "receive",
	"context":  "login config",
	"settings": "config",
	"nodes":    "cluster member",
	"standby":  "replication switchover promote rejoin failback",
	"rejoin":   "failback",
	"ctl":      "rabbitmqctl",
	"policies": "policy",
}

// unknownCommand returns the error for words that name no subcommand of cmd.
func unknownCommand(cmd *cobra.Command, words []string) error {
	hint := ""
	if words[0] == "rabbitmq-server" {
		hint = "; use serve, or the image with the tag VERSION-rabbitmq"
	} else if names := suggestions(cmd, words[0]); len(names) > 0 {
		hint = "; did you mean " + strings.Join(names, " or ") + "?"
	}
	if !cmd.HasParent() {
		return console.Usagef("unknown command %q%s (see %s)", words[0], hint, helpFor(cmd))
	}
	return console.Usagef("unknown subcommand %q of %s%s (see %s)", words[0], cmd.Name(), hint, helpFor(cmd))
}

// suggestions returns the subcommands that an unknown word may have meant.
func suggestions(cmd *cobra.Command, word string) []string {
	for _, sub := range cmd.Commands() {
		sub.SuggestFor = strings.Fields(synonyms[sub.Name()])
	}
	cmd.SuggestionsMinimumDistance = 2
	return slices.Compact(cmd.SuggestionsFor(word))
}

// subcommandsNamed returns the documented subcommands with one of the names.
func subcommandsNamed(cmd *cobra.Command, names ...string) (found []*cobra.Command) {
	for _, name := range names {
		for _, sub := range cmd.Commands() {
			if !cmd.Hidden && !sub.Hidden && (sub.Name() == name || sub.HasAlias(name)) && !slices.Contains(found, sub) {
				found = append(found, sub)
			}
		}
	}
	return found
}
