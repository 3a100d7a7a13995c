package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
	"github.com/understudy-mq/understudy/cmd/internal/tools/contexts"
)

// urlFlags are the flags that name the cluster on which a command works.
var urlFlags = []string{"admin-url", "amqp-url"}

// acceptContext adds --context to every subcommand that connects to a cluster.
func acceptContext(cmd *cobra.Command) {
	if cmd.Name() == "context" {
		return
	}
	if slices.ContainsFunc(urlFlags, func(name string) bool { return cmd.Flags().Lookup(name) != nil }) {
		cmd.Flags().String("context", "", "saved context to use (see understudy help context)")
	}
	for _, sub := range cmd.Commands() {
		acceptContext(sub)
	}
}

// urlVariable returns the name of an environment variable that names a cluster, or "" if none is
// set.
func urlVariable() string {
	for _, name := range urlFlags {
		if variable := config.Variable(name); os.Getenv(variable) != "" {
			return variable
		}
	}
	return ""
}

func warnIfOverridden(out io.Writer) {
	if variable := urlVariable(); variable != "" {
		warn(out, []string{variable + " is set, so commands ignore the current context: unset it, or pass --context"})
	}
}

// contextOf returns the name of the context that a prepared command uses, or "".
func contextOf(cmd *cobra.Command) string {
	name, _ := cmd.Flags().GetString("context") // a command without the flag uses none
	return name
}

// fromContext completes a command's flags from a saved context. If the caller gives any URL, no
// part of the context is used. So a saved login reaches no other server, and a script does not work
// on two clusters.
func fromContext(cmd *cobra.Command) error {
	flags := cmd.Flags()
	chosen := flags.Changed("context")
	hasURL := slices.ContainsFunc(urlFlags, flags.Changed)
	local := cmd.Name() == "pre-stop" || cmd.Name() == "may-stop" // another node's answer could cost the quorum
	switch {
	case chosen && hasURL:
		return console.Usagef("give either --context or a URL: a context's login is sent only to its own URLs")
	case !chosen && (flags.Lookup("context") == nil || hasURL || local || urlVariable() != ""):
		return nil
	}
	f, err := contexts.Load()
	if err != nil || (!chosen && f.Current == "") {
		return console.Usage(err)
	}
	name := f.Current
	if chosen {
		name = contextOf(cmd)
	}
	saved, err := f.Get(name)
	if err != nil {
		return console.Usage(err)
	}
	ownLogin := flags.Changed("user") || (!chosen && os.Getenv(config.Variable("user")) != "")
	if flags.Changed("also") && !ownLogin { // further URLs of support-bundle
		return console.Usagef("--also needs --user: a context's login is sent only to its own URLs")
	}
	if !chosen { // variables override the current context, but not --context
		saved.User = cmp.Or(os.Getenv(config.Variable("user")), saved.User)
		saved.AdminCA = cmp.Or(os.Getenv(config.Variable("admin-ca")), saved.AdminCA)
	}
	return console.Usage(applyContext(cmd, name, saved))
}

// applyContext sets the flags that the caller has not given.
func applyContext(cmd *cobra.Command, name string, saved contexts.Context) (err error) {
	flags := cmd.Flags()
	if flags.Changed("user") {
		saved.User = flags.Lookup("user").Value.String()
	}
	values := map[string]string{"context": name, "admin-url": saved.AdminURL, "admin-ca": saved.AdminCA, "user": saved.User}
	if flag := brokerFlag(cmd); flags.Lookup(flag) != nil && !flags.Changed(flag) {
		if values[flag], err = saved.Broker(); err != nil {
			return fmt.Errorf("context %q: %w", name, err)
		}
	}
	for flag, value := range values {
		if f := flags.Lookup(flag); f != nil && !f.Changed {
			err = errors.Join(err, f.Value.Set(value))
		}
	}
	return err
}

// brokerFlag returns the name of the flag from which a command would take the cluster's AMQP URL.
func brokerFlag(cmd *cobra.Command) string {
	switch {
	case cmd.CommandPath() == "understudy migrate follow":
		return "to"
	case cmd.Name() == "lost-tail" && !cmd.Flags().Changed("into"):
		return ""
	}
	return "amqp-url"
}

// requireOneNode refuses a list of URLs for a health check, which is about the node that answers.
func requireOneNode(cmd *cobra.Command) error {
	urls, _ := cmd.Flags().GetString("admin-url") // a command without the flag has none
	aboutNode := strings.HasPrefix(cmd.CommandPath(), "understudy health") || cmd.Name() == "pre-stop" || cmd.Name() == "may-stop"
	if aboutNode && strings.Contains(urls, ",") {
		return console.Usagef("this command is about one node: give only its URL in --admin-url")
	}
	return nil
}
