package identity

import (
	"slices"
	"strings"
)

// Providers sign ID, refresh and logout tokens with the keys of their access tokens. Few of them
// mark an access token as RFC 9068 asks, so a token is refused if it has a mark of another kind.

const (
	idToken      = "an ID token"
	refreshToken = "a refresh token"
	logoutToken  = "a logout token"
)

// kindClaims are the claims in which providers state a token's kind: Keycloak's, Cognito's, and a
// common third one.
var kindClaims = []string{"typ", "token_use", "token_type"}

// otherKinds are the claim values, in lower case, that mark a token as something other than an
// access token.
var otherKinds = map[string]string{
	"id": idToken, "id_token": idToken,
	"refresh": refreshToken, "refresh_token": refreshToken, "offline": refreshToken,
	"logout": logoutToken,
}

// checkType refuses a token whose header gives it a type other than that of an access token, such
// as logout+jwt. The type JWT says nothing.
func checkType(header claims, t *Trace) error {
	typ := strings.TrimPrefix(strings.ToLower(header.text("typ")), "application/")
	if otherKinds[typ] != "" || (strings.HasSuffix(typ, "+jwt") && typ != "at+jwt") {
		return t.Fail("type", "the header typ is %.64q: send an access token", header.text("typ"))
	}
	return nil
}

func (c claims) hasAny(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return c[name] != nil })
}

// otherKind returns the kind of a token that is not an access token and the evidence, or "".
func (c claims) otherKind() (kind, evidence string) {
	for _, claim := range kindClaims {
		if kind := otherKinds[strings.ToLower(c.text(claim))]; kind != "" {
			return kind, "its claim " + claim + " is " + c.text(claim)
		}
	}
	events, _ := c["events"].(map[string]any)
	// A nonce suggests an ID token. Some access tokens have one too, but they also have a scope or
	// name their client.
	grantsAccess := c.hasAny("scope", "scp", "client_id", "azp", "appid")
	switch {
	case events["http://schemas.openid.net/event/backchannel-logout"] != nil:
		return logoutToken, "it has a logout event"
	case c.hasAny("zid") && strings.HasSuffix(c.text("jti"), "-r"):
		return refreshToken, "UAA has ended its jti with -r"
	case c.hasAny("at_hash", "c_hash"):
		return idToken, "it has at_hash or c_hash"
	case c.hasAny("nonce") && !grantsAccess:
		return idToken, "it has a nonce, but no scope or client"
	case c.hasAny("tid") && c.hasAny("uti") && !grantsAccess:
		return idToken, "Entra ID has given it no azp or appid"
	}
	return "", ""
}

// checkKind refuses a token whose claims show that it is not an access token.
func (s *server) checkKind(c claims, t *Trace) error {
	switch kind, evidence := c.otherKind(); {
	case kind == "":
	case kind != idToken:
		return t.Fail("type", "this is %s, because %s: send an access token", kind, evidence)
	case !s.acceptIDTokens:
		return t.Fail("type", "this is %s, because %s: send an access token, or set accept_id_tokens in the rules", kind, evidence)
	default:
		t.Pass("type", "%s, which accept_id_tokens allows", kind)
	}
	return nil
}
