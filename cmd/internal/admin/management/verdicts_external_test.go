package management_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/understudy-mq/understudy/cmd/internal/node"
)

// externalBackend configures OAuth 2 or LDAP on a node. It returns a function that grants a user
// permissions, written as scopes without a prefix, and returns that user's password.
type externalBackend func(t *testing.T, n *node.Node) (admit func(user string, scopes []string) (password string))

// externalBackends are the kinds of token and LDAP login that the permission tests cover.
var externalBackends = map[string]externalBackend{"oauth2": tokenUsers, "ldap": directoryUsers, "http": serviceUsers}

func tokenUsers(t *testing.T, n *node.Node) func(string, []string) string {
	const key = "a key of the tests, with more than 32 bytes"
	adminCall(t, n, "PUT", "/api/global-parameters/oauth2",
		`{"value":{"resource_server_id":"r","scope_prefix":"","signing_keys":{"default":{"kty":"MAC","value":"`+key+`"}}}}`, 201)
	signer := must(jose.NewSigner(jose.SigningKey{Algorithm: jose.HS256, Key: []byte(key)}, nil))(t)
	return func(user string, scopes []string) string {
		claims := toJSON(t, map[string]any{"aud": "r", "sub": user, "scope": scopes, "exp": time.Now().Add(time.Hour).Unix()})
		return must(must(signer.Sign([]byte(claims)))(t).CompactSerialize())(t)
	}
}

// grant returns the scopes for configure, write and read on resources of the form VHOST/NAME[/KEY].
func grant(resources ...string) (scopes []string) {
	for _, r := range resources {
		scopes = append(scopes, "configure:"+r, "write:"+r, "read:"+r)
	}
	return scopes
}

// A token or LDAP user must be allowed and refused the same operations as a local user with the
// same rights, even if a local user of the same name has the opposite rights. That user has no
// password, which an LDAP login under its name requires.
func TestEveryEntranceGivesExternalUsersTheVerdictsOfLocalOnes(t *testing.T) {
	t.Parallel()
	users := []struct {
		twin, pattern, tags           string
		scopes                        []string
		namesakePattern, namesakeTags string
	}{
		{"tenant", `^(mine|amq\.|locked|mqtt-)`, "policymaker", grant("*/mine*", "*/amq.*", "*/locked", "*/mqtt-*", "*/amq.topic/mine.*"),
			".*", "administrator,impersonator"},
		{"nobody", "^$", "policymaker", grant("*/none"), ".*", "administrator,impersonator"},
		{"proxy", ".*", "policymaker,impersonator", append(grant("*/*/*"), "tag:impersonator"), "^$", ""},
	}
	for backend, configure := range externalBackends {
		t.Run(backend, func(t *testing.T) {
			n := start(t, withService(t, withDirectory(t, withAllProtocols(settings(t, 1))), byScopes))
			ready(t, n)
			admit := configure(t, n)
			for _, u := range users {
				user := "external-" + u.twin
				adminCall(t, n, "PUT", "/api/users/"+u.twin, fmt.Sprintf(`{"password":"secret","tags":%q}`, u.tags), 201)
				adminCall(t, n, "PUT", "/api/users/"+user, fmt.Sprintf(`{"password_hash":"","tags":%q}`, u.namesakeTags), 201)
				furnishVhost(t, n, u.twin, u.twin, u.pattern)
				for _, name := range []string{"091", "10", "stomp", "mqtt", "http", "api10"} {
					furnishVhost(t, n, user+name, user, u.namesakePattern)
				}
				password := admit(user, append(u.scopes, "tag:policymaker"))
				compareEntrances(t, user, overHTTP(t, n, u.twin+":secret", u.twin, false), map[string]entrance{
					"091":      over091(t, n, user, password, user+"091"),
					"10":       over10(t, n, user, password, user+"10"),
					"stomp":    overSTOMP(t, n, user, password, user+"stomp"),
					"mqtt":     overMQTT(t, n, user, password, user+"mqtt"),
					"http":     overHTTP(t, n, user+":"+password, user+"http", false),
					"inspect":  overHTTP(t, n, user+":"+password, user+"http", true),
					"retained": overRetained(t, n, user+":"+password, user+"http"),
					"repair":   overRepair(t, n, user+":"+password, user+"http"),
					"api10":    overAPI10(t, n, user, password, user+"api10"),
				})
				lendsNoAuthority(t, n, user+":"+password, user+"http")
			}
		})
	}
}

func compareEntrances(t *testing.T, user string, reference entrance, entrances map[string]entrance) {
	t.Helper()
	for _, o := range tableOperations() {
		want := reference(o)
		for name, do := range entrances {
			if !expressible(name, o) {
				continue
			}
			got := do(o)
			if sameClass := name == "10" && o.verb == "publish"; got != want && (!sameClass || got == accepted || want == accepted) {
				t.Errorf("%s, %.200q: %s over %s, but %s for the local twin", user, fmt.Sprint(o), got, name, want)
			}
		}
	}
}

// lendsNoAuthority checks that an external policymaker gets no bridge that needs its owner's
// rights, and none of an administrator's routes.
func lendsNoAuthority(t *testing.T, n *node.Node, who, vhost string) {
	t.Helper()
	for path, body := range map[string]string{
		"/api/parameters/shovel/VHOST/s":              `{"value":{"src-uri":"amqp://","src-queue":"secretq","dest-uri":"amqp://proxy:secret@","dest-queue":"mine"}}`,
		"/api/parameters/federation-upstream/VHOST/u": `{"value":{"uri":"amqp://"}}`,
		"/api/policies/VHOST/p":                       `{"pattern":".*","definition":{"federation-upstream-set":"all"}}`,
		"/api/users/made":                             `{"password":"secret","tags":""}`,
	} {
		if status, text := request(t, n, who, "PUT", strings.Replace(path, "VHOST", vhost, 1), body); status != 403 {
			t.Errorf("PUT %s: %d %s", path, status, text)
		}
	}
}
