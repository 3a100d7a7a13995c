package migrate

import (
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity/rabbitconf"
)

// loginPlugin is a plugin of RabbitMQ whose settings become a global parameter.
type loginPlugin struct{ name, does, parameter string }

var loginPlugins = []loginPlugin{
	{"rabbitmq_auth_backend_ldap", "LDAP authentication", "ldap"},
	{"rabbitmq_auth_backend_oauth2", "OAuth 2 authentication", "oauth2"},
}

// isLoginPlugin reports whether a RabbitMQ plugin is a login backend whose settings the migration
// check examines.
func isLoginPlugin(name string) bool {
	return name == "rabbitmq_auth_backend_cache" || name == "oauth2_client" ||
		slices.ContainsFunc(loginPlugins, func(p loginPlugin) bool { return p.name == name })
}

// addLogins adds the blockers and differences of RabbitMQ's login settings to the report. It also
// reports each enabled login plugin for which no settings were translated.
func (r *Report) addLogins(enabled []string, logins *rabbitconf.Translation) {
	for _, p := range loginPlugins {
		what := "plugin " + p.name + " is enabled: " + p.does
		switch {
		case !slices.Contains(enabled, p.name):
		case logins == nil:
			r.InTheWay = append(r.InTheWay, Finding{what, "RabbitMQ's API does not show its settings: pass the file with --rabbitmq-conf"})
		case logins.Parameters[p.parameter] == nil:
			r.Differs = append(r.Differs,
				Finding{what, "the file does not use it, so it is not carried over: check that advanced.config does not either"})
		}
	}
	if r.Logins = logins; logins == nil {
		return
	}
	for _, f := range logins.Blockers {
		r.InTheWay = append(r.InTheWay, Finding(f))
	}
	for _, f := range logins.Differences {
		r.Differs = append(r.Differs, Finding(f))
	}
}
