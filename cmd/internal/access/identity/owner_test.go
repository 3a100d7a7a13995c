package identity

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/session/auth"
)

// identify applies rules to a token's payload, which must name its audience.
func identify(rules *Rules, payload string) (*auth.Identity, error) {
	var c claims
	if err := json.Unmarshal([]byte(payload), &c); err != nil {
		return nil, err
	}
	return must(rules.serverFor(c, nil)).identityOf(c, nil)
}

// reasonOf returns the reason of a refusal, which the log has and the client does not get.
func reasonOf(err error) string {
	if refusal := (*auth.Refusal)(nil); errors.As(err, &refusal) {
		return refusal.Reason
	}
	return fmt.Sprint(err)
}

// withRules returns testRules with additional fields, given as JSON text with a trailing comma.
func withRules(more string) string { return "{" + more + testRules[1:] }

func TestATokenThatNamesNobodyIsRefusedWithTheRemedy(t *testing.T) {
	k := newJWK("k")
	s := newSite(nil, k)
	first := sign(k, claims{"sub": nil, "azp": "shop", "email": "a@example.org"})
	second := sign(k, claims{"sub": nil, "azp": "bank", "email": "b@example.org"})
	for _, rules := range []string{"", `"preferred_username_claims":["email"],`} {
		s.set(OAuthName, withRules(rules))
		for _, token := range []string{first, second, sign(k, claims{"sub": "", "client_id": ""})} {
			_, err := s.login(token)
			if text := reasonOf(err); !strings.Contains(text, "no claim sub or client_id") || !strings.Contains(text, "owner_claims") {
				t.Errorf("with the rules {%s}: %v", rules, err)
			}
		}
	}
	s.set(OAuthName, withRules(`"owner_claims":["sub","email"],`))
	a, b := must(s.login(first)), must(s.login(second))
	if a.User != "a@example.org" || b.User != "b@example.org" || a.Owner == b.Owner {
		t.Errorf("%+v and %+v", a, b)
	}
	s.set(OAuthName, testRules)
	if _, err := a.Current(); err == nil {
		t.Error("the login outlives the rule that named its owner")
	}
}

func TestNumericSubjectsAreKeptApartOnEveryNode(t *testing.T) {
	k := newJWK("k")
	s := newSite(nil, k)
	owners := map[string]bool{}
	for _, sub := range []any{1001, 1002, "1001", 1 << 53, 1<<53 + 1, json.Number("1001.00000000000000001")} {
		who := must(s.login(sign(k, claims{"sub": sub, "client_id": "shared"})))
		restored := must(s.Restore(OAuthName, who.Origin.Record()))
		if owners[who.Owner] || who.User != fmt.Sprint(sub) || !restored.Same(who) {
			t.Errorf("%v is %q, owner %q; restored as %+v", sub, who.User, who.Owner, restored)
		}
		owners[who.Owner] = true
	}
}

// Named sessions are stored under these user names and principals, so they must not change. Earlier
// releases computed the same for tokens whose sub is a string.
func TestUsersAndOwnersKeepTheirStoredForm(t *testing.T) {
	const (
		keys          = `"jwks_uri":"https://id.example.com/keys"`
		longDigest    = "f37a6c699b51a425ca822922db5dc4dd6f48871a8538bc3a3483015acbef23af"
		controlDigest = "f3365549b9c86fd877aec74567ddfb98882c84d460ef2607beabf3f13aa372fb"
	)
	rules := must(ParseRules([]byte(`{"require_exp":false,"preferred_username_claims":["name"],"resource_server_id":"top",` + keys + `,
		"resource_servers":{"named":{"oauth_provider_id":"named"},"aliased":{"oauth_provider_id":"aliased"},
			"free":{"oauth_provider_id":"p"}},
		"oauth_providers":{"named":{"issuer":"https://a/x","also_issuers":["b"]},"aliased":{"also_issuers":["c","d"],` + keys + `},
			"p":{` + keys + `}}}`)))
	long := strings.Repeat("x", 250)
	for payload, want := range map[string]string{
		`"aud":"named","iss":"https://a/x","sub":"alice"`:            "alice oauth2:https://a/x#alice",
		`"aud":"named","iss":"b","sub":"alice","client_id":"app"`:    "alice oauth2:https://a/x#alice",
		`"aud":"named","iss":"b","sub":"auth0|50%#ü","name":"Alice"`: "Alice oauth2:https://a/x#auth0|50%25%23ü",
		`"aud":"named","iss":"b","sub":"1001","name":7`:              "1001 oauth2:https://a/x#1001",
		`"aud":"aliased","iss":"d","sub":"alice"`:                    "alice oauth2:c#alice",
		`"aud":"top","iss":"https://a#b","sub":"alice"`:              "alice oauth2::https://a%23b#alice",
		`"aud":"top","sub":"alice"`:                                  "alice oauth2::#alice",
		`"aud":"free","iss":"e","sub":"alice"`:                       "alice oauth2:p:e#alice",
		`"aud":"named","iss":"b","name":"n","sub":"` + long + `"`:    "n oauth2:%sha256:" + longDigest,
		`"aud":"named","iss":"b","name":"n","sub":"line\nbreak"`:     "n oauth2:%sha256:" + controlDigest,
		`"aud":"named","iss":"b","client_id":"app"`:                  "app oauth2:https://a/x#client_id#app",
		`"aud":"named","iss":"b","sub":1001`:                         "1001 oauth2:https://a/x#sub#number#1001",
	} {
		who, err := identify(rules, "{"+payload+"}")
		if err != nil || who.User+" "+who.Owner != want {
			t.Errorf("%.80s: %+v, %v; want %s", payload, who, err, want)
		}
	}
}

// The random claims are built from only a few substrings, so that collisions between principals are
// likely if the encoding allows any.
func TestDifferentUsersNeverShareAnOwner(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(list ...string) string { return list[random.IntN(len(list))] }
	long := strings.Repeat("x", nameBytesMax)
	digest := strings.TrimPrefix(Owner(OAuthName, "a", long), OAuthName+":")
	values := []string{
		`"a"`, `"a#a"`, `"a%23a"`, `"#a"`, `"client_id#a"`, `"id#a"`, `"sub#number#1"`, `"number#1"`, `"1"`, `1`, `1.0000000000000000001`,
		`9007199254740992`, `9007199254740993`, `"\ud800"`, `"\ud801"`, "\"\xff\"", `"a\u0000"`, `"a\u0001"`,
		`"` + long + `"`, `"` + long + `y"`, `"` + digest + `"`, `["a"]`, `["b"]`, `{"a":1}`, `true`, `false`,
	}
	issuers := []string{`""`, `"a"`, `":a"`, `"a:"`, `"a:a"`, `"a:a:a"`, `"a#a"`, `"a#client_id"`, `"` + digest + `"`}
	admitted := 0
	for range 60 {
		// Each resource server gets the same id as its provider. issuerOf is "" for a provider without a
		// configured issuer.
		providers := map[string]any{}
		servers := map[string]any{}
		issuerOf := map[string]string{}
		for range 3 {
			id := pick("a", "a:", "a:a", ":", "a#a")
			issuerOf[id] = pick(`""`, `""`, pick(issuers...))
			providers[id] = map[string]any{"jwks_uri": testIssuer, "issuer": json.RawMessage(issuerOf[id])}
			servers[id] = map[string]any{"oauth_provider_id": id}
		}
		issuerOf["top"] = `""`
		rules := must(ParseRules(must(json.Marshal(map[string]any{
			"resource_server_id": "top", "jwks_uri": testIssuer, "require_exp": false,
			"oauth_providers": providers, "resource_servers": servers,
			"owner_claims": []string{"sub", "client_id", "id", "sub#number"}, "preferred_username_claims": "name",
		}))))
		audiences, users := slices.Sorted(maps.Keys(issuerOf)), map[string]string{}
		for range 500 {
			audience := pick(audiences...)
			claim := pick("sub", "sub", "client_id", "id", "sub#number")
			value := pick(`"a"`, pick(values...))
			iss, home := issuerOf[audience], "the issuer "+issuerOf[audience]
			if iss == `""` {
				iss = pick(pick(issuers...), pick(issuers...), pick(`1`, `2`, `"\ud800"`, `"\ud801"`))
				home = "the provider " + audience + " with iss " + iss
			}
			fields := fmt.Sprintf(`"aud":%q,"iss":%s,"name":"n",%q:%s`, audience, iss, claim, value)
			if claim == "sub" {
				fields += `,"client_id":"a"`
			}
			who, err := identify(rules, "{"+fields+"}")
			if err != nil {
				continue
			}
			admitted++
			user := fmt.Sprintf("%s %s at %s", claim, value, home)
			if other, taken := users[who.Owner]; taken && other != user {
				t.Fatalf("the owner %q is both %s and %s", who.Owner, user, other)
			}
			users[who.Owner] = user
		}
	}
	if admitted < 15_000 {
		t.Errorf("only %d tokens were admitted", admitted)
	}
}

func TestOwnerClaimsAreInheritedAndMustNotBeEmpty(t *testing.T) {
	rules := must(ParseRules([]byte(withRules(`"require_exp":false,"owner_claims":"oid",
		"resource_servers":{"heir":{},"own":{"owner_claims":["uid"]}},`))))
	for audience, want := range map[string]string{"rabbitmq": "o", "heir": "o", "own": "u"} {
		who, err := identify(rules, `{"aud":"`+audience+`","iss":"`+testIssuer+`","sub":"s","oid":"o","uid":"u"}`)
		if err != nil || !strings.HasSuffix(who.Owner, "id#"+want) {
			t.Errorf("%s: %+v, %v", audience, who, err)
		}
	}
	for _, value := range []string{`[]`, `""`, `[""]`} {
		if err := CheckOAuth([]byte(withRules(`"owner_claims":` + value + `,`))); err == nil {
			t.Errorf("owner_claims may be %s", value)
		}
	}
}

// A new field of the OAuth 2 rules needs a feature level. Nodes of an older release would reject
// rules with that field, and lock out their users.
func TestThePreviousReleaseKnowsEveryKeyOfTheRules(t *testing.T) {
	released := strings.Fields(`resource_server_id default_oauth_provider resource_servers oauth_providers sign_in id oauth_provider_id
		verify_aud require_exp scope_prefix scope_aliases scope_pattern_syntax additional_scopes_key preferred_username_claims
		issuer also_issuers jwks_uri signing_keys default_key algorithms discovery_endpoint_path discovery_endpoint_params token_endpoint
		authorization_endpoint end_session_endpoint https ca_certificates label client_id client_secret scopes token_endpoint_auth_method
		authorization_endpoint_params token_endpoint_params end_session owner_claims accept_id_tokens`)
	var visit func(reflect.Type)
	visit = func(of reflect.Type) {
		switch of.Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Map:
			visit(of.Elem())
		case reflect.Struct:
			for field := range of.Fields() {
				if !field.IsExported() {
					continue
				}
				key, _, _ := strings.Cut(field.Tag.Get("json"), ",")
				if !field.Anonymous && !slices.Contains(released, key) {
					t.Errorf("the previous release cannot read the key of %s.%s: refuse it until the upgrade is finalized", of.Name(), field.Name)
				}
				visit(field.Type)
			}
		}
	}
	visit(reflect.TypeFor[Rules]())
}
