package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
	"github.com/understudy-mq/understudy/cmd/internal/tools/contexts"
)

func contextCommand() *cobra.Command {
	cmd := group("context", "Save a cluster's address, CA and login for the other commands", setContext(),
		contextReport("list", "List the saved contexts", cobra.NoArgs, listContexts),
		contextReport("show [NAME]",
			"Show a context, by default the current one, without its password", cobra.MaximumNArgs(1), showContext),
		contextChange("use NAME", "Make a context the current one", func(f *contexts.File, name string) { f.Current = name }),
		contextChange("delete NAME", "Delete a context and its password", func(f *contexts.File, name string) {
			delete(f.Contexts, name)
			if f.Current == name {
				f.Current = ""
			}
		}))
	cmd.Long = `Save a cluster's address, CA and login. Commands use the current context, or the one that --context names.

A saved login is sent only to the saved URLs. With --admin-url, --amqp-url or one of their variables, the current
context is not used at all. Passwords are stored in plain text, in a file that only you can read.`
	return cmd
}

func setContext() *cobra.Command {
	var saved contexts.Context
	cmd := verb("set NAME", "Check a login, and save it as a context; the first context becomes the current one", cobra.ExactArgs(1),
		func(c *client, args []string) error {
			f, err := contexts.Load()
			if err = cmp.Or(named(args[0]), err); err != nil {
				return err
			}
			if err := c.completeContext(&saved); err != nil {
				return err
			}
			f.Set(args[0], saved)
			if err := f.Save(); err != nil {
				return err
			}
			warnIfOverridden(c.Progress)
			return showContext(c, f, args)
		})
	cmd.Example = "  understudy context set paris --admin-url https://10.0.0.1:15672 --admin-ca ca.crt --user admin:- < password"
	cmd.Flags().Lookup("user").Usage = "USER:PASSWORD (or UNDERSTUDY_USER); if PASSWORD is '-', read it from standard input"
	cmd.Flags().StringVar(&saved.AMQPURL, "amqp-url", "",
		"AMQP URL without a login or vhost (default: the host of --admin-url, and the port that the node reports)")
	cmd.Flags().StringVar(&saved.AMQPCA, "amqp-ca", "", "CA that verifies an amqps:// URL (PEM; default: --admin-ca)")
	cmd.PersistentPreRunE = func(cmd *cobra.Command, args []string) error { // unlike prepare, it keeps the path of a piped CA
		given := saved.AMQPURL
		err := fromEnvironment(cmd, args)
		if cmd.Flags().Changed("admin-url") {
			saved.AMQPURL = given // the variable may name another cluster
		}
		return err
	}
	return cmd
}

// completeContext checks the client's URL, CA and login, and adds them to a context.
func (c *client) completeContext(saved *contexts.Context) (err error) {
	if strings.Contains(c.URL, "@") {
		return console.Usagef("--admin-url: give the login with --user, not in the URL")
	}
	if user, password, found := strings.Cut(c.User, ":"); found {
		read, err := passwordOf(password)
		if err != nil {
			return err
		}
		c.User = user + ":" + *read
	}
	saved.AdminURL = c.URL
	saved.User = c.User
	if saved.AdminCA, err = lastingPath(c.CA); err != nil {
		return err
	}
	if err := normalizeBroker(saved); err != nil {
		return err
	}
	if saved.AMQPCA, err = lastingPath(cmp.Or(saved.AMQPCA, c.CA)); err != nil {
		return err
	}
	c.Pinned = true
	var overview api.Overview
	if err := c.Fetch("/api/overview", &overview); err != nil {
		return fmt.Errorf("the context was not saved: %w", err)
	}
	switch reported := reportedBroker(c.URL, &overview); {
	case saved.AMQPURL != "":
	case reported == "":
		warn(c.Progress, []string{"the node reports no suitable AMQP port to this user: to publish and consume, repeat this command with --amqp-url"})
	case !strings.Contains(saved.AdminURL, ","): // otherwise each command finds the node that serves clients
		saved.AMQPURL = reported
	}
	return nil
}

// normalizeBroker checks a context's AMQP URL, and removes the login and the CA from the URL.
func normalizeBroker(saved *contexts.Context) error {
	if saved.AMQPURL == "" {
		return nil
	}
	var settings amqp.Config
	if _, err := bridge.Configure(saved.AMQPURL, &settings); err != nil {
		return console.Usagef("--amqp-url: %w", err)
	}
	if settings.Vhost != "/" {
		return console.Usagef("--amqp-url must name no vhost: each command selects its own with --vhost")
	}
	u, _ := url.Parse(saved.AMQPURL) // it is valid
	if password, _ := u.User.Password(); u.User != nil && u.User.Username()+":"+password != saved.User {
		return console.Usagef("--amqp-url has another login than --user, and a context has only one: remove it from the URL")
	}
	query := u.Query()
	saved.AMQPCA = cmp.Or(saved.AMQPCA, query.Get("cacertfile"))
	query.Del("cacertfile")
	saved.AMQPURL = (&url.URL{Scheme: u.Scheme, Host: u.Host, RawQuery: query.Encode()}).String()
	return nil
}

// reportedBroker returns the URL of a node's AMQP port on the host of its admin URL, or "". If the
// admin URL uses TLS, only a port with TLS is returned.
func reportedBroker(adminURL string, overview *api.Overview) string {
	u, err := url.Parse(adminURL)
	if err != nil {
		return ""
	}
	scheme, protocol := "amqp", "amqp"
	if u.Scheme == "https" {
		scheme, protocol = "amqps", "amqp/ssl"
	}
	for _, l := range overview.Listeners {
		if l.Protocol == protocol && l.Node == overview.Node {
			return scheme + "://" + net.JoinHostPort(u.Hostname(), fmt.Sprint(l.Port))
		}
	}
	return ""
}

// lastingPath returns the path by which later commands find a CA file from any directory.
func lastingPath(path string) (string, error) {
	if path == "" {
		return "", nil
	}
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return "", console.Usagef("the CA %s is not a regular file: a context saves only the path, so the file must stay there", path)
	}
	return filepath.Abs(path)
}

// contextChange returns a subcommand that applies a change to an existing context.
func contextChange(use, short string, change func(f *contexts.File, name string)) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short, Args: arguments(cobra.ExactArgs(1))}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		f, err := contexts.Load()
		if err != nil {
			return err
		}
		if _, err := f.Get(args[0]); err != nil {
			return err
		}
		change(f, args[0])
		warnIfOverridden(cmd.ErrOrStderr())
		return f.Save()
	}
	return cmd
}

// contextReport returns a subcommand that prints saved contexts.
func contextReport(use, short string, args cobra.PositionalArgs, report func(*client, *contexts.File, []string) error) *cobra.Command {
	c := &client{}
	cmd := &cobra.Command{Use: use, Short: short, Args: arguments(args)}
	cmd.Flags().BoolVar(&c.json, "json", false, "print JSON")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		f, err := contexts.Load()
		if err != nil {
			return err
		}
		c.attach(cmd)
		warnIfOverridden(c.Progress)
		return report(c, f, args)
	}
	return cmd
}

// contextSummary is a context without its password.
type contextSummary struct {
	Name     string `json:"name"`
	Current  bool   `json:"current"`
	User     string `json:"user"`
	AdminURL string `json:"admin_url"`
	AdminCA  string `json:"admin_ca"`
	AMQPURL  string `json:"amqp_url"`
	AMQPCA   string `json:"amqp_ca"`
	File     string `json:"file"`
}

func summarizeContext(f *contexts.File, name string) contextSummary {
	saved := f.Contexts[name]
	user, _, _ := strings.Cut(saved.User, ":")
	return contextSummary{name, name == f.Current, user, saved.AdminURL, saved.AdminCA, saved.AMQPURL, saved.AMQPCA, contexts.Path()}
}

func listContexts(c *client, f *contexts.File, _ []string) error {
	all := []contextSummary{}
	for _, name := range slices.Sorted(maps.Keys(f.Contexts)) {
		all = append(all, summarizeContext(f, name))
	}
	if c.json {
		return json.NewEncoder(c.out).Encode(all)
	}
	return tableOf(c.out, []string{"NAME", "CURRENT", "USER", "ADMIN URL", "AMQP URL"}, all, func(s contextSummary) []any {
		return []any{s.Name, s.Current, s.User, s.AdminURL, orDash(s.AMQPURL)}
	})
}

func showContext(c *client, f *contexts.File, args []string) error {
	name := append(args, f.Current)[0]
	if name == "" {
		return errors.New("there is no current context: see understudy help context")
	}
	if _, err := f.Get(name); err != nil {
		return err
	}
	return c.printObject([]byte(compact(summarizeContext(f, name))))
}
