package identity

import (
	"context"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/oidc"
)

// recorded has the rights that RabbitMQ 4.2.5 gives each token. The tag interop checks and writes
// it.
const recorded = "testdata/rabbitmq-4.2.5.txt"

// comparison is the keys, rules and tokens that both brokers get.
type comparison struct {
	keys     map[string]oidc.Key
	provider *httptest.Server // serves discovery and the key "fetched"
}

const macSecret = "a secret in the form of UAA, with more than sixty-four bytes, as HS512 needs"

func newComparison(t *testing.T) *comparison {
	rsaKey := oidc.NewKey("rsa")
	_, ed, _ := ed25519.GenerateKey(rand.Reader)
	c := &comparison{keys: map[string]oidc.Key{}}
	for _, k := range []oidc.Key{
		rsaKey, {ID: "ec", Algorithm: jose.ES256, Private: ownKey.Private}, {ID: "ed", Algorithm: jose.EdDSA, Private: ed},
		{ID: "ec384", Algorithm: jose.ES384, Private: must(ecdsa.GenerateKey(elliptic.P384(), rand.Reader))},
		{ID: "oct", Algorithm: jose.HS256, Private: []byte(macSecret[:40])}, {ID: "mac", Algorithm: jose.HS512, Private: []byte(macSecret)},
		{ID: "fetched", Algorithm: jose.ES256, Private: must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))},
	} {
		c.keys[k.ID] = k
	}
	c.provider = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch r.URL.RequestURI() {
		case "/keys":
			fmt.Fprint(w, toJSON(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{c.keys["fetched"].JWK()}}))
		case "/realm/.well-known/openid-configuration", "/realm/custom?appid=7":
			fmt.Fprint(w, toJSON(map[string]string{
				"issuer":         c.provider.URL + "/realm",
				"jwks_uri":       c.provider.URL + "/keys",
				"token_endpoint": c.provider.URL,
			}))
		default:
			http.NotFound(w, r)
		}
	}))
	c.provider.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, 0)
	c.provider.StartTLS()
	t.Cleanup(c.provider.Close)
	return c
}

func (c *comparison) pem(id string) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: must(x509.MarshalPKIXPublicKey(c.keys[id].JWK().Key))}))
}

// jsonKeys are the static keys that are no PEM files.
func (c *comparison) jsonKeys() object {
	return object{
		"ed":    c.keys["ed"].JWK(),
		"ec384": c.keys["ec384"].JWK(),
		"oct":   c.keys["oct"].JWK(),
		"mac":   object{"kty": "MAC", "alg": "HMACSHA512", "value": macSecret},
	}
}

type object = map[string]any

// rules returns the OAuth 2 configuration, without the static keys that are not PEM files.
// RabbitMQ's settings are derived from it.
func (c *comparison) rules() object {
	https := object{"ca_certificates": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.provider.Certificate().Raw}))}
	return object{
		"resource_server_id": "rabbitmq", "default_key": "ec", "signing_keys": object{"rsa": c.pem("rsa"), "ec": c.pem("ec")},
		"scope_aliases": object{"reader": "rabbitmq.read:*/* rabbitmq.tag:monitoring"},
		"resource_servers": object{
			"prefixed": object{"scope_prefix": "api://"}, "bare": object{"scope_prefix": ""},
			"extra":  object{"additional_scopes_key": "roles realm.roles groups.grants"},
			"named":  object{"preferred_username_claims": []string{"user_name", "email"}},
			"strict": object{"oauth_provider_id": "strict"}, "listed": object{"oauth_provider_id": "listed"},
			"discovered": object{"oauth_provider_id": "discovered"}, "custom": object{"oauth_provider_id": "custom"},
			"lenient": object{"oauth_provider_id": "listed", "verify_aud": false},
		},
		"oauth_providers": object{
			"strict":     object{"signing_keys": object{"rsa": c.pem("rsa")}, "algorithms": []string{"RS512"}},
			"listed":     object{"jwks_uri": c.provider.URL + "/keys", "https": https},
			"discovered": object{"issuer": c.provider.URL + "/realm", "https": https},
			"custom": object{
				"issuer":                    c.provider.URL + "/realm",
				"https":                     https,
				"discovery_endpoint_path":   "custom",
				"discovery_endpoint_params": object{"appid": "7"},
			},
		},
	}
}

// tokens returns the tokens by name.
func (c *comparison) tokens() map[string]string {
	all := map[string]string{}
	signed := func(name string, k oidc.Key, claims oidc.Claims) {
		full := oidc.Claims{"sub": "alice", "scope": "rabbitmq.read:shop/orders"}
		maps.Copy(full, claims)
		all[name] = k.Sign(full)
	}
	token := func(name string, claims oidc.Claims) { signed(name, c.keys["ec"], claims) }
	for _, scopes := range []string{
		"configure:*/* write:*/* read:*/*", "configure:*/* write:*/*/* read:*/*/*",
		"configure:shop/*", "write:shop/*", "read:%2F/*", "read:%2f/orders",
		"read:*/orders*", "read:*/*.eu", "read:s*p/o*s*u", "read:shop/**", "read:shop/a%2Fb",
		"read:shop/a/b", "read:shop/a+b", "read:shop/%2A",
		"read:shop/ORDERS", "read:shop/order.", "read:shop/*s", "read:shop/", "read:shop",
		"read:shop/a/b/c", "read:shop/%zz", "read:nowhere/*", "READ:shop/*",
		"write:shop/events/eu.*", "write:shop/events/eu.new write:shop/direct/x",
		"write:shop/amq.default", "write:shop/orders read:shop/events/eu.*",
		"write:shop/orders read:shop/events", "read:shop/{sub}-*", "write:shop/events/{region}.*",
		"read:shop/{vhost}-*", "read:{vhost}/orders", "read:shop/{star}",
		"read:shop/{orders}", "tag:management", "tag:administrator tag:monitoring",
		"tag:policymaker read:shop/*", "tag:impersonator write:shop/direct",
	} {
		token("scope "+scopes, oidc.Claims{
			"scope":  "rabbitmq." + strings.ReplaceAll(scopes, " ", " rabbitmq."),
			"region": "eu",
			"star":   "*",
		})
	}
	for name, claims := range map[string]oidc.Claims{
		"scopes in a list":      {"scope": []string{"openid", "rabbitmq.read:shop/orders", "rabbitmq.write:shop/direct"}},
		"scopes without prefix": {"scope": "read:*/* other.read:*/*"},
		"no scopes":             {"scope": nil},
		"scope_aliases":         {"scope": "reader"},
		"scope_prefix":          {"aud": "prefixed", "scope": "api://read:shop/orders prefixed.write:*/*"},
		"empty scope_prefix":    {"aud": "bare", "scope": "read:shop/orders"},
		"additional scopes": {
			"aud":   "extra",
			"scope": "extra.write:shop/direct",
			"roles": "extra.read:shop/orders extra.tag:management",
		},
		"nested scopes": {"aud": "extra", "realm": object{"roles": []string{"extra.read:shop/orders"}}},
		"scopes in listed objects": {
			"aud":    "extra",
			"groups": []object{{"grants": []string{"extra.read:shop/orders"}}, {"grants": "extra.write:shop/direct"}},
		},
		"scopes by server": {
			"aud":   "extra",
			"roles": object{"extra": []string{"read:shop/orders"}, "other": []string{"write:*/*"}},
		},
		"Keycloak's permissions": {
			"scope":         nil,
			"authorization": object{"permissions": []object{{"scopes": []string{"rabbitmq.read:shop/orders"}}}},
		},
		"preferred name":        {"aud": "named", "scope": "named.tag:management", "user_name": "Alice", "email": "a@example.com"},
		"second preferred name": {"aud": "named", "scope": "named.tag:management", "email": "a@example.com"},
		"no preferred name":     {"aud": "named", "scope": "named.tag:management"},
		"name from client_id":   {"scope": "rabbitmq.tag:management", "sub": nil, "client_id": "app"},
		"no name":               {"scope": "rabbitmq.tag:management", "sub": nil},
		"audiences in a list":   {"aud": []string{"account", "rabbitmq"}},
		"two resource servers":  {"aud": []string{"bare", "rabbitmq"}},
		"another audience":      {"aud": "account"},
		"expired":               {"exp": time.Now().Add(-time.Minute).Unix()},
		"no expiry":             {"exp": nil},
		"valid a moment later":  {"nbf": time.Now().Add(30 * time.Second).Unix()},
		"valid tomorrow":        {"nbf": time.Now().Add(24 * time.Hour).Unix()},
	} {
		token(name, claims)
	}
	for _, id := range []string{"rsa", "ed", "ec384", "oct", "mac"} {
		signed("key "+id, c.keys[id], nil)
	}
	rsaWith := func(alg jose.SignatureAlgorithm) oidc.Key {
		return oidc.Key{ID: "rsa", Algorithm: alg, Private: c.keys["rsa"].Private.(*rsa.PrivateKey)}
	}
	fetched := c.keys["fetched"]
	strict := oidc.Claims{"aud": "strict", "scope": "strict.read:shop/orders"}
	signed("key rsa with PS256", rsaWith(jose.PS256), nil)
	signed("allowed algorithm", rsaWith(jose.RS512), strict)
	signed("other algorithm", rsaWith(jose.RS256), strict)
	signed("default_key", oidc.Key{Algorithm: jose.ES256, Private: c.keys["ec"].Private}, nil)
	signed("wrong signature", oidc.Key{ID: "ec", Algorithm: jose.ES256, Private: fetched.Private}, nil)
	signed("public key as a secret", oidc.Key{ID: "rsa", Algorithm: jose.HS256, Private: []byte(c.pem("rsa"))}, nil)
	signed("another provider's key", fetched, nil)
	signed("jwks_uri", fetched, oidc.Claims{"aud": "listed", "scope": "listed.read:shop/orders"})
	signed("verify_aud false", fetched, oidc.Claims{"aud": "account", "scope": "lenient.read:shop/orders"})
	signed("issuer", fetched, oidc.Claims{"aud": "discovered", "scope": "discovered.read:shop/orders", "iss": c.provider.URL + "/realm"})
	signed("discovery endpoint", fetched, oidc.Claims{
		"aud":   "custom",
		"scope": "custom.read:shop/orders",
		"iss":   c.provider.URL + "/realm",
	})
	signed("another issuer", fetched, oidc.Claims{
		"aud":   "discovered",
		"scope": "discovered.read:shop/orders",
		"iss":   "https://other.example.com",
	})
	return all
}

var probedQueues = []string{"orders", "orders.eu", "a/b", "a b", "alice-inbox", "shop-status"}

// furnish creates the objects on which each token's permissions are tried. admin is a URL.
func furnish(t *testing.T, admin, address string) {
	check(t, harness.MakeVhost(admin, "shop"))
	for _, vhost := range []string{"/", "shop"} {
		conn, err := dialAs(address, vhost, "guest", "guest", nil)
		check(t, err)
		ch := must(conn.Channel())
		for _, q := range probedQueues {
			must(ch.QueueDeclare(q, true, false, false, false, nil))
		}
		check(t, errors.Join(ch.ExchangeDeclare("direct", "direct", true, false, false, false, nil),
			ch.ExchangeDeclare("events", "topic", true, false, false, false, nil), conn.Close()))
	}
}

type probe struct {
	name string
	do   func(*amqp.Channel) error
}

func probes() (list []probe) {
	publish := func(name, exchange, key, userID string) {
		list = append(list, probe{name, func(ch *amqp.Channel) error {
			// A request behind the publish could follow the library's answer to the refusal, which is a protocol error.
			if err := ch.Confirm(false); err != nil {
				return err
			}
			confirm, err := ch.PublishWithDeferredConfirm(exchange, key, false, false, amqp.Publishing{UserId: userID})
			if err == nil && !confirm.Wait() {
				return amqp.ErrClosed
			}
			return err
		}})
	}
	for _, q := range probedQueues {
		list = append(list, probe{"get(" + q + ")", func(ch *amqp.Channel) error {
			_, _, err := ch.Get(q, true)
			return err
		}})
	}
	list = append(list, probe{"declare", func(ch *amqp.Channel) error {
		_, err := ch.QueueDeclare("orders", true, false, false, false, nil)
		return err
	}})
	for _, key := range []string{"eu.old", "us.old"} {
		list = append(list, probe{"bind(" + key + ")", func(ch *amqp.Channel) error {
			return ch.QueueBind("orders", key, "events", false, nil)
		}})
	}
	publish("default", "", "nowhere", "")
	publish("direct", "direct", "k", "alice")
	publish("impersonate", "direct", "k", "bob")
	publish("topic(eu.new)", "events", "eu.new", "")
	publish("topic(us.new)", "events", "us.new", "")
	return list
}

// rightsOf returns what a broker lets a token do, in one line.
func rightsOf(admin, address, token string) string {
	var parts []string
	if status, text := bearer(strings.TrimPrefix(admin, "http://"), token, "GET", "/api/whoami", ""); status == http.StatusOK {
		var who struct {
			Name string
			Tags []string
		}
		_ = json.Unmarshal([]byte(text), &who) // an error shows as no name
		parts = append(parts, fmt.Sprintf("HTTP as %s %v", who.Name, slices.Sorted(slices.Values(who.Tags))))
	}
	for _, vhost := range []string{"/", "shop"} {
		conn, err := dialAs(address, vhost, "ignored", token, nil)
		switch {
		case errors.Is(err, amqp.ErrCredentials):
			return "refused"
		case err != nil && strings.Contains(err.Error(), "access to vhost"):
			continue
		case err != nil:
			return err.Error()
		}
		allowed := []string{vhost + ":"}
		for _, p := range probes() {
			ch, err := conn.Channel()
			if err != nil {
				return err.Error()
			}
			if p.do(ch) == nil {
				allowed = append(allowed, p.name)
			}
		}
		_ = conn.Close()
		parts = append(parts, strings.Join(allowed, " "))
	}
	if parts == nil {
		return "nothing"
	}
	return strings.Join(parts, "; ")
}

// rightsOfAll returns what a broker lets each token do, by the token's name.
func rightsOfAll(admin, address string, tokens map[string]string) map[string]string {
	var mu sync.Mutex
	var all sync.WaitGroup
	rights, turns := map[string]string{}, make(chan struct{}, 8)
	for name, token := range tokens {
		all.Go(func() {
			turns <- struct{}{}
			defer func() { <-turns }()
			line := rightsOf(admin, address, token)
			mu.Lock()
			defer mu.Unlock()
			rights[name] = line
		})
	}
	all.Wait()
	return rights
}

func readRecorded(t *testing.T) map[string]string {
	text, err := os.ReadFile(recorded)
	check(t, err)
	rights := map[string]string{}
	for line := range strings.Lines(string(text)) {
		name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "\t")
		rights[name] = value
	}
	return rights
}

// differences are the tokens to which Understudy gives other rights than RabbitMQ does, with those
// rights.
var differences = map[string]string{
	// Understudy validates these tokens more strictly than RabbitMQ.
	"another issuer": "refused", "valid tomorrow": "refused", "no expiry": "refused", "no name": "refused",
	// RabbitMQ reads a claim's value as a pattern, and replaces a missing claim with its name.
	"scope read:shop/{star}": "shop:", "scope read:shop/{orders}": "nothing",
	// RabbitMQ's manual says that sub follows the preferred claims, but it names the user
	// "unknown".
	"no preferred name": "HTTP as alice [management]",
	// RabbitMQ lets a scope with an invalid name open its vhost.
	"scope read:shop/%zz": "nothing",
	// RabbitMQ splits a scope at the slash of the vhost's name.
	"scope read:{vhost}/orders": "/: get(orders); shop: get(orders)",
	// RabbitMQ does not look further if the first occurrence of a pattern's end is not the name's
	// end.
	"scope read:shop/*s": "shop: get(orders) get(shop-status)",
}

func TestTokensGiveTheRightsThatRabbitMQRecorded(t *testing.T) {
	t.Parallel()
	c := newComparison(t)
	rules := c.rules()
	maps.Copy(rules["signing_keys"].(object), c.jsonKeys())
	n := nodeWith(t, toJSON(rules))
	furnish(t, "http://"+n.Admin, n.AMQP)
	harness.Eventually(t, func(context.Context) error { // a login waits only briefly for the first fetch
		if fetched := metric(t, n, `understudy_oauth_key_fetches_total{result="succeeded"}`); fetched < 3 {
			return fmt.Errorf("the keys of %d providers are fetched", fetched)
		}
		return nil
	})
	theirs := readRecorded(t)
	ours := rightsOfAll("http://"+n.Admin, n.AMQP, c.tokens())
	if len(ours) < 50 || len(theirs) != len(ours) {
		t.Errorf("there are %d tokens and %d records", len(ours), len(theirs))
	}
	for name, got := range ours {
		want, differs := differences[name]
		if !differs {
			want = theirs[name]
		}
		if got != want || strings.Contains(got, "Exception") || (differs && got == theirs[name]) {
			t.Errorf("%s:\n     got %s\n    want %s\nRabbitMQ %s", name, got, want, theirs[name])
		}
	}
}
