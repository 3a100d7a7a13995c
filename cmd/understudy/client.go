package main

import (
	"io"
	"net/http"
	"os"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

// client is the admin API client of a subcommand, with the destination and format of its results.
type client struct {
	adminclient.Client
	out     io.Writer
	json    bool              // the flag --json
	verbose bool              // print full tables, with internals and exact numbers
	sites   map[string]string // see siteNames
}

// flags declares the flags of every subcommand that calls the admin API.
func (c *client) flags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&c.URL, "admin-url", "http://127.0.0.1:15672",
		"URL of a node's admin API, or several with commas, which may be of both sites (or UNDERSTUDY_ADMIN_URL)")
	c.credentials(cmd)
	cmd.Flags().BoolVar(&c.json, "json", false, "print JSON")
}

func (c *client) credentials(cmd *cobra.Command) {
	cmd.Flags().StringVar(&c.User, "user", "guest:guest", "USER:PASSWORD (or UNDERSTUDY_USER, which other users of this host cannot see)")
	cmd.Flags().StringVar(&c.CA, "admin-ca", "",
		"CA that verifies an https:// --admin-url (PEM; or UNDERSTUDY_ADMIN_CA; default: the system's CAs)")
}

// fromEnvironment sets the connection flags that were not given from their variables, such as
// UNDERSTUDY_ADMIN_URL. Unlike an argument, a variable is hidden from other users of the host.
func fromEnvironment(cmd *cobra.Command, _ []string) error {
	protectOutput(cmd)
	return setFromVariables(cmd, "admin-url", "admin-ca", "user", "amqp-url", "encryption-key-file", "encryption-key-command")
}

// setFromVariables sets those of the named flags that a command has, and that were not given.
func setFromVariables(cmd *cobra.Command, names ...string) error {
	for _, name := range names {
		variable := config.Variable(name)
		f := cmd.Flags().Lookup(name)
		value := os.Getenv(variable)
		if f == nil || f.Changed || value == "" {
			continue
		}
		if err := f.Value.Set(value); err != nil {
			return console.Usagef("%s: %w", variable, err)
		}
	}
	return nil
}

// verb returns a subcommand that calls the admin API.
func verb(use, short string, args cobra.PositionalArgs, run func(c *client, args []string) error) *cobra.Command {
	c := &client{}
	cmd := &cobra.Command{Use: use, Short: short, Args: arguments(args)}
	c.flags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		c.attach(cmd)
		return run(c, args)
	}
	return cmd
}

// get decodes the response to a GET into v. With --json it prints the response instead, and reports
// that it did.
func (c *client) get(path string, v any) (printed bool, err error) {
	return c.call(http.MethodGet, path, nil, v)
}

// call sends a request with any method and body, and decodes the response. With --json it prints
// the response instead, and reports that it did.
func (c *client) call(method, path string, body, v any) (printed bool, err error) {
	b, err := c.Do(method, path, body)
	if err != nil {
		return false, err
	}
	if c.json {
		_, err = c.out.Write(b)
		return true, err
	}
	return false, c.Decode(b, v)
}

// vhostVerb returns a subcommand with the flag --vhost.
func vhostVerb(use, short string, args cobra.PositionalArgs, run func(c *client, vhost string, args []string) error) *cobra.Command {
	var vhost string
	cmd := verb(use, short, args, func(c *client, args []string) error { return run(c, vhost, args) })
	cmd.Flags().StringVar(&vhost, "vhost", "/", "name of the vhost")
	return cmd
}

// attach directs the client's results and progress to a command's output streams.
func (c *client) attach(cmd *cobra.Command) {
	c.out = cmd.OutOrStdout()
	c.Progress = cmd.ErrOrStderr()
	c.Status = reporterFor(cmd)
	c.Pinned = contextOf(cmd) != ""
	c.verbose, _ = cmd.Flags().GetBool("verbose") // false for a command without the flag
	c.Fallback = imageSocket(cmd)
}

// imageSocket returns a client for the socket of the container's node, which needs no login. It
// returns nil outside the images, and if a command has any address or login but the default.
func imageSocket(cmd *cobra.Command) *adminclient.Client {
	data := os.Getenv(config.Variable("data"))
	if data == "" || (os.Getenv(config.ImageVariable) == "" && os.Getenv(config.Variable("rabbitmq-config")) == "") {
		return nil
	}
	for _, name := range []string{"admin-url", "user"} {
		if f := cmd.Flags().Lookup(name); f == nil || f.Changed || f.Value.String() != f.DefValue {
			return nil
		}
	}
	return adminclient.OverSocket(data)
}

// withVerbose adds --verbose to a subcommand that has short and full tables.
func withVerbose(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().BoolP("verbose", "v", false, "print the full tables, with internals and exact numbers")
	return cmd
}

// result prints a command's result: as JSON with --json, and otherwise as formatted text.
func (c *client) result(v any, format string, args ...any) error {
	return printResult(c.out, c.json, v, format, args...)
}
