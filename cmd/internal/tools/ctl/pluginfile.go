package ctl

import (
	"cmp"
	"errors"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/text/units"
)

// metricsPlugin opens the port for metrics. Only this plugin and api.ProtocolPlugins can be off.
const metricsPlugin = "rabbitmq_prometheus"

// configuredPlugins matches the plugins that are not listed as built in, but that may be enabled:
// the node applies or refuses their settings when it starts.
var configuredPlugins = regexp.MustCompile(`^rabbitmq_(auth_backend_(ldap|http|cache)|peer_discovery_\w+|(shovel|federation)_prometheus)$`)

// absentPlugins matches the plugins of RabbitMQ that only add a port or a page, which Understudy
// lacks. Images and operators often enable them unused, so the node only reports a problem.
var absentPlugins = regexp.MustCompile(`^rabbitmq_(stream(_management)?|top|tracing|web_(mqtt|stomp)_examples)$`)

// pluginFile is the content of RabbitMQ's file enabled_plugins.
type pluginFile struct {
	path  string // "" if the node does not read such a file
	names []string
}

// readPlugins reads enabled_plugins, if the node uses RabbitMQ's configuration. Otherwise the file
// may belong to a RabbitMQ on the same host, and is left alone.
func (c *call) readPlugins() (pluginFile, error) {
	if on, _ := units.Switch(c.Getenv(config.Variable("rabbitmq-config"))); !on || c.remote() != "" {
		var s survey
		if c.identify() == nil {
			_ = c.get(path("overview"), &s.overview) // plugins can be listed while the node starts
		}
		return pluginFile{names: append(s.protocolPlugins(c.node), explicitPlugin)}, nil
	}
	f := pluginFile{path: cmp.Or(c.Getenv("RABBITMQ_ENABLED_PLUGINS_FILE"), "/etc/rabbitmq/enabled_plugins")}
	text, err := os.ReadFile(f.path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return f, fail(exitSoftware, "Cannot read the enabled plugins: %v", err)
	}
	bare := regexp.MustCompile(`%[^\r\n]*|[\s'\x{feff}]`).ReplaceAllString(string(text), "")
	if !regexp.MustCompile(`^(\[[\w,]*\]\.)?$`).MatchString(bare) {
		return f, fail(exitSoftware, "%s must have the form [rabbitmq_management,rabbitmq_shovel].", f.path)
	}
	f.names = words(strings.Trim(bare, "[]."))
	return f, nil
}

// isOn reports whether the node has a plugin's features.
func (f pluginFile) isOn(plugin string) bool {
	if slices.Contains(api.ProtocolPlugins, plugin) {
		return api.Enables(f.names, plugin)
	}
	return isBuiltIn(plugin) && (plugin != metricsPlugin || f.path == "" || slices.Contains(f.names, plugin))
}

// save replaces the list of plugins, and reports whether the file has changed.
func (f pluginFile) save(names []string) (changed bool, err error) {
	names = slices.Sorted(slices.Values(words(names...)))
	if f.path == "" || slices.Equal(names, slices.Sorted(slices.Values(f.names))) {
		return false, nil
	}
	if err := writeShared(f.path, "["+strings.Join(names, ",")+"].\n"); err != nil {
		return false, fail(exitSoftware, "Cannot write the enabled plugins: %v", err)
	}
	return true, nil
}
