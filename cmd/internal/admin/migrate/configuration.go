package migrate

import (
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/config/rabbitkeys"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
)

// loginPlugin is a plugin of RabbitMQ whose settings become a global parameter or a setting.
type loginPlugin struct{ name, does, becomes string }

var loginPlugins = []loginPlugin{
	{"rabbitmq_auth_backend_ldap", "LDAP authentication", "ldap"},
	{"rabbitmq_auth_backend_oauth2", "OAuth 2 authentication", "oauth2"},
	{"rabbitmq_auth_backend_http", "authentication by an external server", "auth-http-user-path"},
}

// switches are the keys of RabbitMQ on which applications may rely. Its API does not show them, and a provider may set them in a
// file that its customers never see.
var switches = []struct{ key, setting string }{
	{"quorum_queue.property_equivalence.relaxed_checks_on_redeclaration, which is true by default at Amazon MQ", "quorum-relaxed-checks"},
	{"default_consumer_prefetch in advanced.config", "default-consumer-prefetch"},
	{"shovel.topology.predeclared", "shovel-predeclared"},
	{"mqtt.retained_message_store = rabbit_mqtt_retained_msg_store_noop", "mqtt-ignore-retain"},
}

// isLoginPlugin reports whether a RabbitMQ plugin is a login backend whose settings the migration
// check examines.
func isLoginPlugin(name string) bool {
	return name == "rabbitmq_auth_backend_cache" || name == "oauth2_client" ||
		slices.ContainsFunc(loginPlugins, func(p loginPlugin) bool { return p.name == name })
}

// addConfiguration adds the outcome of RabbitMQ's configuration to the report. It also
// reports each enabled login plugin for which no settings were translated.
func (r *Report) addConfiguration(enabled []string, conf *rabbitkeys.Result) {
	for _, p := range loginPlugins {
		what := "plugin " + p.name + " is enabled: " + p.does
		switch {
		case !slices.Contains(enabled, p.name):
		case conf == nil:
			r.InTheWay = append(r.InTheWay, finding(what, "RabbitMQ's API does not show its settings: pass the file with --rabbitmq-conf"))
		case conf.Logins.Parameters[p.becomes] == nil && conf.Logins.Settings[p.becomes] == "":
			r.Differs = append(r.Differs,
				finding(what, "the file does not use it, so it is not carried over: check that advanced.config does not either"))
		}
	}
	for _, x := range switches {
		if conf == nil || conf.Settings[x.setting].Text == "" {
			r.Switches = append(r.Switches, finding(x.key, "set "+x.setting))
		}
	}
	if conf == nil {
		return
	}
	r.Logins = conf.Logins
	r.Ignored = conf.Ignored
	r.Settings = map[string]string{}
	for name, s := range conf.Settings {
		if name != "default-pass" && name != "node-id" {
			r.Settings[name] = safetext.Redact(s.Text)
		}
	}
	for _, f := range conf.Findings {
		if f.Blocker {
			r.InTheWay = append(r.InTheWay, finding(f.Subject(), f.Remedy))
		} else {
			r.Differs = append(r.Differs, finding(f.Subject(), f.Remedy))
		}
	}
}
