package identity_test

import (
	"cmp"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity/rabbitconf"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/rabbitfile"
)

// The documents and tokens here were written after the shapes that the providers document, with
// invented values. No provider is contacted: all requests go to a server on loopback.

const (
	tenant      = "11111111-2222-3333-4444-555555555555"
	application = "aaaaaaaa-bbbb-cccc-dddd-eeeeeeeeeeee"
	entraHome   = "https://login.microsoftonline.com/" + tenant
	entraV1     = "https://sts.windows.net/" + tenant + "/"
	entraV2     = entraHome + "/v2.0"
	entraUser   = `"aud":"` + application + `","tid":"` + tenant + `","uti":"Zk3","oid":"0f1e","sub":"pairwise-Qx7","name":"alice",
		"roles":["` + application + `.tag:monitoring","` + application + `.configure:*/*"],`
	realm       = "https://keycloak:8443/realms/test"
	realmUser   = `"aud":["rabbitmq","account"],"azp":"ui","sub":"6c1d","sid":"9b","user_name":"alice",`
	realmScopes = `"scope":"openid rabbitmq.tag:monitoring","extra_scope":"rabbitmq.configure:*/*"`
	uaaUser     = `"aud":["rabbitmq","ui"],"zid":"uaa","origin":"uaa","sub":"71bd","user_id":"71bd","user_name":"alice","cid":"ui",
		"client_id":"ui","grant_type":"password","rev_sig":"5d","scope":["rabbitmq.tag:monitoring","rabbitmq.configure:*/*"],`
	okta = "https://shop.okta.com/oauth2/default"
	pool = "https://cognito-idp.eu-west-1.amazonaws.com/eu-west-1_Shop"
)

// shape is one provider's way to publish keys and to write tokens.
type shape struct {
	rules     string // without braces
	issuer    string // the base URL of the discovery document
	announced string // the issuer in that document, if it differs
	iss       string // the tokens' issuer, if it differs from the announced one
	keysURL   string
	// keys are the members of the key set. KEY, OTHER and PEM stand for key material.
	keys   string
	header string
	access []string          // the claims of access tokens of alice, who may monitor and configure
	others map[string]string // the claims of other tokens, by a part of their refusal
}

func entra(iss, header, access string) shape {
	return shape{
		rules: `"resource_server_id":"` + application + `","issuer":"` + entraV2 + `","also_issuers":["` + entraV1 + `"],
			"additional_scopes_key":"roles","preferred_username_claims":["name"]`,
		issuer: entraV2, iss: iss, keysURL: entraHome + "/discovery/v2.0/keys", header: header,
		keys: `{"use":"sig","kid":"next","x5t":"next",OTHER,"x5c":["MIIC"],"cloud_instance_name":"microsoftonline.com"},
			{"use":"sig","kid":"k","x5t":"k",KEY,"x5c":["MIIC"],"issuer":"` + entraV2 + `"}`,
		access: []string{entraUser + access + `,"scp":"management"`, entraUser + access + `,"idtyp":"app"`},
		others: map[string]string{"has a nonce": entraUser + `"nonce":"n"`, "no azp or appid": entraUser + `"rh":"0.A"`},
	}
}

var shapes = map[string]shape{
	"Keycloak": {
		rules: `"resource_server_id":"rabbitmq","issuer":"` + realm + `","additional_scopes_key":"extra_scope",
			"preferred_username_claims":["user_name"]`,
		issuer: realm, keysURL: realm + "/protocol/openid-connect/certs", header: `"typ":"JWT","kid":"k"`,
		keys: `{"kid":"e","alg":"RSA-OAEP","use":"enc",OTHER},{"kid":"k","alg":"RS256","use":"sig",KEY,"x5c":["MIIC"],"x5t#S256":"d"},
			{"kid":"k","alg":"RS512","use":"sig",KEY}`,
		access: []string{
			realmUser + `"typ":"Bearer",` + realmScopes,
			realmUser + `"typ":"Bearer","nonce":"as in older versions",` + realmScopes,
		},
		others: map[string]string{
			"an ID token":     realmUser + `"typ":"ID","extra_scope":"rabbitmq.configure:*/*"`,
			"a refresh token": realmUser + `"typ":"Refresh",` + realmScopes,
			"a logout token":  realmUser + `"typ":"Logout"`,
			"names nobody":    `"aud":"rabbitmq","typ":"Bearer","azp":"ui","user_name":"alice",` + realmScopes,
		},
	},
	"Entra ID v1": entra(entraV1, `"typ":"JWT","x5t":"k","kid":"k"`, `"ver":"1.0","appid":"`+application+`","appidacr":"1","amr":["pwd"]`),
	"Entra ID v2": entra(entraV2, `"typ":"JWT","kid":"k"`, `"ver":"2.0","azp":"`+application+`","azpacr":"1"`),
	"Okta": {
		rules:  `"resource_server_id":"api://default","issuer":"` + okta + `","scope_prefix":"okta.","additional_scopes_key":"scp role"`,
		issuer: okta, keysURL: okta + "/v1/keys", header: `"kid":"k"`, keys: `{"alg":"RS256","kid":"k","use":"sig",KEY}`,
		access: []string{`"ver":1,"jti":"AT.r4","aud":"api://default","cid":"0oa1","uid":"00u1","sub":"alice",
			"scp":["openid","okta.tag:monitoring"],"role":"okta.configure:*/*"`},
		others: map[string]string{"an ID token": `"ver":1,"jti":"ID.r4","aud":"api://default","sub":"00u1","idp":"00o1","at_hash":"h"`},
	},
	"Auth0": {
		rules: `"resource_server_id":"rabbitmq","issuer":"https://shop.eu.auth0.com/","additional_scopes_key":"permissions",
			"preferred_username_claims":["https://shop.example/name"]`,
		issuer: "https://shop.eu.auth0.com", announced: "https://shop.eu.auth0.com/",
		keysURL: "https://shop.eu.auth0.com/.well-known/jwks.json",
		header:  `"typ":"JWT","kid":"k"`, keys: `{"use":"sig",KEY,"kid":"k","x5t":"t","x5c":["MIIC"],"alg":"RS256"}`,
		access: []string{`"aud":["rabbitmq","https://shop.eu.auth0.com/userinfo"],"sub":"auth0|64ab","azp":"Ui1",
			"https://shop.example/name":"alice","scope":"openid rabbitmq.tag:monitoring","permissions":["rabbitmq.configure:*/*"]`},
		others: map[string]string{"an ID token": `"aud":"rabbitmq","sub":"auth0|64ab","sid":"s","nonce":"n","nickname":"alice"`},
	},
	"Cognito": {
		rules: `"resource_server_id":"rabbitmq","issuer":"` + pool + `","verify_aud":false,"scope_prefix":"rabbitmq/",
			"additional_scopes_key":"cognito:groups","scope_aliases":{"ops":"rabbitmq/configure:*/*"},
			"preferred_username_claims":["username"]`,
		issuer: pool, keysURL: pool + "/.well-known/jwks.json", header: `"kid":"a+b/c="`,
		keys: `{"alg":"RS256","kid":"d+e/f=","use":"sig",OTHER},{"alg":"RS256","kid":"a+b/c=","use":"sig",KEY}`,
		access: []string{`"sub":"5f2a","token_use":"access","client_id":"7ui","version":2,"username":"alice","cognito:groups":["ops"],
			"scope":"openid rabbitmq/tag:monitoring"`},
		others: map[string]string{"an ID token": `"sub":"5f2a","token_use":"id","aud":"7ui","cognito:username":"alice",
			"cognito:groups":["ops"]`},
	},
	"UAA": {
		rules: `"resource_server_id":"rabbitmq","issuer":"https://uaa:8443","also_issuers":["https://localhost:8443/oauth/token"],
			"preferred_username_claims":["user_name"]`,
		issuer: "https://uaa:8443", announced: "https://localhost:8443/oauth/token", keysURL: "https://uaa:8443/token_keys",
		header: `"typ":"JWT","kid":"legacy-token-key","jku":"https://localhost:8443/token_keys"`,
		keys:   `{"use":"sig","kid":"legacy-token-key","alg":"RS256","value":PEM,KEY}`,
		access: []string{uaaUser + `"jti":"c0de","azp":"ui"`},
		others: map[string]string{"a refresh token": uaaUser + `"jti":"c0de-r"`},
	},
}

// token signs claims as the provider does.
func (x shape) token(t *testing.T, claims string) string {
	var header map[jose.HeaderKey]any
	if err := json.Unmarshal([]byte("{"+x.header+"}"), &header); err != nil {
		t.Fatal(err)
	}
	now := time.Now().Unix()
	payload := fmt.Appendf(nil, `{"iss":%q,"iat":%d,"nbf":%[2]d,"exp":%d,%s}`, cmp.Or(x.iss, x.announced, x.issuer), now, now+3600, claims)
	return identity.SignRaw(identity.RSAKeys()[0], jose.RS256, header, payload)
}

func (x shape) keySet(t *testing.T) string {
	material := func(index int) string {
		return `"kty":"RSA","e":"AQAB","n":"` + base64.RawURLEncoding.EncodeToString(identity.RSAKeys()[index].N.Bytes()) + `"`
	}
	public, err := x509.MarshalPKIXPublicKey(identity.RSAKeys()[0].Public())
	if err != nil {
		t.Fatal(err)
	}
	text := fmt.Sprintf("%q", pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public}))
	return `{"keys":[` + strings.NewReplacer("KEY", material(0), "OTHER", material(1), "PEM", text).Replace(x.keys) + `]}`
}

// mock is a provider on loopback. As a transport, it takes the requests for any host.
type mock struct{ *httptest.Server }

func (m mock) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.URL.Host = m.Listener.Addr().String()
	return m.Client().Transport.RoundTrip(r)
}

func (x shape) serve(t *testing.T) mock {
	documents := map[string]string{
		x.issuer + "/.well-known/openid-configuration": fmt.Sprintf(`{"issuer":%q,"jwks_uri":%q}`,
			cmp.Or(x.announced, x.issuer), x.keysURL),
		x.keysURL: x.keySet(t),
	}
	m := mock{httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, documents["https://"+r.Host+r.URL.Path])
	}))}
	t.Cleanup(m.Close)
	return m
}

// node returns a function that explains tokens as a node with some rules does.
func (m mock) node(t *testing.T, rules string) func(token string) api.Explanation {
	if err := identity.CheckOAuth([]byte(rules)); err != nil {
		t.Fatal(err)
	}
	s := identity.New(identity.Options{Host: identity.Host{Changed: func() {}, Logger: slog.New(slog.DiscardHandler)}})
	s.Update(map[string]string{identity.OAuthName: rules})
	s.Route(m)
	return func(token string) api.Explanation {
		for attempt := 1; ; attempt++ { // on a busy host, a login may stop waiting for the first fetch
			e := s.Explain(t.Context(), identity.Secret{Password: token, Bearer: true}, []string{"/"})
			if attempt == 10 || !strings.Contains(fmt.Sprint(e.Checks), "does not answer in time") {
				return e
			}
			_ = s.OAuth().Probe(t.Context()) // Probe waits for that fetch
		}
	}
}

func TestProvidersAccessTokensAreAdmittedAndTheirOtherTokensRefused(t *testing.T) {
	for name, x := range shapes {
		t.Run(name, func(t *testing.T) {
			explain := x.serve(t).node(t, "{"+x.rules+"}")
			for _, claims := range x.access {
				e := explain(x.token(t, claims))
				if e.User != "alice" || fmt.Sprint(e.Tags) != "[monitoring]" ||
					len(e.Rights) != 1 || e.Rights[0].Permission != "configure" {
					t.Errorf("%s: %+v", claims, e)
				}
			}
			for want, claims := range x.others {
				if e := explain(x.token(t, claims)); e.Accepted || !strings.Contains(e.Checks[len(e.Checks)-1].Detail, want) {
					t.Errorf("%s: %+v, want %q", claims, e, want)
				}
			}
		})
	}
}

// The settings are those that RabbitMQ's guide for each provider uses.
func TestRabbitMQsDocumentedSettingsAdmitTheirUserOrHaveABlocker(t *testing.T) {
	const (
		common    = "auth_backends.1 = rabbit_auth_backend_oauth2\nmanagement.oauth_enabled = true\nmanagement.oauth_client_id = ui\n"
		entraConf = "auth_oauth2.resource_server_id = " + application + "\nauth_oauth2.additional_scopes_key = roles\n" +
			"auth_oauth2.preferred_username_claims.1 = name\nauth_oauth2.preferred_username_claims.2 = preferred_username\n"
		ownCA = "auth_oauth2.resource_server_id = rabbitmq\nauth_oauth2.https.cacertfile = ca.pem\n" +
			"auth_oauth2.additional_scopes_key = extra_scope\nauth_oauth2.preferred_username_claims.1 = user_name\n"
		uaaConf = ownCA + "auth_oauth2.issuer = https://uaa:8443\nauth_oauth2.verify_aud = false\n"
		auth0   = "auth_oauth2.resource_server_id = rabbitmq\nauth_oauth2.issuer = https://shop.eu.auth0.com\n" +
			"auth_oauth2.https.hostname_verification = wildcard\n"
		oktaConf = "management.oauth_provider_url = " + okta + "\nauth_oauth2.resource_server_id = ui\nauth_oauth2.verify_aud = false\n" +
			"management.oauth_metadata_url = " + okta + "/.well-known/oauth-authorization-server\nauth_oauth2.scope_prefix = okta.\n" +
			"auth_oauth2.jwks_url = " + okta + "/v1/keys\nauth_oauth2.additional_scopes_key = role\n"
	)
	t.Chdir(t.TempDir())
	for _, c := range []struct {
		provider, conf, user string
		// The expected migration blockers: asked if the provider's discovery document can be read, and
		// unasked if not.
		asked, unasked string
	}{
		{provider: "Entra ID v1", conf: entraConf + "auth_oauth2.issuer = " + entraV2, user: "alice"},
		{provider: "Entra ID v2", conf: entraConf + "auth_oauth2.issuer = " + entraV2, user: "alice"},
		{provider: "Entra ID v1", conf: entraConf + "auth_oauth2.jwks_url = " + entraHome + "/discovery/v2.0/keys",
			asked: "set issuer", unasked: "set issuer"},
		{provider: "Entra ID v1", conf: entraConf + "auth_oauth2.issuer = https://login.microsoftonline.com/common/v2.0",
			asked: "also_issuers", unasked: "also_issuers"},
		{provider: "Keycloak", conf: ownCA + "auth_oauth2.issuer = " + realm, user: "alice"},
		{provider: "UAA", conf: uaaConf, user: "alice", unasked: "also_issuers"},
		{provider: "Auth0", conf: auth0, user: "auth0|64ab"},
		{provider: "Okta", conf: oktaConf, user: "alice"},
	} {
		x := shapes[c.provider]
		m := x.serve(t)
		ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: m.Certificate().Raw})
		if err := os.WriteFile("ca.pem", ca, 0o600); err != nil {
			t.Fatal(err)
		}
		ask := func(rules identity.ProviderRules) (string, error) {
			return identity.AnnouncedIssuerAt(t.Context(), rules, m)
		}
		for translated, blocker := range map[*rabbitconf.Translation]string{
			rabbitconf.Translate(rabbitfile.Skim(common+c.conf).Values(), ask): c.asked,
			rabbitconf.Translate(rabbitfile.Skim(common+c.conf).Values(), nil): c.unasked,
		} {
			if blockers := translated.Blockers; blocker != "" || len(blockers) > 0 {
				if len(blockers) != 1 || blocker == "" || !strings.Contains(blockers[0].Remedy, blocker) {
					t.Errorf("%s has the blockers %q, want %q:\n%s", c.provider, blockers, blocker, c.conf)
				}
				continue
			}
			e := m.node(t, translated.Secrets()[identity.OAuthName])(x.token(t, x.access[0]))
			if e.User != c.user || len(e.Tags)+len(e.Rights) == 0 {
				t.Errorf("%s: %+v with\n%s", c.provider, e, translated)
			}
		}
	}
}
