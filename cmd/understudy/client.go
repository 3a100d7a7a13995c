package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/cmd/internal/tools/apicall"
)

const callTimeout = 30 * time.Second

// client calls a node's admin API.
type client struct {
	url, user string
	ca        string // file with the CA of the admin port's certificate
	hint      string // added to a connection error; "" for the default
	json      bool
	out       io.Writer
	progress  io.Writer     // standard error
	timeout   time.Duration // for a response
	status    reporter      // of slow requests
	activity  string        // describes a request that is expected to take long
	web       *http.Client  // created by the first request
}

// flags declares the flags of every subcommand that calls the admin API.
func (c *client) flags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&c.url, "admin-url", "http://127.0.0.1:15672", "URL of a running node's admin API (or UNDERSTUDY_ADMIN_URL)")
	c.credentials(cmd)
	cmd.Flags().BoolVar(&c.json, "json", false, "print JSON")
}

func (c *client) credentials(cmd *cobra.Command) {
	cmd.Flags().StringVar(&c.user, "user", "guest:guest", "USER:PASSWORD (or UNDERSTUDY_USER, which other users of this host cannot see)")
	cmd.Flags().StringVar(&c.ca, "admin-ca", "",
		"CA that verifies an https:// --admin-url (PEM; or UNDERSTUDY_ADMIN_CA; default: the system's CAs)")
}

// fromEnvironment sets the connection flags that were not given from their variables, such as
// UNDERSTUDY_ADMIN_URL. Unlike an argument, a variable is hidden from other users of the host.
func fromEnvironment(cmd *cobra.Command, _ []string) error {
	protectOutput(cmd)
	for _, name := range []string{"admin-url", "admin-ca", "user", "amqp-url", "encryption-key-file", "encryption-key-command"} {
		variable := config.Variable(name)
		f := cmd.Flags().Lookup(name)
		value := os.Getenv(variable)
		if f == nil || f.Changed || value == "" {
			continue
		}
		if err := f.Value.Set(value); err != nil {
			return usageError{fmt.Errorf("%s: %w", variable, err)}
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
		c.out, c.progress, c.status = cmd.OutOrStdout(), cmd.ErrOrStderr(), reporterFor(cmd)
		return run(c, args)
	}
	return cmd
}

// do sends a request and returns the body of a successful response. An error holds the node's
// reason.
func (c *client) do(method, path string, body any) ([]byte, error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if c.status.terminal || c.activity != "" || c.timeout > callTimeout {
		defer c.status.start(func() string { return cmp.Or(c.activity, "waiting for "+c.url) })()
	}
	text, err := c.ask(ctx, method, path, body)
	if err != nil && ctx.Err() != nil {
		return nil, fmt.Errorf("interrupted: the request to %s may still take effect; check before repeating it", c.url)
	}
	return text, err
}

func (c *client) ask(ctx context.Context, method, path string, body any) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(c.timeout, callTimeout))
	defer cancel()
	r, err := c.request(ctx, method, path, body)
	if err != nil {
		return nil, err
	}
	if c.web == nil {
		if c.web, err = certs.Web(c.ca); err != nil {
			return nil, usageError{fmt.Errorf("--admin-ca: %w", err)}
		}
	}
	answer, text, err := apicall.Send(c.web, r)
	switch {
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return nil, certs.Advise(err)
	case errors.Is(err, apicall.ErrTooLarge):
		return nil, fmt.Errorf("%s: %w: narrow the request, such as with --vhost", c.url, err)
	case err != nil:
		return nil, fmt.Errorf("no response from %s: %w (%s)",
			c.url, err, cmp.Or(c.hint, "is the node running? Use --admin-url for another address"))
	case answer.StatusCode == http.StatusServiceUnavailable:
		return nil, api.Unavailable{Err: c.refused(path, answer, text)}
	case answer.StatusCode/100 != 2:
		return nil, c.refused(path, answer, text)
	}
	if len(text) > 0 && text[len(text)-1] != '\n' { // subcommands print responses as they are
		text = append(text, '\n')
	}
	return text, nil
}

func (c *client) request(ctx context.Context, method, path string, body any) (*http.Request, error) {
	b, raw := body.([]byte) // a file's text is sent as it is
	if body != nil && !raw {
		var err error
		if b, err = json.Marshal(body); err != nil {
			return nil, err
		}
	}
	if apicall.HasEmptyName(path) {
		return nil, usageError{errors.New("a name is empty")}
	}
	if u, err := url.Parse(c.url); err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return nil, usageError{fmt.Errorf("--admin-url: %q is not http://HOST:PORT", c.url)}
	}
	r, err := http.NewRequestWithContext(ctx, method, strings.TrimRight(c.url, "/")+path, bytes.NewReader(b))
	if err != nil {
		return nil, usageError{fmt.Errorf("--admin-url: %q is not http://HOST:PORT", c.url)}
	}
	user, password, ok := strings.Cut(c.user, ":")
	if !ok {
		return nil, usageError{errors.New("--user: expected USER:PASSWORD")}
	}
	r.SetBasicAuth(user, password)
	return r, nil
}

// notFound is RabbitMQ's reason for a missing object. It does not name the object.
const notFound = "Not Found"

func (c *client) refused(path string, answer *http.Response, body []byte) error {
	var e api.Error
	status := strings.ToLower(answer.Status)
	switch {
	case certs.WantsTLS(answer, body):
		return usageError{fmt.Errorf("--admin-url: %s requires HTTPS: begin the URL with https://", c.url)}
	case json.Unmarshal(body, &e) == nil && len(e.Faults) > 0:
		return fmt.Errorf("%s:\n%s", status, strings.Join(e.Faults, "\n"))
	case e.Reason == notFound:
		return fmt.Errorf("%s: %s does not exist: check the names and the vhost", status, strings.TrimSuffix(path, "?"))
	case e.Reason == "":
		return fmt.Errorf("the node responded with %s", answer.Status)
	case answer.StatusCode == http.StatusUnauthorized || answer.StatusCode == http.StatusForbidden:
		user, _, _ := strings.Cut(c.user, ":")
		return fmt.Errorf("%s: %s (as user %q; use --user USER:PASSWORD for another)", status, e.Reason, user)
	}
	return fmt.Errorf("%s: %s", status, e.Reason)
}

// get decodes the response to a GET into v. With --json it prints the response instead, and reports
// that it did.
func (c *client) get(path string, v any) (printed bool, err error) {
	b, err := c.do(http.MethodGet, path, nil)
	if err != nil {
		return false, err
	}
	if c.json {
		_, err = c.out.Write(b)
		return true, err
	}
	return false, c.decode(b, v)
}

// fetch decodes the response to a GET into v, whether or not --json is set.
func (c *client) fetch(path string, v any) error {
	b, err := c.do(http.MethodGet, path, nil)
	if err != nil {
		return err
	}
	return c.decode(b, v)
}

// decode parses a response of the admin API.
func (c *client) decode(response []byte, v any) error {
	if json.Unmarshal(response, v) != nil {
		return fmt.Errorf("unexpected response from %s: check that --admin-url is the admin port of an Understudy node", c.url)
	}
	return nil
}

// table prints rows under their titles.
func table(out io.Writer, titles []string, rows [][]any) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, strings.Join(titles, "\t"))
	for _, row := range rows {
		cells := make([]string, len(row))
		for i, v := range row {
			cells[i] = cell(v)
		}
		fmt.Fprintln(w, strings.Join(cells, "\t"))
	}
	return w.Flush()
}

// cell formats a value, and replaces control characters so that a name cannot control the terminal.
func cell(v any) string {
	text := fmt.Sprint(v)
	return strings.Map(func(r rune) rune {
		if safetext.Unsafe(r) {
			return '.'
		}
		return r
	}, text)
}
