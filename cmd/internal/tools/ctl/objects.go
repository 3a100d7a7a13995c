package ctl

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
	"github.com/understudy-mq/understudy/cmd/internal/tools/largeimport"
)

var objectCommands = []command{
	{
		usage: "purge_queue QUEUE", banner: "Purging queue '{0}' in vhost '{vhost}' ...", run: func(c *call) error {
			return orMissing(c.delete(c.route("queues {vhost} {0} contents")), c.noQueue(exitData))
		},
	},
	{usage: "delete_queue QUEUE [-e/--if-empty] [-u/--if-unused] [--force]", announce: announceDeletion, run: deleteQueue},
	{usage: "close_connection PID REASON", banner: "Closing connection {0}, reason: {1}...", run: closeConnection},
	{
		usage:    "close_all_connections REASON [--global] [--limit N] [--per-connection-delay N]",
		announce: announceClosing,
		timeout:  time.Hour,
		run:      closeAll,
	},
	{
		usage: "close_all_user_connections USER REASON", banner: "Closing connections of user {0}, reason: {1}...",
		run: func(c *call) error { return c.close(path("connections", "username", c.args[0])) },
	},
}

var definitionCommands = []command{
	{
		usage: "export_definitions FILE [--format FORMAT]", run: exportDefinitions, announce: func(c *call) string {
			return when(c.args[0] != "-", `Exporting definitions in JSON to a file at "{0}" ...`)
		},
	},
	{
		usage: "import_definitions [FILE] [--format FORMAT] [--skip-if-unchanged]", timeout: time.Hour, run: importDefinitions,
		announce: func(c *call) string {
			if len(c.args) == 0 {
				return "Importing definitions in JSON from standard input ..."
			}
			_, err := os.Stat(c.args[0])
			return when(err == nil, `Importing definitions in JSON from a file at "{0}" ...`)
		},
	},
}

func (c *call) noQueue(code int) error {
	return fail(code, "No such queue was found: '%s' in vhost '%s'", c.args[0], c.vhost())
}

func announceDeletion(c *call) string {
	return "Deleting queue '{0}' on vhost '{vhost}' " + when(c.on("if-empty"), "if queue is empty ") +
		when(c.on("if-empty") && c.on("if-unused"), "and ") + when(c.on("if-unused"), "if queue is unused ") + "..."
}

func deleteQueue(c *call) error {
	var before object
	queue := c.route("queues {vhost} {0}")
	err := c.get(queue, &before)
	if err == nil {
		err = c.delete(fmt.Sprintf("%s?if-empty=%t&if-unused=%t", queue, c.on("if-empty"), c.on("if-unused")))
	}
	if err == nil {
		c.say(fmt.Sprintf("Queue was successfully deleted with %v ready messages", before["messages_ready"]))
	}
	return orMissing(err, c.noQueue(exitUsage))
}

// close closes the client connections that an API path selects, with the command's last argument as
// the reason. A connection that has ended meanwhile is not an error.
func (c *call) close(path string) error {
	reason := strings.Join(strings.Fields(c.args[len(c.args)-1]), " ") // a header is one line
	return orMissing(c.send(http.MethodDelete, path, nil, func(r *http.Request) { r.Header.Set("X-Reason", reason) }), nil)
}

func (c *call) connections(keep func(api.Connection) bool) (list []api.Connection, err error) {
	err = c.get(path("connections")+"?columns=name,node,vhost", &list)
	return slices.DeleteFunc(list, func(x api.Connection) bool { return !keep(x) }), err
}

// closeConnection takes the pid of list_connections, or a connection's name.
func closeConnection(c *call) error {
	id := c.args[0]
	if !strings.HasPrefix(id, "<") && !strings.Contains(id, " -> ") {
		return fail(exitData, "%q is not a pid or a name of list_connections", id)
	}
	list, err := c.connections(func(x api.Connection) bool { return id == x.Name || id == pid(x.Node, x.Name) })
	if err != nil || len(list) == 0 {
		return err
	}
	return c.close(path("connections", list[0].Name))
}

func announceClosing(c *call) string {
	if c.on("global") {
		return "Closing all connections to node {node} (across all vhosts), reason: {0}..."
	}
	return "Closing " + cmp.Or(when(c.number("limit") > 0, "{limit}"), "all") + " connections in vhost {vhost}, reason: {0}..."
}

func closeAll(c *call) error {
	list, err := c.connections(func(x api.Connection) bool {
		return (c.on("global") && x.Node == c.node) || (!c.on("global") && x.Vhost == c.vhost())
	})
	if limit := c.number("limit"); limit > 0 && !c.on("global") {
		list = list[:min(limit, len(list))]
	}
	for i := 0; err == nil && i < len(list); i++ {
		err = c.close(path("connections", list[i].Name))
		time.Sleep(time.Duration(c.number("per-connection-delay")) * time.Millisecond)
	}
	if err == nil {
		c.sayValue(fmt.Sprintf("Closed %d connections", len(list)))
	}
	return err
}

func (c *call) checkFormat() error {
	if !strings.EqualFold(c.flag("format", "json"), "json") {
		return fail(exitData, "Definitions must be in JSON: omit --format")
	}
	return nil
}

func exportDefinitions(c *call) error {
	if err := c.checkFormat(); err != nil {
		return err
	}
	text, err := c.request(http.MethodGet, path("definitions"), nil)
	if err != nil {
		return err
	}
	if c.args[0] == "-" {
		c.printed = true
		c.println(strings.TrimSpace(string(text)))
		return nil
	}
	if err := os.WriteFile(c.args[0], text, 0o600); err != nil { // the export contains password hashes
		return fail(exitData, "Cannot write the definitions: %v", err)
	}
	return nil
}

func importDefinitions(c *call) error {
	if err := c.checkFormat(); err != nil {
		return err
	}
	from := c.Stdin
	if len(c.args) > 0 {
		f, err := os.Open(c.args[0])
		if err != nil {
			return fail(exitData, "Cannot read the definitions: %v", err)
		}
		defer f.Close()
		from = f
	}
	text, err := io.ReadAll(io.LimitReader(from, adminclient.BodyBytesMax)) // the node's limit is lower
	if err != nil {
		return fail(exitData, "Cannot read the definitions: %v", err)
	}
	if largeimport.Needed(text) {
		return fail(exitData, "The definitions are too large for one request. Import them with: understudy definitions import FILE")
	}
	err = c.send(http.MethodPost, path("definitions"), text)
	if r := (refusal{}); errors.As(err, &r) && r.status == http.StatusBadRequest {
		return fail(exitData, "%s", r.reason)
	}
	if err == nil && !c.quiet() && !c.isJSON() { // scripts look for RabbitMQ's words; the import is complete
		c.println("Successfully started definition import. This process is asynchronous and can take some time. Watch target node logs for completion.")
	}
	return err
}
