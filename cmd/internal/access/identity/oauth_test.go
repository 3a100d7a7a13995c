package identity

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/session/auth"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func newJWK(id string) jose.JSONWebKey {
	_, private, _ := ed25519.GenerateKey(rand.Reader)
	return jose.JSONWebKey{Key: private, KeyID: id}
}

const testIssuer = "https://id.example.com"

func sign(k jose.JSONWebKey, more claims) string {
	all := claims{
		"iss":   testIssuer,
		"aud":   "rabbitmq",
		"sub":   "alice",
		"exp":   time.Now().Add(time.Hour).Unix(),
		"scope": "rabbitmq.read:*/*",
	}
	maps.Copy(all, more)
	signer := must(jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: k}, nil))
	return must(must(signer.Sign(must(json.Marshal(all)))).CompactSerialize())
}

// site is a test fixture: a login Service with a fake OAuth 2 provider, and a stand-in for the Raft
// log in memory.
type site struct {
	*Service
	mu        sync.Mutex
	published []jose.JSONWebKey
	hold      chan struct{} // a response waits for it, unless it is nil
	values    map[string]string
	fetches   atomic.Int32
	standby   bool
}

func (s *site) Leads() bool { return true }

func (s *site) StoreKeys(_ context.Context, value string) error {
	if s.standby {
		return errors.New("read-only")
	}
	s.set(KeysParameter, value)
	return nil
}

func (s *site) set(name, value string) {
	s.values[name] = value
	s.Update(maps.Clone(s.values))
	for _, p := range s.oauth.fetched() {
		p.client.Transport = s
	}
}

func (s *site) publish(keys ...jose.JSONWebKey) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.published = keys
}

func (s *site) RoundTrip(r *http.Request) (*http.Response, error) {
	s.fetches.Add(1)
	var set jose.JSONWebKeySet
	s.mu.Lock()
	for _, k := range s.published {
		set.Keys = append(set.Keys, k.Public())
	}
	hold := s.hold
	s.mu.Unlock()
	if hold != nil {
		select {
		case <-hold:
		case <-r.Context().Done():
			return nil, r.Context().Err()
		}
	}
	w := httptest.NewRecorder()
	_ = json.NewEncoder(w).Encode(set)
	return w.Result(), nil
}

const testRules = `{"resource_server_id":"rabbitmq","issuer":"` + testIssuer + `","jwks_uri":"` + testIssuer + `/keys"}`

func newSite(directory Directory, keys ...jose.JSONWebKey) *site {
	s := &site{published: keys, values: map[string]string{}}
	users := auth.Static{"local": {Name: "local", PasswordHash: auth.HashPassword("secret")}, "blank": {Name: "blank"}}
	s.Service = New(Options{
		Host:  Host{Local: users.User, Changed: func() {}, Logger: slog.New(slog.DiscardHandler)},
		Users: auth.New(auth.Options{Users: users, Iterations: 1}), Keys: s, Directory: directory,
	})
	s.set(OAuthName, testRules)
	return s
}

func (s *site) login(token string) (*auth.Identity, error) {
	return s.oauth.Login(context.Background(), "", token, nil)
}

func TestUnknownKeyIDsCauseOneFetchInTenSeconds(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		a, b := newJWK("a"), newJWK("b")
		s := newSite(nil, a)
		_, first := s.login(sign(a, nil))
		s.publish(a, b)
		if _, err := s.login(sign(b, nil)); first != nil || err != nil || s.fetches.Load() != 2 {
			t.Fatalf("two rotations in a row: %v, %v after %d fetches", first, err, s.fetches.Load())
		}
		for round := range int32(2) {
			var all sync.WaitGroup
			for i := range 50 {
				all.Go(func() { _, _ = s.login(sign(newJWK(fmt.Sprint(i)), nil)) })
			}
			all.Wait()
			time.Sleep(unknownInterval - time.Millisecond)
			if _, err := s.login(sign(newJWK("late"), nil)); err == nil || s.fetches.Load() != 3+round {
				t.Fatalf("round %d: %v after %d fetches", round, err, s.fetches.Load())
			}
			time.Sleep(time.Millisecond)
		}
	})
}

func TestAnUnresponsiveProviderDelaysOnlyUnknownKeysAndOnlyBriefly(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		a := newJWK("a")
		s := newSite(nil, a)
		must(s.login(sign(a, nil)))
		s.hold = make(chan struct{})
		began := time.Now()
		for range 3 {
			if _, err := s.login(sign(newJWK("b"), nil)); err == nil {
				t.Fatal("an unknown key is accepted")
			}
			must(s.login(sign(a, nil)))
		}
		if took := time.Since(began); took != fetchWait {
			t.Errorf("the logins took %v", took)
		}
		time.Sleep(requestTimeout)
		must(s.login(sign(a, nil)))
	})
}

func TestTheLeaderReplicatesKeysAndAWithdrawalEndsTheirLogins(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		a, b := newJWK("a"), newJWK("b")
		primary, standby := newSite(nil, a, b), newSite(nil)
		standby.standby = true
		replicate := func() {
			for range 2 {
				primary.oauth.tend(t.Context())
				synctest.Wait()
			}
			standby.set(KeysParameter, primary.values[KeysParameter])
		}
		replicate()
		byA, byB := must(standby.login(sign(a, nil))), must(standby.login(sign(b, nil)))
		primary.publish(b, newJWK("a")) // the id has another key now
		time.Sleep(fetchInterval)
		replicate()
		if _, err := byA.Current(); !errors.Is(err, errKeyWithdrawn) || must(byB.Current()) != byB || standby.fetches.Load() != 0 {
			t.Errorf("the login by the withdrawn key: %v; the standby fetched %d times", err, standby.fetches.Load())
		}
		primary.publish() // an empty set is a fault of the provider
		time.Sleep(fetchInterval)
		replicate()
		must(byB.Current())
		primary.set(OAuthName, "")
		replicate()
		if primary.values[KeysParameter] != "" {
			t.Error("the keys outlive their rules")
		}
	})
}

func TestASlowFetchDoesNotUndoNewerKeys(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		a, b := newJWK("a"), newJWK("b")
		slow, other := newSite(nil, a), newSite(nil, b)
		slow.hold = make(chan struct{})
		slow.oauth.tend(t.Context())
		time.Sleep(time.Second)
		must(other.login(sign(b, nil)))
		other.oauth.tend(t.Context())
		synctest.Wait()
		slow.set(KeysParameter, other.values[KeysParameter])
		who := must(slow.login(sign(b, nil)))
		close(slow.hold)
		synctest.Wait()
		if _, err := who.Current(); err != nil {
			t.Error(err)
		}
	})
}

func TestALateCommitDoesNotUndoNewerKeys(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		a, b := newJWK("a"), newJWK("b")
		late, other := newSite(nil, a), newSite(nil, b)
		must(late.login(sign(a, nil)))
		time.Sleep(time.Millisecond)
		who := must(other.login(sign(b, nil)))
		late.oauth.tend(t.Context())
		other.set(KeysParameter, late.values[KeysParameter])
		must(who.Current())
		other.oauth.tend(t.Context())
		late.set(KeysParameter, other.values[KeysParameter])
		if late.oauth.keys.find(late.oauth.fetched()[0], "b") == nil {
			t.Error("the newer keys are not committed again")
		}
	})
}

func TestNewRulesApplyToVerifiedTokens(t *testing.T) {
	k := newJWK("k")
	s := newSite(nil, k)
	token := sign(k, claims{"scope": "reader", "name": "Alice"})
	who := must(s.login(token))
	with := func(rule string) (*auth.Identity, error) {
		s.set(OAuthName, "{"+rule+","+testRules[1:])
		return who.Current()
	}
	if now := must(with(`"scope_aliases":{"reader":"rabbitmq.read:v/q"}`)); who.Grants.In("v") != nil || now.Grants.In("v") == nil {
		t.Error("the alias does not apply")
	}
	record := who.Origin.Record()
	if restored := must(s.Restore(OAuthName, record)); !restored.Same(who) ||
		strings.Contains(string(record), token[strings.LastIndex(token, ".")+1:]) {
		t.Errorf("the record %s gives %+v", record, restored)
	}
	for _, rule := range []string{`"algorithms":["RS256"]`, `"preferred_username_claims":["name"]`} {
		if _, err := with(rule); err == nil {
			t.Errorf("the login outlives %s", rule)
		}
	}
}

func TestOwnersTellUsersApart(t *testing.T) {
	k := newJWK("k")
	s := newSite(nil, k)
	s.set(OAuthName, `{"also_issuers":["second"],"preferred_username_claims":["name"],`+testRules[1:])
	alice := must(s.login(sign(k, claims{"name": "n"})))
	if !alice.Same(must(s.login(sign(k, claims{"name": "n", "iss": "second"})))) ||
		alice.Same(must(s.login(sign(k, claims{"name": "n", "sub": "bob"})))) {
		t.Error("the owner is not the provider and the subject")
	}
	seen := map[string]bool{}
	for _, parts := range [][]string{
		{"a#b", "c"},
		{"a", "b#c"},
		{"a%23b", "c"},
		{"a", "\n"},
		{"a", strings.Repeat("x", 300)},
		{"a", strings.Repeat("x", 301)},
	} {
		owner := Owner("b", parts...)
		if seen[owner] || len(owner) > nameBytesMax || strings.Contains(owner, "\n") {
			t.Errorf("%.20q has the owner %q", parts, owner)
		}
		seen[owner] = true
	}
}

func TestNoDamagedTokenIsAcceptedOrQuoted(t *testing.T) {
	k := newJWK("k")
	s := newSite(nil, k)
	token := sign(k, nil)
	signature := token[strings.LastIndex(token, ".")+1:]
	for i := range len(token) - 1 { // the last character has spare bits
		for _, damaged := range []string{token[:i], token[:i] + string(token[i]^1) + token[i+1:], token[:i] + "." + token[i:]} {
			if e := s.Explain(t.Context(), Secret{Password: damaged, Bearer: true}, nil); e.Accepted ||
				strings.Contains(fmt.Sprint(e), signature[20:40]) {
				t.Fatalf("%s: %+v", damaged, e)
			}
		}
	}
}

func TestInvalidRulesAreRefusedWithoutTheirSecrets(t *testing.T) {
	private := newJWK("k")
	secret := base64.RawURLEncoding.EncodeToString(private.Key.(ed25519.PrivateKey).Seed())
	privatePEM := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: []byte(secret)})
	for rules, want := range map[string]string{
		`"issuer":"http://id.example.com"`:                           "https://",
		`"jwks_uri":"https://u:` + secret + `@id.example.com"`:       "user or password",
		`"issuer":"https://a","algorithms":["none"]`:                 "not one of",
		`"issuer":"https://a","introspection_endpoint":"x"`:          `"introspection_endpoint" is not supported`,
		`"issuer":"https://a","scope_pattern_syntax":"pcre"`:         "wildcard or regex",
		`"issuer":"https://a","default_oauth_provider":"p"`:          `no provider "p"`,
		`"issuer":"https://a","resource_servers":{"x":{"id":"r"}}`:   "used twice",
		`"issuer":"https://a","https":{"ca_certificates":"/ca.pem"}`: "PEM",
		`"verify_aud":true`:                                                           "no signing keys",
		`"signing_keys":{"k":"/etc/key.pem"}`:                                         "not its path",
		`"signing_keys":{"k":{"kty":"MAC","value":"short"}}`:                          "32 bytes",
		`"signing_keys":{"k":{"kty":"oct","k":"` + masked + `"}}`:                     "masked",
		`"signing_keys":{"k":{"kty":"oct","alg":"RS256","k":"` + secret + `"}}`:       "does not suit",
		`"signing_keys":{"k":{"kty":"oct","k":"!` + secret + `"}}`:                    "not a valid JSON Web Key",
		`"signing_keys":{"k":` + string(must(json.Marshal(private))) + `}`:            "private key",
		`"signing_keys":{"k":` + string(must(json.Marshal(string(privatePEM)))) + `}`: "private key",
	} {
		err := CheckOAuth([]byte(`{"resource_server_id":"r",` + rules + `}`))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), secret) {
			t.Errorf("%s: %v, want %q", rules, err, want)
		}
	}
}

func TestListingsMaskSecrets(t *testing.T) {
	value := `{"signing_keys":{"a":{"kty":"oct","K":"SECRET"},"b":{"type":"pem","value":"public"}},"sign_in":[{"client_secret":"SECRET"}],
		"oauth_providers":{"p":{"signing_keys":{"c":{"kty":"MAC","value":"SECRET"}}}}}`
	if got := string(Masked(OAuthName, []byte(value))); strings.Contains(got, "SECRET") || !strings.Contains(got, "public") {
		t.Error(got)
	}
}

// This test only calls the checks of URLs and addresses, and opens no connection.
func TestProvidersAreReachedOnlyAtPermittedAddresses(t *testing.T) {
	for text, want := range map[string]error{
		"https://id.example.com": nil, "http://localhost:1": nil, "http://[::1]": nil, "http://id.example.com": errPlain,
		"https://169.254.7.7": errLinkLocal, "https://[fe80::1]": errLinkLocal, "https://[::ffff:169.254.7.7]": errLinkLocal,
	} {
		if err := checkURL(must(url.Parse(text)), true); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", text, err, want)
		}
	}
	if checkURL(must(url.Parse("http://127.0.0.1")), false) == nil {
		t.Error("a remote provider may lead to plain HTTP on the node's host")
	}
	if checkAddress("169.254.7.7:443", false) == nil || checkAddress("[fe80::1%eth0]:443", false) == nil ||
		checkAddress("192.0.2.1:80", true) == nil ||
		checkAddress("192.0.2.1:443", false) != nil {
		t.Error("resolved addresses are not checked")
	}
}

func TestKeysAreFetchedByVerifiedHTTPSAndBounded(t *testing.T) {
	k := newJWK("k")
	symmetric := jose.JSONWebKey{Key: make([]byte, 32), KeyID: "s"}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/large" {
			_, _ = w.Write(make([]byte, documentBytesMax+1))
		}
		_ = json.NewEncoder(w).Encode(map[string]any{
			"keys": []any{k.Public(), symmetric, newJWK("private"), 7, map[string]string{"kty": "new"}},
		})
	}))
	server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, 0)
	server.StartTLS()
	defer server.Close()
	ca := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	for _, c := range []struct{ path, ca, want string }{{"/", ca, "<nil> 1"}, {"/", "", "certificate"}, {"/large", ca, "more than"}} {
		rules := ProviderRules{JWKSURI: server.URL + c.path}
		rules.HTTPS.CACertificates = c.ca
		if set, err := must(newProvider("", rules)).fetchKeys(t.Context(), nil); !strings.Contains(fmt.Sprint(err, " ", len(set)), c.want) {
			t.Errorf("%s: %d keys, %v; want %q", c.path, len(set), err, c.want)
		}
	}
}

// directory admits everybody with the password "right".
type directory struct {
	Backend
	asked int
}

func (*directory) Name() string  { return "ldap" }
func (*directory) Enabled() bool { return true }

func (*directory) Account(name string) string {
	return strings.ToLower(strings.Join(strings.Fields(name), " "))
}

func (d *directory) Login(_ context.Context, user, password string, t *Trace) (*auth.Identity, error) {
	d.asked++
	if password != "right" {
		return nil, t.Fail("bind", "wrong password")
	}
	return &auth.Identity{User: user}, nil
}

func TestEachLoginGoesToOneBackend(t *testing.T) {
	k := newJWK("k")
	s, token := newSite(&directory{}, k), sign(k, nil)
	for _, c := range []struct {
		Secret
		want string
	}{
		{Secret{User: "local", Password: token}, OAuthName}, {Secret{Password: "opaque", Bearer: true}, OAuthName},
		{Secret{User: "local", Password: "wrong"}, LocalName}, {Secret{User: "local", Password: "a.dotted.password"}, LocalName},
		{Secret{User: "blank", Password: "x"}, "ldap"}, {Secret{User: "other", Password: "x"}, "ldap"}, {Secret{User: "other"}, LocalName},
	} {
		if got := s.BackendFor(c.Secret); got != c.want {
			t.Errorf("%.60v goes to %s, want %s", c.Secret, got, c.want)
		}
	}
	s.set(OAuthName, "")
	if s.BackendFor(Secret{User: "other", Password: token}) != LocalName {
		t.Error("a token goes to the directory")
	}
}

func TestFailedLoginsAreLimitedForEveryBackend(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		d, k := &directory{}, newJWK("k")
		s := newSite(d, k)
		login := func(host byte, user, password string) error {
			_, err := s.Login(t.Context(), Secret{User: user, Password: password, Peer: &net.TCPAddr{IP: net.IPv4(192, 0, 2, host)}}, nil)
			return err
		}
		valid := sign(k, nil)
		for i := range 200 {
			_, _ = login(byte(i), []string{"bob", "BOB"}[i%2], "wrong"), login(1, "", valid[:len(valid)-4])
		}
		s.publish(k, newJWK("new"))
		fetches := s.fetches.Load()
		login(1, "", sign(newJWK("unknown"), nil))
		if d.asked != 100 || s.fetches.Load() != fetches {
			t.Errorf("the directory was asked %d times, the provider %d more", d.asked, s.fetches.Load()-fetches)
		}
		if err := errors.Join(login(1, "", valid), login(1, "local", "secret")); err != nil {
			t.Errorf("others at the address are locked out: %v", err)
		}
	})
}
