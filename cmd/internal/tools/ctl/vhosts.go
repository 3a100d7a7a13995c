package ctl

import (
	"errors"
	"net/http"
	"strings"
)

const vhostFlags = " [-d/--description TEXT] [--tags LIST] [--default-queue-type TYPE]"

var vhostCommands = []command{
	{usage: "add_vhost VHOST" + vhostFlags, banner: `Adding vhost "{0}" ...`, run: putVhost},
	{
		usage: "update_vhost_metadata VHOST" + vhostFlags + " [--protected-from-deletion]", banner: `Updating metadata of vhost "{0}" ...`,
		noVhost: exitData, run: putVhost,
	},
	{
		usage:   "set_vhost_tags VHOST [TAG...]",
		banner:  `Setting tags for virtual host "{0}" to [{rest}] ...`,
		noVhost: exitData,
		run:     setTags("vhosts"),
	},
	{usage: "delete_vhost VHOST", banner: `Deleting vhost "{0}" ...`, noVhost: exitData, run: deleteVhost},
	{
		usage: "enable_vhost_deletion_protection VHOST", banner: `Protecting virtual host "{0}" from removal by updating its metadata...`,
		noVhost: exitData, run: protect(http.MethodPost),
	},
	{
		usage:   "disable_vhost_deletion_protection VHOST",
		banner:  `Removing deletion protection from virtual host "{0}" by updating its metadata...`,
		noVhost: exitData,
		run:     protect(http.MethodDelete),
	},
	{usage: "list_vhosts [COLUMN...]", banner: "Listing vhosts ...", run: list},
	{
		usage:   "trace_on",
		banner:  `Starting tracing for vhost "{vhost}" ...`,
		noVhost: exitData,
		run:     trace(true, "Trace enabled for vhost {vhost}"),
	},
	{
		usage:   "trace_off",
		banner:  `Stopping tracing for vhost "{vhost}" ...`,
		noVhost: exitData,
		run:     trace(false, "Trace disabled for vhost {vhost}"),
	},
}

// putVhost creates a vhost, or changes the fields that the flags name.
func putVhost(c *call) error {
	body := object{}
	for _, flag := range []string{"description", "tags", "default-queue-type"} {
		if value, given := c.flags[flag]; given {
			body[strings.ReplaceAll(flag, "-", "_")] = value
		}
	}
	if _, given := c.flags["protected-from-deletion"]; given {
		body["protected_from_deletion"] = c.on("protected-from-deletion")
	}
	return c.put(path("vhosts", c.vhost()), body)
}

func deleteVhost(c *call) error {
	err := c.delete(path("vhosts", c.vhost()))
	if r := (refusal{}); errors.As(err, &r) && r.status == http.StatusPreconditionFailed {
		return fail(exitData, "%s", r.reason)
	}
	return err
}

func protect(method string) func(*call) error {
	return func(c *call) error { return c.send(method, c.route("vhosts {vhost} deletion protection"), nil) }
}

func trace(on bool, result string) func(*call) error {
	return func(c *call) error {
		err := c.put(path("vhosts", c.vhost()), object{"tracing": on})
		if err == nil {
			c.sayValue(c.expand(result))
		}
		return err
	}
}
