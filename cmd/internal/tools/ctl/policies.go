package ctl

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/jsontext"
)

const (
	policyUsage  = " NAME PATTERN JSON [--priority N] [--apply-to KIND]"
	policyBanner = ` "{0}" for pattern "{1}" to "{2}" with priority "{priority}" for vhost "{vhost}" ...`
)

var policyCommands = []command{
	{usage: "set_policy" + policyUsage, banner: "Setting policy" + policyBanner, noVhost: exitData, run: setPolicy("policies")},
	{usage: "clear_policy NAME", banner: `Clearing policy "{0}" on vhost "{vhost}" ...`, run: clearParameter("policies {vhost} {0}")},
	{usage: "list_policies", banner: `Listing policies for vhost "{vhost}" ...`, noVhost: exitData, run: list},
	{
		usage: "set_operator_policy" + policyUsage, banner: "Setting operator policy override" + policyBanner,
		noVhost: exitData, run: setPolicy("operator-policies"),
	},
	{
		usage: "clear_operator_policy NAME", banner: `Clearing operator policy "{0}" on vhost "{vhost}" ...`,
		run: clearParameter("operator-policies {vhost} {0}"),
	},
	{usage: "list_operator_policies", banner: `Listing operator policy overrides for vhost "{vhost}" ...`, noVhost: exitData, run: list},
	{
		usage:   "set_parameter COMPONENT NAME JSON",
		banner:  `Setting runtime parameter "{1}" for component "{0}" to "{2}" in vhost "{vhost}" ...`,
		noVhost: exitData,
		run:     setParameter("parameters {0} {vhost} {1}"),
	},
	{
		usage: "clear_parameter COMPONENT NAME", banner: `Clearing runtime parameter "{1}" for component "{0}" on vhost "{vhost}" ...`,
		run: clearParameter("parameters {0} {vhost} {1}"),
	},
	{
		usage: "list_parameters", banner: `Listing runtime parameters for vhost "{vhost}" ...`, noVhost: exitData,
		run: func(c *call) error { return c.list("", func(r object) bool { return r["vhost"] == c.vhost() }) },
	},
	{
		usage:  "set_global_parameter NAME JSON",
		banner: `Setting global runtime parameter "{0}" to "{1}" ...`,
		run:    setParameter("global-parameters {0}"),
	},
	{
		usage:  "clear_global_parameter NAME",
		banner: `Clearing global runtime parameter "{0}" ...`,
		run:    clearParameter("global-parameters {0}"),
	},
	{usage: "list_global_parameters", banner: "Listing global runtime parameters ...", run: list},
}

var limitCommands = []command{
	{
		usage: "set_vhost_limits JSON", banner: `Setting vhost limits to "{0}" for vhost "{vhost}" ...`,
		noVhost: exitData, run: setParameter(vhostLimits),
	},
	{usage: "clear_vhost_limits", banner: `Clearing vhost "{vhost}" limits ...`, run: clearParameter(vhostLimits)},
	{usage: "list_vhost_limits [--global]", announce: announceLimits("vhost"), run: listVhostLimits},
	{
		usage:  "set_user_limits USER JSON",
		banner: `Setting user limits to "{1}" for user "{0}" ...`,
		noUser: exitUnavailable,
		run:    setUserLimits,
	},
	{
		usage: "clear_user_limits USER LIMIT", noUser: exitUnavailable, run: clearUserLimits, announce: func(c *call) string {
			if c.args[1] == "all" {
				return `Clearing all limits for user "{0}" ...`
			}
			return `Clearing "{1}" limit for user "{0}" ...`
		},
	},
	{usage: "list_user_limits [--user USER] [--global]", announce: announceLimits("user"), run: listUserLimits},
}

const vhostLimits = "parameters vhost-limits {vhost} limits"

// document returns the command's last argument, which must be JSON.
func (c *call) document() (value json.RawMessage, err error) {
	if err := json.Unmarshal([]byte(c.args[len(c.args)-1]), &value); err != nil {
		return nil, fmt.Errorf("could not parse the JSON document: %w", jsontext.Explain(err))
	}
	return value, nil
}

func setPolicy(kind string) func(*call) error {
	return func(c *call) error {
		definition, err := c.document()
		if err != nil {
			return err
		}
		return c.put(path(kind, c.vhost(), c.args[0]),
			object{"pattern": c.args[1], "definition": definition, "priority": c.number("priority"), "apply-to": c.flag("apply-to", "all")})
	}
}

func setParameter(route string) func(*call) error {
	return func(c *call) error {
		value, err := c.document()
		if err != nil {
			return err
		}
		return c.put(c.route(route), object{"value": value})
	}
}

func clearParameter(route string) func(*call) error {
	return func(c *call) error {
		//lint:ignore ST1005 RabbitMQ's text, which scripts look for
		return orMissing(c.delete(c.route(route)), errors.New("Parameter does not exist"))
	}
}

func announceLimits(kind string) func(*call) string {
	return func(c *call) string {
		if c.on("global") {
			return "Listing limits for all " + kind + "s ..."
		}
		return "Listing limits for " + kind + ` "{` + kind + `}" ...`
	}
}

// listAllLimits prints the limits of every user or vhost.
func (c *call) listAllLimits(kind string) error {
	var rows []object
	if err := c.get(path(kind+"-limits"), &rows); err != nil {
		return err
	}
	for _, row := range rows {
		row["limits"] = jsonText(row["value"])
	}
	c.table([]string{kind, "limits"}, rows, false)
	return nil
}

func listVhostLimits(c *call) error {
	if c.on("global") {
		return c.listAllLimits("vhost")
	}
	var rows []object
	if err := c.get(path("vhost-limits", c.vhost()), &rows); err != nil {
		return orMissing(err, fail(exitData, "Virtual host '%s' does not exist", c.vhost()))
	}
	if len(rows) == 0 {
		c.table(nil, nil, false)
	} else {
		c.sayValue(jsonText(rows[0]["value"]))
	}
	return nil
}

func listUserLimits(c *call) error {
	if c.on("global") {
		return c.listAllLimits("user")
	}
	var user struct{ Limits object }
	if err := c.get(c.route("users {user}"), &user); err != nil {
		return orMissing(err, fail(exitUnavailable, "User %q does not exist", c.expand("{user}")))
	}
	c.say(jsonText(user.Limits))
	return nil
}

// setUserLimits changes the user's limits that the JSON argument names, and leaves the others
// unchanged.
func setUserLimits(c *call) error {
	var limits map[string]int32
	if json.Unmarshal([]byte(c.args[1]), &limits) != nil {
		return errors.New(`the limits are not a JSON object of integers, such as {"max-connections": 10}`)
	}
	for name := range limits { // validate all names before any limit is changed
		if name != api.LimitConnections && name != api.LimitChannels {
			return fmt.Errorf("user limit %q is not known; use %s or %s", name, api.LimitConnections, api.LimitChannels)
		}
	}
	for _, name := range keys(limits) {
		if err := c.put(path("user-limits", c.args[0], name), object{"value": limits[name]}); err != nil {
			return err
		}
	}
	return nil
}

func clearUserLimits(c *call) error {
	names := c.args[1:]
	if c.args[1] == "all" {
		names = []string{api.LimitConnections, api.LimitChannels}
	}
	for _, name := range names {
		if err := c.delete(path("user-limits", c.args[0], name)); err != nil {
			return err
		}
	}
	return nil
}
