package config

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity/rabbitconf"
)

// equivalent maps a key of rabbitmq.conf to one of our settings, or to advice. The value is kept
// unless convert is set. docs/reference.md has the same table.
type equivalent struct {
	theirs  string // RabbitMQ's key; * matches any suffix
	ours    string
	convert func(string) string
}

var equivalents = []equivalent{
	{"listeners.tcp.*", "amqp", address},
	{"listeners.ssl.*", "amqps", address},
	{"ssl_options.certfile", "tls-cert", nil},
	{"ssl_options.keyfile", "tls-key", nil},
	{"ssl_options.cacertfile", "tls-ca", nil},
	{"ssl_cert_login_from", "tls-login-from", nil},
	{"management.tcp.port", "admin", address},
	{"management.ssl.port", "admin", address},
	{"management.ssl.certfile", "admin-tls-cert", nil},
	{"management.ssl.keyfile", "admin-tls-key", nil},
	{"prometheus.tcp.port", "metrics", address},
	{"prometheus.*", "nothing to set: `/metrics` has the sums, `/metrics/per-object` the rest", nil},
	{"default_user", "default-user", nil},
	{"default_pass", "default-pass", nil},
	{"default_vhost", "default-vhost", nil},
	{"default_user_tags.*", "the first user is an administrator", nil},
	{"default_permissions.*", "the first user may do everything", nil},
	{"loopback_users", "loopback-users", nil},
	{"loopback_users.guest", "loopback-users", func(only string) string {
		if only == "false" {
			return NoLoopbackUsers
		}
		return "guest"
	}},
	{"auth_backends.*", "nothing to set, or `authorization` in the global parameter `ldap`", nil},
	{"auth_ldap.*", "the `ldap-` settings and the global parameter `ldap`; queries become a map of groups to scopes", nil},
	{"auth_oauth2.*", "the global parameter `oauth2`, with the same keys", nil},
	{"management.oauth_*", "`sign_in` in the global parameter `oauth2`", nil},
	{"load_definitions", "load-definitions", nil},
	{"management.load_definitions", "load-definitions", nil},
	{"definitions.local.path", "load-definitions", nil},
	{"definitions.https.url", "`load-definitions`, of a file that was fetched before the start", nil},
	{"definitions.*", "nothing to set: files are loaded again once they have changed", nil},
	{"vm_memory_high_watermark.relative", "memory-high", nil},
	{"vm_memory_high_watermark.absolute", "`memory-high`, a share of the memory", nil},
	{"disk_free_limit.absolute", "disk-free-min", nil},
	{"disk_free_limit.relative", "`disk-free-min`, a percentage of the disk", nil},
	{"max_message_size", "max-message-bytes", nil},
	{"cluster_formation.*", "`cluster` for the first members, `join` for later ones", nil},
	{"cluster_name", "PUT /api/cluster-name", nil},
	{"event_exchange.vhost", "event-exchange-vhost", nil},
	{"event_exchange.protocol", "nothing to set: events have the headers of AMQP 0-9-1", nil},
	{"log.exchange", "log-exchange", nil},
	{"log.exchange.level", "log-exchange-level", logLevel},
	{"log.exchange.formatter", "`log-format`: text or json", nil},
	{"log.console.level", "log-level", logLevel},
	{"log.file.level", "log-level", logLevel},
	{"log.console.formatter", "`log-format`: text or json", nil},
	{"log.*", "nothing to set: the log goes to standard error", nil},
	{"consumer_timeout", "a policy with consumer-timeout", nil},
	{"default_queue_type", "default_queue_type of each vhost", nil},
	{"deprecated_features.*", "nothing to set: leave it out", nil},
	{"collect_statistics*", "nothing to set: leave it out", nil},
}

// address turns a bare port into a listen address.
func address(text string) string {
	if strings.Contains(text, ":") {
		return text
	}
	return ":" + text
}

// logLevel returns our closest level to one of RabbitMQ's.
func logLevel(theirs string) string {
	switch theirs {
	case "notice":
		return "info"
	case "warning":
		return "warn"
	case "critical", "alert", "emergency", "none":
		return "error"
	}
	return theirs
}

// theirLine is a setting of rabbitmq.conf.
var theirLine = regexp.MustCompile(`(?m)^[ \t]*([a-z][\w.$-]*)[ \t]*=[ \t]*(.*?)[ \t\r]*$`)

// ofRabbitMQ detects a text in the format of rabbitmq.conf, and returns advice with the equivalent
// Understudy settings. It returns "" for any other text.
func ofRabbitMQ(text string) string {
	lines := theirLine.FindAllStringSubmatch(text, -1)
	if len(lines) == 0 {
		return ""
	}
	var b strings.Builder
	b.WriteString("this is RabbitMQ's file format (KEY = VALUE), but Understudy reads YAML (KEY: VALUE). The equivalent settings are")
	logins := rabbitconf.Translate(text)
	for _, line := range lines {
		if rabbitconf.IsSecret(line[1]) {
			line[2] = "..." // the error may be logged
		}
		fmt.Fprintf(&b, "\n  %s = %s\n      %s", line[1], line[2], cmp.Or(logins.Lines[line[1]], equivalentOf(line[1], line[2])))
	}
	if len(logins.Parameters) > 0 {
		fmt.Fprintf(&b, "\n%s", logins)
		for _, f := range slices.Concat(logins.Blockers, logins.Differences) {
			if key, _, _ := strings.Cut(f.What, " "); logins.Lines[key] != f.Remedy { // otherwise the remedy was already printed
				fmt.Fprintf(&b, "Note: %s: %s\n", f.What, f.Remedy)
			}
		}
		b.WriteString(`"understudy migrate check --rabbitmq-conf FILE --write-logins FILE" saves the parameters for an import`)
	}
	return b.String()
}

func equivalentOf(key, value string) string {
	for _, e := range equivalents {
		prefix, any := strings.CutSuffix(e.theirs, "*")
		if key != e.theirs && !(any && strings.HasPrefix(key, prefix)) {
			continue
		}
		if strings.Contains(e.ours, " ") {
			return e.ours
		}
		if e.convert != nil {
			value = e.convert(value)
		}
		return fmt.Sprintf("%s: '%s'", e.ours, strings.ReplaceAll(strings.Trim(value, `'"`), "'", "''"))
	}
	return "there is no equivalent"
}
