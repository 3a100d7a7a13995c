package identity

import (
	"encoding/json"
	"errors"

	"github.com/understudy-mq/understudy/session/auth"
)

// verified is what is kept of a token. It lacks the signature, so it is no credential.
type verified struct {
	Claims    json.RawMessage `json:"claims"`
	KeyID     string          `json:"key_id"`
	KeyDigest string          `json:"key_digest"`
	Algorithm algorithm       `json:"algorithm"`
}

// tokenOrigin is the auth.Origin of a token, as one version of the rules has read it.
type tokenOrigin struct {
	verified
	oauth  *OAuth
	rules  *Rules
	server *server
}

func (o *OAuth) admit(rules *Rules, s *server, c claims, v verified, t *Trace) (*auth.Identity, error) {
	who, err := s.identityOf(c, t)
	if err == nil {
		who.Origin = &tokenOrigin{v, o, rules, s}
	}
	return who, err
}

// reread applies the present rules to a token that was verified earlier.
func (o *OAuth) reread(v verified) (who *auth.Identity, err error) {
	errRules := errors.New("the login rules no longer accept the token")
	rules := o.Rules()
	var c claims
	if rules == nil || json.Unmarshal(v.Claims, &c) != nil {
		return nil, errRules
	}
	s, err := rules.serverFor(c, nil)
	if err != nil {
		return nil, errRules
	}
	if err := o.checkKey(s.provider, v); err != nil {
		return nil, err
	}
	if who, err = o.admit(rules, s, c, v, nil); err != nil {
		return nil, errRules
	}
	return who, nil
}

func (x *tokenOrigin) Backend() string { return OAuthName }

func (x *tokenOrigin) Current(who *auth.Identity) (*auth.Identity, error) {
	if x.oauth.Rules() != x.rules {
		return x.oauth.reread(x.verified)
	}
	if err := x.oauth.checkKey(x.server.provider, x.verified); err != nil {
		return nil, err
	}
	return who, nil
}

func (x *tokenOrigin) Record() []byte {
	text, _ := json.Marshal(x.verified) // the claims were parsed as JSON
	return text
}
