package identity

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/understudy-mq/understudy/internal/replay"
)

// rsaKeys returns two keys of 2,048 bits and one of 1,024.
var rsaKeys = sync.OnceValue(func() (keys []*rsa.PrivateKey) {
	for _, bits := range []int{2048, 2048, 1024} {
		keys = append(keys, must(rsa.GenerateKey(rand.Reader, bits)))
	}
	return keys
})

// signRaw returns a signed token with the given payload. header has all fields of the token's
// header except alg.
func signRaw(private any, alg algorithm, header map[jose.HeaderKey]any, payload []byte) string {
	signer := must(jose.NewSigner(jose.SigningKey{Algorithm: alg, Key: private}, &jose.SignerOptions{ExtraHeaders: header}))
	return must(must(signer.Sign(payload)).CompactSerialize())
}

func signAs(alg algorithm, k jose.JSONWebKey, header map[jose.HeaderKey]any) string {
	payload := claims{"iss": testIssuer, "aud": "rabbitmq", "sub": "alice", "exp": time.Now().Add(time.Hour).Unix()}
	return signRaw(k, alg, header, must(json.Marshal(payload)))
}

func rsaJWK(index int, id string, alg algorithm) jose.JSONWebKey {
	return jose.JSONWebKey{Key: rsaKeys()[index], KeyID: id, Algorithm: string(alg)}
}

func TestEachOfTheKeysWithOneIDVerifiesItsTokens(t *testing.T) {
	edwards := newJWK("k")
	edwards.Algorithm = string(jose.EdDSA)
	for name, keys := range map[string][]jose.JSONWebKey{
		"two algorithms": {rsaJWK(0, "k", jose.RS256), rsaJWK(0, "k", jose.RS512)},
		"two types":      {rsaJWK(0, "k", jose.PS256), edwards},
		"two keys":       {rsaJWK(0, "k", jose.RS256), rsaJWK(1, "k", jose.RS256)},
		"no ids":         {rsaJWK(0, "", jose.RS256), rsaJWK(1, "", jose.RS256)},
	} {
		replay.Test(t, func(t *testing.T) {
			primary, standby := newSite(nil, keys...), newSite(nil)
			first := signAs(algorithm(keys[0].Algorithm), keys[0], nil)
			second := signAs(algorithm(keys[1].Algorithm), keys[1], nil)
			byFirst, err := primary.login(first)
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			bySecond := must(primary.login(second))
			primary.oauth.tend(t.Context())
			standby.set(KeysParameter, primary.values[KeysParameter])
			must(standby.login(first))
			must(standby.login(second))
			_, err = primary.login(signAs(jose.RS384, keys[0], nil))
			if !strings.Contains(reasonOf(err), "algorithm: the token has RS384") {
				t.Errorf("%s, an algorithm that no key has: %v", name, err)
			}
			primary.publish(keys[0])
			time.Sleep(fetchInterval)
			primary.oauth.tend(t.Context())
			synctest.Wait()
			must(byFirst.Current())
			if _, err := bySecond.Current(); !errors.Is(err, errKeyWithdrawn) {
				t.Errorf("%s, after the second key was withdrawn: %v", name, err)
			}
		})
	}
}

func TestANewAlgorithmOfAKnownIDIsFetchedAtTheRateOfUnknownIDs(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		old, added := rsaJWK(0, "k", jose.RS256), rsaJWK(0, "k", jose.RS512)
		s := newSite(nil, old)
		must(s.login(signAs(jose.RS256, old, nil)))
		s.publish(old, added)
		must(s.login(signAs(jose.RS512, added, nil)))
		wrong := signAs(jose.PS256, old, nil)
		for range 20 {
			_, _ = s.login(wrong)
		}
		if s.fetches.Load() != 3 {
			t.Errorf("%d fetches", s.fetches.Load())
		}
		time.Sleep(unknownInterval)
		s.set(OAuthName, withRules(`"signing_keys":{"k":`+string(must(json.Marshal(old.Public())))+`},`))
		if _, err := s.login(signAs(jose.RS512, added, nil)); err == nil || s.fetches.Load() != 3 {
			t.Errorf("for a key of the rules: %v after %d fetches", err, s.fetches.Load())
		}
	})
}

// publicJWK returns a public key as a JSON Web Key. more is the JSON text of additional fields,
// with a trailing comma.
func publicJWK(k jose.JSONWebKey, more string) json.RawMessage {
	return slices.Concat([]byte("{"+more), must(json.Marshal(k.Public()))[1:])
}

func TestKeysOfOneIDAreCountedAndComparedAsASet(t *testing.T) {
	a, b := publicJWK(newJWK("k"), ""), publicJWK(newJWK("k"), "")
	set := func(keys ...json.RawMessage) keySet { return must(jwks{keys}.publicKeys()) }
	if !set(a, b).equal(set(b, a, b)) || set(a, b).equal(set(a)) || set(a).equal(set(b)) {
		t.Error("the order or a repetition matters, or a key does not")
	}
	var many jwks
	for range keysMax + 1 {
		many.Keys = append(many.Keys, publicJWK(newJWK("k"), ""))
	}
	if _, err := many.publicKeys(); err == nil {
		t.Error("keys with one id are not limited")
	}
}

func TestPublishedKeysForOtherOperationsAreSkipped(t *testing.T) {
	for members, want := range map[string]bool{
		``: true, `"use":"sig",`: true, `"key_ops":["verify"],`: true, `"key_ops":["sign","verify"],`: true,
		`"use":"enc",`: false, `"key_ops":["encrypt"],`: false, `"key_ops":[],`: false, `"use":"sig","key_ops":["wrapKey"],`: false,
	} {
		if _, err := (jwks{[]json.RawMessage{publicJWK(newJWK("k"), members)}}).publicKeys(); (err == nil) != want {
			t.Errorf("{%s}: %v", members, err)
		}
	}
}

func TestAPublishedWeakKeyIsNamedInTheRefusal(t *testing.T) {
	weak, strong := rsaJWK(2, "k", jose.RS256), rsaJWK(0, "k", jose.RS256)
	s := newSite(nil, weak, strong)
	if _, err := s.login(signAs(jose.RS256, weak, nil)); !strings.Contains(reasonOf(err), "it has 1024 bits") {
		t.Error(err)
	}
	must(s.login(signAs(jose.RS256, strong, nil)))
}

func TestAStoredUnusableKeyRefusesOnlyItsOwnTokensAndCannotBeSetAgain(t *testing.T) {
	good := newJWK("good")
	for _, c := range []struct {
		key           jose.JSONWebKey
		members, want string
	}{
		{rsaJWK(2, "old", jose.RS256), "", "1024 bits"},
		{rsaJWK(0, "old", jose.RS256), `"key_ops":["encrypt"],`, "key_ops"},
		{rsaJWK(0, "old", jose.RS256), `"use":"enc",`, "key_ops"},
	} {
		rules := withRules(fmt.Sprintf(`"signing_keys":{"old":%s,"good":%s},`, publicJWK(c.key, c.members), publicJWK(good, "")))
		s := newSite(nil)
		var log bytes.Buffer
		s.o.Host.Logger = slog.New(slog.NewTextHandler(&log, nil))
		s.set(OAuthName, rules)
		must(s.login(sign(good, nil)))
		_, refusal := s.login(signAs(jose.RS256, c.key, nil))
		for _, text := range []string{reasonOf(refusal), fmt.Sprint(CheckOAuth([]byte(rules))), log.String()} {
			if !strings.Contains(text, c.want) || !strings.Contains(text, "old") {
				t.Errorf("%q does not name the key and %q", text, c.want)
			}
		}
		digest := must(readKey(publicJWK(c.key, ""))).digest
		if s.oauth.checkKey(s.oauth.fetched()[0], verified{KeyID: "old", KeyDigest: digest, Algorithm: jose.RS256}) == nil {
			t.Error("a login that an older member has verified with the key stays valid")
		}
	}
}

func TestHeadersOfAccessTokensAreAcceptedAndOthersRefused(t *testing.T) {
	k := newJWK("k")
	s := newSite(nil, k)
	for _, c := range []struct{ name, value, refusal string }{
		{"typ", "JWT", ""}, {"typ", "JOSE", ""}, {"typ", "at+jwt", ""}, {"typ", "application/AT+JWT", ""},
		{"typ", "logout+jwt", "type"}, {"typ", "application/secevent+jwt", "type"}, {"typ", "id_token+jwt", "type"}, {"typ", "ID", "type"},
		{"jku", testIssuer + "/keys", ""}, {"jku", testIssuer + ":8443/uaa/token_keys", ""},
		{"jku", "https://other.example.com/token_keys", "key"}, {"jku", testIssuer + "/uploads/keys", "key"}, {"jku", "", "key"},
	} {
		_, err := s.login(signAs(jose.EdDSA, k, map[jose.HeaderKey]any{jose.HeaderKey(c.name): c.value}))
		if (err == nil) != (c.refusal == "") || (err != nil && !strings.Contains(reasonOf(err), c.refusal+": the header "+c.name)) {
			t.Errorf("%s %q: %v", c.name, c.value, err)
		}
	}
}

func TestAcceptIDTokensAdmitsNoOtherKindAndActsOnOpenLogins(t *testing.T) {
	k := newJWK("k")
	s := newSite(nil, k)
	s.set(OAuthName, withRules(`"accept_id_tokens":true,`))
	who := must(s.login(sign(k, claims{"at_hash": "x"})))
	for _, more := range []claims{
		{"typ": "Offline"}, {"token_type": "refresh"}, {"events": claims{"http://schemas.openid.net/event/backchannel-logout": claims{}}},
	} {
		if _, err := s.login(sign(k, more)); err == nil {
			t.Errorf("%v is accepted", more)
		}
	}
	s.set(OAuthName, testRules)
	if _, err := who.Current(); err == nil {
		t.Error("the login outlives the rule")
	}
}

type transportFunc func(*http.Request) (*http.Response, error)

func (f transportFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func TestSignInsShareOneDiscoveryInTenSecondsWhateverItsResult(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		s := newSite(nil)
		var requests, status atomic.Int32
		s.Route(transportFunc(func(r *http.Request) (*http.Response, error) {
			requests.Add(1)
			time.Sleep(time.Second)
			w := httptest.NewRecorder()
			w.WriteHeader(int(status.Load()))
			fmt.Fprint(w, `{"token_endpoint":"https://id.example.com/token"}`)
			return w.Result(), r.Context().Err()
		}))
		left, leave := context.WithCancel(t.Context())
		leave()
		for round, answer := range []int32{http.StatusOK, http.StatusTooManyRequests, http.StatusOK} {
			status.Store(answer)
			discover := func(ctx context.Context) {
				if d, _, err := s.oauth.Discover(ctx, ""); (err == nil && d.TokenEndpoint != "") != (answer == http.StatusOK) {
					t.Errorf("round %d: %+v, %v", round, d, err)
				}
			}
			var all sync.WaitGroup
			for range 50 {
				all.Go(func() { discover(left) })
			}
			all.Wait()
			time.Sleep(discoveryInterval - time.Millisecond)
			discover(t.Context())
			if int(requests.Load()) != round+1 {
				t.Fatalf("round %d: %d requests", round, requests.Load())
			}
			time.Sleep(time.Millisecond)
		}
	})
}

func TestAnAnnouncedIssuerThatTheRulesRefuseIsLoggedOnce(t *testing.T) {
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"issuer":"http://%s/","jwks_uri":"http://%[1]s/keys","keys":[%s]}`, r.Host, publicJWK(newJWK("k"), ""))
	}))
	defer provider.Close()
	for also, want := range map[string]int{"": 1, provider.URL + "/": 0} {
		var log bytes.Buffer
		p := must(newProvider("", ProviderRules{Issuer: provider.URL, AlsoIssuers: Words{also}}))
		for range 2 {
			must(p.fetchKeys(t.Context(), slog.New(slog.NewTextHandler(&log, nil))))
		}
		if strings.Count(log.String(), "also_issuers") != want {
			t.Errorf("with also_issuers %q, the log has: %s", also, &log)
		}
	}
}
