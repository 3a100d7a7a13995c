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
	"github.com/spf13/pflag"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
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

func warnIfOverridden(out io.Writer) {
	if variable := contexts.Overriding(os.Getenv); variable != "" {
		warn(out, []string{variable + " is set, so commands ignore the current context: unset it, or pass --context"})
	}
}

// contextOf returns the name of the context that a prepared command uses, or "".
func contextOf(cmd *cobra.Command) string {
	name, _ := cmd.Flags().GetString("context") // a command without the flag uses none
	return name
}

// fromContext completes a command's flags from a saved context.
func fromContext(cmd *cobra.Command) error {
	name, saved, err := chosenContext(cmd)
	if name == "" || err != nil {
		return console.Usage(err)
	}
	flags := cmd.Flags()
	ownLogin := flags.Changed("user") || (!flags.Changed("context") && os.Getenv(config.Variable("user")) != "")
	if flags.Changed("also") && !ownLogin { // further URLs of support-bundle
		return console.Usagef("--also needs --user: a context's login is sent only to its own URLs")
	}
	return console.Usage(applyContext(cmd, name, saved))
}

// chosenContext returns the context that a command is to use; name is "" for none. If the caller gives
// any URL, no part of a context is used. So a saved login reaches no other server, and a script does
// not work on two clusters.
func chosenContext(cmd *cobra.Command) (name string, saved contexts.Context, err error) {
	flags := cmd.Flags()
	hasURL := slices.ContainsFunc(urlFlags, flags.Changed)
	local := cmd.Name() == "pre-stop" || cmd.Name() == "may-stop" // another node's answer could cost the quorum
	switch chosen := flags.Changed("context"); {
	case chosen && hasURL:
		return "", saved, errors.New("give either --context or a URL: a context's login is sent only to its own URLs")
	case chosen:
		name = contextOf(cmd)
		saved, err = contexts.Named(name)
	case flags.Lookup("context") != nil && !hasURL && !local:
		name, saved, err = contexts.Current(os.Getenv)
	}
	if flags.Changed("user") {
		saved.User = flags.Lookup("user").Value.String()
	}
	return name, saved, err
}

// findBroker gives a command that has no AMQP URL that of the node which its admin URLs select. The
// default URL would reach whichever broker runs on this host.
func findBroker(cmd *cobra.Command) error {
	flag := cmd.Flags().Lookup(brokerFlag(cmd))
	if flag == nil || flag.Changed || (flag.Name == "amqp-url" && os.Getenv(config.Variable(flag.Name)) != "") {
		return nil
	}
	name, cluster, err := chosenContext(cmd)
	if name == "" {
		cluster = contexts.InEnvironment(func(variable string) string {
			given := ""
			cmd.Flags().Visit(func(f *pflag.Flag) {
				if config.Variable(f.Name) == variable {
					given = f.Value.String()
				}
			})
			return cmp.Or(given, os.Getenv(variable))
		})
	}
	if err != nil || cluster.AdminURL == "" || cluster.AMQPURL != "" {
		return err
	}
	c := adminclient.Client{URL: cluster.AdminURL, User: cluster.User, CA: cluster.AdminCA, Pinned: true, Progress: cmd.ErrOrStderr()}
	var overview api.Overview
	if err := c.Fetch("/api/overview", &overview); err != nil {
		return fmt.Errorf("cannot ask for the AMQP port, which --%s would name: %w", flag.Name, err)
	}
	if cluster.AMQPURL = reportedBroker(c.URL, &overview); cluster.AMQPURL == "" {
		return fmt.Errorf("%s reports no suitable AMQP port to this user: give --%s", c.URL, flag.Name)
	}
	return flag.Value.Set(cluster.Broker())
}

// applyContext sets the flags that the caller has not given.
func applyContext(cmd *cobra.Command, name string, saved contexts.Context) (err error) {
	flags := cmd.Flags()
	values := map[string]string{"context": name, "admin-url": saved.AdminURL, "admin-ca": saved.AdminCA, "user": saved.User}
	if saved.AMQPURL != "" { // otherwise findBroker asks for it
		values[brokerFlag(cmd)] = saved.Broker()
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
