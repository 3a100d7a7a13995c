package ctl

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// explicitPlugin is the only plugin that is listed as explicitly enabled. Configuration tools try
// to disable every other such plugin that they do not know.
const explicitPlugin = "rabbitmq_management"

const pluginFlags = " [PLUGIN...] [--all] [--online] [--offline]"

var pluginCommands = []command{
	{
		usage: "list [PATTERN] [-m/--minimal] [-v/--verbose] [-E/--enabled] [-e/--implicitly-enabled]",
		needs: needsNothing,
		run:   listPlugins,
		announce: func(c *call) string {
			return `Listing plugins with pattern "` + cmp.Or(when(len(c.args) > 0, "{0}"), ".*") + `" ...`
		},
	},
	{usage: "enable" + pluginFlags, needs: needsNothing, run: enablePlugins},
	{usage: "disable" + pluginFlags, needs: needsNothing, run: disablePlugins},
	{
		usage: "is_enabled PLUGIN... [--online] [--offline]", needs: needsNothing, run: isEnabled,
	},
}

func isBuiltIn(plugin string) bool { return slices.Contains(api.BuiltInPlugins, plugin) }

// pluginNode names the node, if one runs. Plugins are part of the program, so they can be listed
// and enabled without a node, as in the build of an image.
func (c *call) pluginNode() (running bool) {
	_ = c.identify() // the name is set if the node has answered
	running = c.node != ""
	c.node = cmp.Or(c.node, api.NodePrefix+"localhost")
	return running
}

func (c *call) inform(line string) {
	if !c.quiet() && !c.isJSON() {
		c.println(line)
	}
}

func listPlugins(c *call) error {
	pattern, err := regexp.Compile(strings.Join(c.args, ""))
	if err != nil {
		return fail(exitData, "%q is not a regular expression", c.args[0])
	}
	names := slices.DeleteFunc(slices.Clone(api.BuiltInPlugins), func(name string) bool {
		return !pattern.MatchString(name) || c.on("enabled") && !c.on("implicitly-enabled") && name != explicitPlugin
	})
	running := c.pluginNode()
	width := slices.Max(append(convert(names, func(name string) int { return len(name) }), 0))
	lines := names
	if !c.on("minimal") {
		c.inform(" Configured: E = explicitly enabled; e = implicitly enabled\n | Status: " +
			cmp.Or(when(running, "* = running on "+c.node), "[failed to contact "+c.node+" - status not shown]") + "\n |/")
		lines = convert(names, func(name string) string {
			return fmt.Sprintf("[%s%s] %-*s %s",
				cmp.Or(when(name == explicitPlugin, "E"), "e"), cmp.Or(when(running, "*"), " "), width, name, api.CompatibleVersion)
		})
	}
	c.report(strings.Join(lines, "\n"), object{
		"status": cmp.Or(when(running, "running"), "node_down"), "format": "normal", "plugins": convert(names, func(name string) object {
			return object{
				"name":    name,
				"enabled": cmp.Or(when(name == explicitPlugin, "enabled"), "implicit"),
				"running": running,
				"version": api.CompatibleVersion,
			}
		}),
	})
	return nil
}

// changePlugins prints the result of enable or disable, neither of which changes anything.
func (c *call) changePlugins(verb string, refused error) error {
	if len(c.args) == 0 && !c.on("all") {
		return c.misuse("not enough arguments")
	}
	c.pluginNode()
	c.inform(verb + " plugins on node " + c.node + ":\n" + strings.Join(c.args, "\n"))
	if refused != nil {
		return refused
	}
	c.report("The following plugins have been configured:\n  "+strings.Join(api.BuiltInPlugins, "\n  ")+
		"\nApplying plugin configuration to "+c.node+"...\nPlugin configuration unchanged.",
		object{"set": api.BuiltInPlugins, "enabled": []string{}, "started": []string{}, "stopped": []string{}})
	return nil
}

// missingPlugins returns an error that names the arguments that are not built in, or nil.
func (c *call) missingPlugins(code int) error {
	if missing := slices.DeleteFunc(slices.Clone(c.args), isBuiltIn); len(missing) > 0 {
		return fail(code, "Understudy does not have %s, and cannot load plugins. Built in are: %s",
			strings.Join(missing, ", "), strings.Join(api.BuiltInPlugins, ", "))
	}
	return nil
}

func enablePlugins(c *call) error { return c.changePlugins("Enabling", c.missingPlugins(exitSoftware)) }

func disablePlugins(c *call) error {
	var refused error
	if c.on("all") || slices.ContainsFunc(c.args, isBuiltIn) {
		refused = fail(exitSoftware, "A built-in plugin cannot be disabled. Restrict its use with permissions, --admin or --bridge-hosts instead")
	}
	return c.changePlugins("Disabling", refused)
}

func isEnabled(c *call) error {
	subject := "Plugin " + c.args[0] + " is"
	if len(c.args) > 1 {
		subject = "Plugins " + strings.Join(c.args, ", ") + " are"
	}
	if !c.pluginNode() && !c.on("offline") {
		return c.identify()
	}
	c.inform("Asking node " + c.node + " if p" + subject[1:] + " enabled...")
	if err := c.missingPlugins(exitUnavailable); err != nil {
		return err
	}
	text := subject + " enabled on node " + c.node
	c.report(text, object{"message": text, "result": "ok"})
	return nil
}
