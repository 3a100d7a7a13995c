package health

import (
	"maps"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// silentBackends finds the login backends that do not answer this node.
func silentBackends(f *Facts) (found []api.Problem) {
	for _, name := range slices.Sorted(maps.Keys(f.LoginProbes)) {
		if f.LoginProbes[name] == "" {
			continue
		}
		server := "LDAP directory"
		effect := "Connections stay open, but new logins of its users may fail."
		switch name {
		case "http":
			server = "HTTP authentication service"
			effect = "Connections keep the permissions that they have used, but new logins and permission checks of its users may fail."
		case "oauth2":
			server = "OAuth 2 provider"
			effect = "Tokens with a known signing key are still accepted until they expire."
		}
		found = append(found, api.Problem{
			ID: api.ProblemLoginBackend, Severity: api.Warning, Node: f.name(), About: name,
			What: "The " + server + " does not answer " + f.name(),
			Why:  sentence(f.LoginProbes[name]) + " " + effect,
			Remedy: "Restore the " + server +
				", or correct its address and CA. A standby needs one that survives the loss of the primary's site.",
		})
	}
	return found
}
