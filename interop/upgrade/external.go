package upgrade

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/oidc"
	"github.com/understudy-mq/understudy/interop/internal/slapd"
)

// The issuers are not URLs, so a node fetches no keys. The rules contain the key.
const issuer, otherIssuer = "urn:upgrade:main", "urn:upgrade:other"

// oauthRules is a template of the OAuth 2 configuration, to be filled with the signing key's JSON.
// The provider of the audience "lenient" names no issuer.
const oauthRules = `{"value":{
	"resource_server_id":"rabbitmq","issuer":"` + issuer + `","also_issuers":["` + otherIssuer + `"],"signing_keys":{"fixed":%s},
	"preferred_username_claims":["preferred_username"],
	"resource_servers":{"lenient":{"oauth_provider_id":"second","scope_prefix":"rabbitmq."}},
	"oauth_providers":{"second":{"signing_keys":{"fixed":%[1]s}}}}}`

const ldapRules = `{"value":{"dn_lookup_base":"` + slapd.Base + `","dn_lookup_attribute":"uid",
	"scopes":["configure:*/*","write:*/*","read:*/*"]}}`

// tokenKey is symmetric and fixed, so that a later version can sign tokens for the stored rules.
var tokenKey = oidc.Key{ID: "fixed", Algorithm: "HS256", Private: []byte("a key of the upgrade tests, and of nothing else")}

// The LDAP directory has one user.
const person, personPassword = "dora", "password of dora"

// directoryArgs starts the directory, and returns the arguments of a node that uses it.
func directoryArgs(t testing.TB) []string {
	directory := slapd.Start(t, slapd.Person(person, personPassword))
	return directory.Args(directory.LDAPS)
}

// externalSession is a named session of a user who has no local account.
type externalSession struct {
	named
	claims oidc.Claims // of the user's token; nil for the person in the directory
}

// externalSessions have one user for each way in which the owner of a session is formed. Tokens
// without a sub are left out: their owners have changed, as docs/upgrade.md says.
var externalSessions = []externalSession{
	{named{"subject", "redeliver", true}, oidc.Claims{"sub": "5f1c", "client_id": "shop"}},
	{named{"subject-and-name", "keep", false}, oidc.Claims{"sub": "77ab", "preferred_username": "alice"}},
	{named{"subject-with-escapes", "redeliver", false}, oidc.Claims{"sub": "idp|50%#é"}},
	{named{"long-subject", "redeliver", false}, oidc.Claims{"sub": strings.Repeat("s", 250), "preferred_username": "bob"}},
	{named{"other-issuer", "redeliver", false}, oidc.Claims{"sub": "9c02", "iss": otherIssuer}},
	{named{"unchecked-issuer", "redeliver", false}, oidc.Claims{"sub": "e410", "aud": "lenient"}},
	{named{"client", "redeliver", true}, oidc.Claims{"sub": "billing", "client_id": "billing"}},
	{named{"directory", "redeliver", true}, nil},
}

// url returns the address of a node with fresh credentials of the session's user.
func (s externalSession) url(n *harness.Node) string {
	user := url.UserPassword(person, personPassword)
	if s.claims != nil {
		claims := oidc.Claims{"iss": issuer, "scope": "rabbitmq.configure:*/* rabbitmq.write:*/* rabbitmq.read:*/*"}
		maps.Copy(claims, s.claims)
		user = url.UserPassword("token", tokenKey.Sign(claims))
	}
	return (&url.URL{Scheme: "amqp", User: user, Host: n.AMQP, Path: "/"}).String()
}

// addExternalUsers sets the rules for tokens and for the directory, and begins the users' sessions.
// It returns the connections that are to stay open.
func addExternalUsers(ctx context.Context, n *harness.Node) (open []*amqp.Connection, err error) {
	key, err := json.Marshal(tokenKey.JWK())
	if err != nil {
		return nil, err
	}
	if err := errors.Join(
		n.Put(ctx, "/api/global-parameters/oauth2", fmt.Sprintf(oauthRules, key)), n.Put(ctx, "/api/global-parameters/ldap", ldapRules),
	); err != nil {
		return nil, err
	}
	for _, s := range externalSessions {
		if open, err = s.leave(s.url(n), open); err != nil {
			return open, err
		}
	}
	return open, nil
}

// resumeExternalSessions resumes each external user's session with new credentials.
func resumeExternalSessions(n *harness.Node, tell func(string, ...any)) error {
	for _, s := range externalSessions {
		if err := s.resume(s.url(n), tell); err != nil {
			return fmt.Errorf("session %s: %w", s.id, err)
		}
	}
	return nil
}
