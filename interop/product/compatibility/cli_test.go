//go:build interop

package compatibility

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// command runs a subcommand of a binary against the node, and returns its output and exit code.
func (r *run) command(binary string, args ...string) (output string, code int) {
	ctx, cancel := context.WithTimeout(r.Context(), harness.Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, binary, args...)
	if slices.Contains([]string{"publish", "get"}, args[0]) {
		cmd.Args = append(cmd.Args, "--amqp-url", r.node.URL())
	} else {
		cmd.Args = append(cmd.Args, "--admin-url", "http://"+r.node.Admin)
	}
	var stdout bytes.Buffer
	cmd.Stdout = &stdout
	cmd.Env = append(os.Environ(), "UNDERSTUDY_CONTEXT_FILE=")
	if err := cmd.Run(); !errors.As(err, new(*exec.ExitError)) {
		r.must(err)
	}
	return stdout.String(), cmd.ProcessState.ExitCode()
}

// The command lines, separated by commas.
const (
	listings = `queues list, exchanges list, bindings list, policies list, users list, vhosts list, permissions list, connections list,
		consumers list, sessions list, nodes list, standby status, status, status --verbose, audit, problems, upgrade status,
		shovels list, parameters list, queues messages orders --vhost shop, groups list, encryption status, settings list,
		messages find --queue orders --vhost shop, delayed list, retained list, retained count,
		queues messages orders --vhost shop --handles, migrate status, migrate show, migrate return check`

	otherCommands = `users add cli secret monitoring, users password cli other, users tags cli, permissions set cli a b c,
		permissions delete cli, users delete cli, users delete cli, vhosts add cli, vhosts delete cli,
		policies set cli ^cli {"max-length":1}, policies delete cli, publish cli body, get cli, get cli, get none,
		queues purge cli, queues delete none, definitions export, queues list --unknown,
		health ready, health live, queues pause cli, queues resume cli,
		queues add added, queues show added, exchanges add added, bindings add amq.topic added, messages find --queue none,
		messages find --id none, log-level show, backup show,
		publish cli body, messages delete cli --routing-key cli --dry-run, messages move cli --routing-key cli --to added --yes,
		messages delete added --routing-key cli --yes, messages delete cli --id none --yes, delayed cancel --id none --yes,
		delayed release --id none --yes, retained show none, retained delete --all --dry-run, messages find --publisher guest,
		migrate return export, migrate stop, migrate finish, vhosts add cli, vhosts delete cli --yes, upgrade postpone --for never`
)

// runCommands runs the commands of the release with the node's own binary. The release's binary
// runs the listings too, as on an operator's host that was not upgraded.
func runCommands(r *run) {
	c := r.consuming()
	defer c.close()
	r.call("PUT", "queues/%2F/cli", `{"durable":true}`)
	for line := range strings.SplitSeq(listings, ",") {
		r.list(strings.Fields(line))
	}
	for i, line := range strings.Split(otherCommands, ",") {
		args := strings.Fields(line)
		_, code := r.command(r.binary, args...)
		r.see(fmt.Sprintf("command %d, %s", i+1, strings.Join(args, " ")), code)
	}
	r.inVhost(republish)
}

var heading = regexp.MustCompile(`(?m)^[A-Z][A-Z /_-]+  [A-Z][A-Z /_-]+$`)

// list records the exit code of a listing, the columns of its first table, and its JSON fields.
func (r *run) list(args []string) {
	name := strings.Join(args, " ")
	text, code := r.command(r.binary, args...)
	r.see(name, code)
	for i, column := range regexp.MustCompile(`\S+( \S+)*`).FindAllString(heading.FindString(text), -1) {
		r.see(fmt.Sprintf("%s, column %d", name, i+1), column)
	}
	text, _ = r.command(r.binary, append(args, "--json")...)
	r.seeJSON(name+" --json ", text, false)
	_, code = r.command(r.released, args...)
	r.see(name+" of the release", code)
}

// republish purges 25 messages, and has the command line publish them again, twice.
func republish(c *client) {
	c.queue("q", nil).publish("", "q", slices.Repeat([]string{"a"}, 25)...).result()
	c.call("DELETE", "queues/"+c.vhost+"/q/contents", "")
	for _, attempt := range []string{"first", "second"} {
		_, code := c.command(c.binary, strings.Fields("messages find --queue q --outcome purged --republish --yes --vhost "+c.vhost)...)
		c.see(attempt+" republish", fmt.Sprintf("exit code %d, %d messages", code, strings.Count(c.drain("q").result(), " a")))
	}
}
