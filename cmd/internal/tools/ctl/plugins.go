package ctl

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// explicitPlugin is the only plugin that is listed as explicitly enabled, if there is no file
// enabled_plugins. Configuration tools try to disable every other such plugin that they do not
// know.
const explicitPlugin = "rabbitmq_management"

const pluginFlags = " [PLUGIN...] [--all] [--online] [--offline]"

var pluginCommands = []command{
	{
		usage: "list [PATTERN] [-m/--minimal] [-v/--verbose] [-E/--enabled] [-e/--implicitly-enabled]",
		needs: needsNothing,
		run:   withPlugins(listPlugins),
		announce: func(c *call) string {
			return `Listing plugins with pattern "` + cmp.Or(when(len(c.args) > 0, "{0}"), ".*") + `" ...`
		},
	},
	{usage: "enable" + pluginFlags, needs: needsNothing, run: withPlugins(enablePlugins)},
	{usage: "set [PLUGIN...] [--online] [--offline]", needs: needsNothing, run: withPlugins(setPlugins)},
	{usage: "disable" + pluginFlags, needs: needsNothing, run: withPlugins(disablePlugins)},
	{
		usage: "is_enabled PLUGIN... [--online] [--offline]", needs: needsNothing, run: withPlugins(isEnabled),
	},
}

func withPlugins(run func(*call, pluginFile) error) func(*call) error {
	return func(c *call) error {
		f, err := c.readPlugins()
		if err != nil {
			return err
		}
		return run(c, f)
	}
}

// allPlugins are the plugins whose features the program has.
var allPlugins = slices.Sorted(slices.Values(slices.Concat(api.BuiltInPlugins, api.ProtocolPlugins)))

func isBuiltIn(plugin string) bool { return slices.Contains(allPlugins, plugin) }

// pluginNode names the node, if one runs. Plugins are part of the program, so they can be listed
// and enabled without a node, as in the build of an image.
func (c *call) pluginNode() (running bool) {
	_ = c.identify() // the name is set if the node has answered
	running = c.node != ""
	c.node = cmp.Or(c.node, api.NodePrefix+"localhost")
	return running
}

// runningPlugins returns a function that reports whether the node runs a plugin. The listeners of MQTT and
// STOMP follow the file only after a restart.
func (c *call) runningPlugins(f pluginFile) func(name string) bool {
	var s survey
	if f.path == "" || c.identify() != nil || c.get(path("overview"), &s.overview) != nil {
		return f.isOn
	}
	open := s.protocolPlugins(c.node)
	return func(name string) bool {
		if slices.Contains(api.ProtocolPlugins, name) {
			return api.Enables(open, name)
		}
		return f.isOn(name)
	}
}

func (c *call) inform(line string) {
	if !c.quiet() && !c.isJSON() {
		c.println(line)
	}
}

func listPlugins(c *call, f pluginFile) error {
	pattern, err := regexp.Compile(strings.Join(c.args, ""))
	if err != nil {
		return fail(exitData, "%q is not a regular expression", c.args[0])
	}
	mark := func(name string) string {
		return cmp.Or(when(slices.Contains(f.names, name), "E"), when(f.isOn(name), "e"), " ")
	}
	selected := cmp.Or(when(c.on("implicitly-enabled"), "Ee"), when(c.on("enabled"), "E"), "Ee ")
	names := slices.DeleteFunc(slices.Clone(allPlugins), func(name string) bool {
		return !pattern.MatchString(name) || !strings.Contains(selected, mark(name))
	})
	running := c.pluginNode()
	runs := c.runningPlugins(f)
	width := slices.Max(append(convert(names, func(name string) int { return len(name) }), 0))
	lines := names
	if !c.on("minimal") {
		c.inform(" Configured: E = explicitly enabled; e = implicitly enabled\n | Status: " +
			cmp.Or(when(running, "* = running on "+c.node), "[failed to contact "+c.node+" - status not shown]") + "\n |/")
		lines = convert(names, func(name string) string {
			return fmt.Sprintf("[%s%s] %-*s %s",
				mark(name), cmp.Or(when(running && runs(name), "*"), " "), width, name, api.CompatibleVersion)
		})
	}
	c.report(strings.Join(lines, "\n"), object{
		"status": cmp.Or(when(running, "running"), "node_down"), "format": "normal", "plugins": convert(names, func(name string) object {
			return object{
				"name":    name,
				"enabled": map[string]string{"E": "enabled", "e": "implicit", " ": "not_enabled"}[mark(name)],
				"running": running && runs(name),
				"version": api.CompatibleVersion,
			}
		}),
	})
	return nil
}

// changePlugins records the new list of enabled plugins, unless the change is refused, and prints
// the result.
func (c *call) changePlugins(verb string, before pluginFile, names []string, refused error) error {
	if len(c.args) == 0 && !c.on("all") && c.command.name() != "set" {
		return c.misuse("not enough arguments")
	}
	running := c.pluginNode()
	c.inform(verb + " plugins on node " + c.node + ":\n" + strings.Join(c.args, "\n"))
	if refused != nil {
		return refused
	}
	changed, err := before.save(names)
	if err != nil {
		return err
	}
	after := pluginFile{before.path, names}
	for _, name := range allPlugins {
		switch {
		case after.isOn(name) == before.isOn(name):
		case after.path == "":
			return fail(exitSoftware, "The node does not read enabled_plugins. Set %s to %s in its settings, and restart it",
				api.PluginSetting(name), cmp.Or(when(after.isOn(name), "on"), "off"))
		case running && !c.on("offline"):
			return fail(exitSoftware, "%s is updated, but the change of %s takes effect only when you restart the node", after.path, name)
		}
	}
	on := slices.DeleteFunc(slices.Clone(allPlugins), func(name string) bool { return !after.isOn(name) })
	c.report("The following plugins have been configured:\n  "+strings.Join(on, "\n  ")+
		"\nApplying plugin configuration to "+c.node+"...\n"+cmp.Or(when(changed, "Updated "+after.path),
		"Plugin configuration unchanged."),
		object{"set": on, "enabled": []string{}, "started": []string{}, "stopped": []string{}})
	return nil
}

// missingPlugins returns an error that names the plugins that the node cannot have, or nil.
func missingPlugins(f pluginFile, names []string, code int) error {
	known := func(name string) bool {
		return isBuiltIn(name) || (f.path != "" && configuredPlugins.MatchString(name))
	}
	if missing := slices.DeleteFunc(slices.Clone(names), known); len(missing) > 0 {
		return fail(code, "Understudy does not have %s, and cannot load plugins. Built in are: %s",
			strings.Join(missing, ", "), strings.Join(allPlugins, ", "))
	}
	return nil
}

// admitPlugins returns an error unless all arguments may be enabled, and warns of those that have no
// effect.
func (c *call) admitPlugins(f pluginFile) error {
	var needed []string
	for _, name := range c.args {
		if f.path != "" && absentPlugins.MatchString(name) {
			fmt.Fprintf(c.Stderr, "Warning: Understudy does not have %s. Check that nothing depends on it.\n", name)
		} else {
			needed = append(needed, name)
		}
	}
	return missingPlugins(f, needed, exitSoftware)
}

func enablePlugins(c *call, f pluginFile) error {
	names := slices.Concat(f.names, c.args)
	if c.on("all") {
		names = append(names, allPlugins...)
	}
	return c.changePlugins("Enabling", f, names, c.admitPlugins(f))
}

func setPlugins(c *call, f pluginFile) error {
	return c.changePlugins("Enabling", f, c.args, c.admitPlugins(f))
}

func disablePlugins(c *call, f pluginFile) error {
	names := slices.DeleteFunc(slices.Clone(f.names), func(name string) bool {
		return slices.ContainsFunc(c.args, func(plugin string) bool { return plugin == name || api.Enables([]string{name}, plugin) })
	})
	var refused error
	if c.on("all") || slices.ContainsFunc(c.args, pluginFile{f.path, names}.isOn) {
		refused = fail(exitSoftware, "A built-in plugin cannot be disabled. Restrict its use with permissions, --admin or --bridge-hosts instead")
	}
	return c.changePlugins("Disabling", f, names, refused)
}

func isEnabled(c *call, f pluginFile) error {
	subject := "Plugin " + c.args[0] + " is"
	if len(c.args) > 1 {
		subject = "Plugins " + strings.Join(c.args, ", ") + " are"
	}
	if !c.pluginNode() && !c.on("offline") {
		return c.identify()
	}
	c.inform("Asking node " + c.node + " if p" + subject[1:] + " enabled...")
	if err := missingPlugins(f, c.args, exitUnavailable); err != nil {
		return err
	}
	runs := c.runningPlugins(f)
	for _, name := range c.args {
		if f.isOn(name) && !runs(name) && !c.on("offline") {
			return fail(exitUnavailable, "Plugin %s is enabled in %s, but has no listener: restart the node", name, f.path)
		}
		if !f.isOn(name) && !slices.Contains(f.names, name) {
			return fail(exitUnavailable, "Plugin %s is not enabled in %s", name, cmp.Or(f.path, "the node's settings"))
		}
	}
	text := subject + " enabled on node " + c.node
	c.report(text, object{"message": text, "result": "ok"})
	return nil
}
