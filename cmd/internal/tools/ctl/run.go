package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/cmd/internal/tools/contexts"
)

// Tools are the names of RabbitMQ's programs that Run stands in for.
var Tools = []string{"rabbitmqctl", "rabbitmq-diagnostics", "rabbitmq-plugins", "rabbitmq-queues", "rabbitmq-streams", "rabbitmq-upgrade"}

// Process is the environment of a command line.
type Process struct {
	Name           string // the program's name, for the help text
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Getenv         func(name string) string
	// UsesContext applies the current context. RabbitMQ's own names do not, because scripts expect the local node.
	UsesContext bool
}

// RabbitMQ's exit codes, which are those of sysexits.h.
const (
	exitUsage       = 64
	exitData        = 65
	exitNoUser      = 67
	exitUnavailable = 69 // also for any error without a code of its own
	exitSoftware    = 70
	exitTimeout     = 75
)

// failure is an error with its exit code.
type failure struct {
	code int
	text string
}

func (f failure) Error() string { return f.text }

func fail(code int, format string, args ...any) error {
	return failure{code, fmt.Sprintf(format, args...)}
}

// call is one run of a command.
type call struct {
	Process
	ctx         context.Context
	command     *command
	args        []string
	flags       map[string]string // by long name; a switch is "true" or "false"
	node        string            // the node's name, once it has answered
	cluster     contexts.Context  // its AdminURL is "" for the data directory's socket
	web         *http.Client
	otherHost   string // the host of the node that is checked through its peer port, or ""
	awaitsPeers bool   // see api.Status
	printed     bool   // the command has printed a result
	broken      error  // the first error of Stdout
}

// Run carries out a command line, and returns its exit code.
func Run(ctx context.Context, p Process, args []string) int {
	p.Stdout = safetext.Writer{Raw: p.Stdout}
	p.Stderr = safetext.Writer{Raw: p.Stderr}
	c := &call{Process: p, ctx: ctx, flags: map[string]string{}}
	err := c.parse(args)
	if err == nil {
		err = c.execute()
	}
	return c.finish(err)
}

// finish prints a command's error, if any, and returns the exit code.
func (c *call) finish(err error) int {
	if c.web != nil {
		c.web.CloseIdleConnections()
	}
	if err = cmp.Or(err, c.broken); err == nil {
		return 0
	}
	f := failure{exitUnavailable, err.Error()}
	errors.As(err, &f)
	if text := safetext.Redact(f.text); c.isJSON() {
		fmt.Fprintln(c.Stderr, jsonText(object{"message": text, "node": c.node, "result": "error"}))
	} else {
		fmt.Fprintln(c.Stderr, "Error:\n"+text)
	}
	return f.code
}

func (c *call) execute() error {
	if c.on("help") {
		return c.help(c.command)
	}
	if c.command.name() == "help" { // it needs no cluster, and must work with a broken context
		return helpCommand(c)
	}
	ctx, cancel := context.WithTimeout(c.ctx, c.timeout())
	defer cancel()
	c.ctx = ctx
	if err := c.locate(); err != nil {
		return err
	}
	if err := c.selectNode(); err != nil {
		return err
	}
	if err := c.connect(c.command.needs); err != nil {
		return err
	}
	if banner := c.banner(); banner != "" && !c.quiet() && !c.isJSON() && c.flags["formatter"] != "csv" {
		c.println(banner)
	}
	if c.on("dry-run") {
		return nil
	}
	proceed, err := c.checkNames()
	if proceed {
		err = c.command.run(c)
	}
	if err == nil && !c.printed && c.isJSON() {
		c.report("", object{"node": c.node, "result": "ok"})
	}
	return err
}

// checkNames reports whether the user and the vhost that the command needs exist.
func (c *call) checkNames() (bool, error) {
	for _, x := range []struct {
		code             int
		kind, name, text string
	}{
		{c.command.noUser, "users", c.expand("{0}"), "User %q does not exist"},
		{c.command.noVhost, "vhosts", c.vhost(), "Virtual host '%s' does not exist"},
	} {
		if x.code == 0 {
			continue
		}
		switch exists, err := c.exists(path(x.kind, x.name)); {
		case err != nil || (!exists && x.code == succeed):
			return false, err
		case !exists:
			return false, fail(x.code, x.text, x.name)
		}
	}
	return true, nil
}

// vhost returns the vhost that the command is about.
func (c *call) vhost() string {
	if c.command.syntax().first == "VHOST" {
		return c.args[0]
	}
	return c.flag("vhost", "/")
}

// flag returns a flag's value, or the default if the flag is not given.
func (c *call) flag(name, otherwise string) string {
	if value, given := c.flags[name]; given {
		return value
	}
	return otherwise
}

func (c *call) on(name string) bool { return c.flags[name] == "true" }
func (c *call) quiet() bool         { return c.on("quiet") || c.on("silent") }
func (c *call) isJSON() bool        { return c.flags["formatter"] == "json" }

const defaultTimeout = time.Minute

func (c *call) timeout() time.Duration {
	if seconds := c.number("timeout"); seconds > 0 {
		return time.Duration(seconds) * time.Second
	}
	return cmp.Or(c.command.timeout, defaultTimeout)
}

func (c *call) banner() string {
	if c.command.announce != nil {
		return c.expand(c.command.announce(c))
	}
	return c.expand(c.command.banner)
}

// expand fills in a template. {0} is the first argument, {rest} the list of the others, and
// {user} or {limit} a flag.
func (c *call) expand(template string) string {
	pairs := []string{
		"{node}", c.node, "{vhost}", c.vhost(), "{seconds}", fmt.Sprint(int(c.timeout().Seconds())),
		"{priority}", c.flag("priority", "0"), "{user}", c.flag("user", "guest"), "{limit}", c.flags["limit"],
		"{rest}", strings.Join(c.args[min(1, len(c.args)):], ", "),
	}
	for i, arg := range c.args {
		pairs = append(pairs, fmt.Sprintf("{%d}", i), arg)
	}
	return strings.NewReplacer(pairs...).Replace(template)
}

// words splits lists such as "a,b" or "a b", and removes duplicates.
func words(lists ...string) []string {
	all := []string{}
	for _, word := range strings.FieldsFunc(strings.Join(lists, ","), func(r rune) bool { return r == ',' || r == ' ' }) {
		if !slices.Contains(all, word) {
			all = append(all, word)
		}
	}
	return all
}
