package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

// synonyms maps words that other programs use to the names of commands here.
var synonyms = map[string]string{
	"remove":      "delete",
	"rm":          "delete",
	"clear":       "delete",
	"drop":        "delete",
	"unset":       "delete",
	"ls":          "list",
	"create":      "add set",
	"declare":     "add",
	"add":         "set",
	"update":      "set",
	"describe":    "show",
	"inspect":     "show",
	"get":         "show",
	"info":        "show status",
	"status":      "show",
	"start":       "serve",
	"run":         "serve",
	"send":        "publish",
	"receive":     "consume",
	"login":       "context",
	"config":      "context settings",
	"cluster":     "status nodes",
	"member":      "nodes",
	"replication": "standby",
	"failback":    "rejoin",
	"rabbitmqctl": "ctl",
	"policy":      "policies",
}

// unknownCommand returns the error for words that name no subcommand of cmd.
func unknownCommand(cmd *cobra.Command, words []string) error {
	hint := ""
	if words[0] == "rabbitmq-server" {
		hint = "; use serve, or the image with the tag VERSION-rabbitmq"
	} else if names := suggestions(cmd, words); len(names) > 0 {
		hint = "; did you mean " + strings.Join(names, " or ") + "?"
	}
	if !cmd.HasParent() {
		return console.Usagef("unknown command %q%s (see %s)", words[0], hint, helpFor(cmd))
	}
	return console.Usagef("unknown subcommand %q of %s%s (see %s)", words[0], cmd.Name(), hint, helpFor(cmd))
}

// suggestions returns the commands that unknown words may have meant. A subcommand of cmd is given
// by its name, and any other command in full.
func suggestions(cmd *cobra.Command, words []string) []string {
	words = slices.Concat(strings.Split(strings.ToLower(words[0]), "_"), words[1:]) // as in rabbitmqctl's list_queues
	meant := append([]string{words[0]}, strings.Fields(synonyms[words[0]])...)
	if len(words) > 1 { // the action may precede its object
		for _, object := range subcommandsNamed(cmd, words[1], words[1]+"s", synonyms[words[1]]) {
			if found := subcommandsNamed(object, meant...); found != nil {
				return []string{found[0].CommandPath()}
			}
		}
	}
	var names []string
	for _, sub := range subcommandsNamed(cmd, append(meant, words[0]+"s")...) {
		names = append(names, sub.Name())
	}
	if names != nil {
		return names
	}
	for _, top := range subcommandsNamed(cmd.Root(), words[0]) {
		names = append(names, top.CommandPath())
	}
	for _, top := range cmd.Root().Commands() {
		for _, sub := range subcommandsNamed(top, meant...) {
			names = append(names, sub.CommandPath())
		}
	}
	if len(names) > 0 && len(names) <= 3 { // a word that many commands have points to none of them
		return names
	}
	cmd.SuggestionsMinimumDistance = 2
	names = cmd.SuggestionsFor(words[0])
	return names[:min(len(names), 1)]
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
