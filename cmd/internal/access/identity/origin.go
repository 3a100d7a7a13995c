package identity

import (
	"encoding/json"
	"errors"
	"sync"

	"github.com/understudy-mq/understudy/session/auth"
)

// verified holds a token's claims and names its signing key, once the signature has been checked.
// It lacks the signature, so it cannot be used to log in.
type verified struct {
	Claims    json.RawMessage `json:"claims"`
	KeyID     string          `json:"key_id"`
	KeyDigest string          `json:"key_digest"`
	Algorithm algorithm       `json:"algorithm"`
}

// tokenOrigin is the auth.Origin of a token. All connections that hold the token share one, so new
// rules are applied to its claims once.
type tokenOrigin struct {
	verified
	oauth *OAuth

	mu     sync.Mutex
	rules  *Rules         // the rules that were applied last
	server *server        // the token's resource server under those rules
	who    *auth.Identity // nil if those rules refuse the token
}

// admit applies the rules to the claims of a token whose signature is valid.
func (o *OAuth) admit(rules *Rules, s *server, c claims, v verified, t *Trace) (*tokenOrigin, error) {
	who, err := s.identityOf(c, t)
	if err != nil {
		return nil, err
	}
	origin := &tokenOrigin{verified: v, oauth: o, rules: rules, server: s, who: who}
	who.Origin = origin
	return origin, nil
}

var errRulesChanged = errors.New("the login rules no longer accept the token")

// identity returns the token's identity under the present rules and keys. It returns the same value
// until the rules change.
func (x *tokenOrigin) identity() (*auth.Identity, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if rules := x.oauth.Rules(); rules != x.rules {
		x.server, x.who = x.apply(rules)
		x.rules = rules
	}
	if x.who == nil {
		return nil, errRulesChanged
	}
	if err := x.oauth.checkKey(x.server.provider, x.verified); err != nil {
		return nil, err
	}
	return x.who, nil
}

// apply derives a user's identity from the token's claims under the given OAuth 2 rules. The
// identity is nil if the rules refuse the token.
func (x *tokenOrigin) apply(rules *Rules) (*server, *auth.Identity) {
	var c claims
	if rules == nil || json.Unmarshal(x.Claims, &c) != nil {
		return nil, nil
	}
	s, err := rules.serverFor(c, nil)
	if err != nil {
		return nil, nil
	}
	who, err := s.identityOf(c, nil)
	if err != nil {
		return nil, nil
	}
	who.Origin = x
	return s, who
}

func (x *tokenOrigin) Backend() string { return OAuthName }

func (x *tokenOrigin) Current(*auth.Identity) (*auth.Identity, error) { return x.identity() }

func (x *tokenOrigin) Record() []byte {
	text, _ := json.Marshal(x.verified) // the claims were parsed as JSON
	return text
}
