package identity

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4"

	"github.com/understudy-mq/understudy/session/auth"
)

const tokenBytesMax = 64 << 10

// unverified is a token whose signature has not been checked.
type unverified struct {
	header, claims claims
	payload        []byte
}

func parseToken(token string, t *Trace) (u unverified, err error) {
	if len(token) > tokenBytesMax {
		return u, t.Fail("format", "the token has %d bytes, at most %d are allowed", len(token), tokenBytesMax)
	}
	parts := strings.SplitN(token, ".", 4)
	if len(parts) != 3 {
		return u, t.Fail("format", "not a signed JWT, which has three parts; opaque and encrypted tokens are not supported")
	}
	for i, into := range []*claims{&u.header, &u.claims} {
		if u.payload, err = base64.RawURLEncoding.DecodeString(parts[i]); err != nil || json.Unmarshal(u.payload, into) != nil || *into == nil {
			return u, t.Fail("format", "part %d of the token is not a JSON object in base64url", i+1)
		}
	}
	t.Pass("format", "a JWT of %d bytes", len(token))
	return u, nil
}

// checkHeader refuses a token that brings its own key, or an algorithm that no key may have.
func (p *provider) checkHeader(header claims, t *Trace) error {
	if alg := header.text("alg"); !slices.Contains(algorithms, algorithm(alg)) {
		return t.Fail("algorithm", "%.32q is not a supported signature algorithm", alg)
	}
	for _, name := range []string{"jku", "jwk", "x5u"} {
		// UAA names its key set in every token.
		if _, there := header[name]; there && (name != "jku" || p.JWKSURI == "" || header.text(name) != p.JWKSURI) {
			return t.Fail("key", "the header %s names a key, but only the rules may do that", name)
		}
	}
	return nil
}

// checkAlgorithm lets the key and the rules decide the algorithm.
func (p *provider) checkAlgorithm(alg algorithm, id string, k *key, t *Trace) error {
	switch {
	case !slices.Contains(k.algorithms, alg):
		return t.Fail("algorithm", "the token has %s, but the key %q is for %v", alg, id, k.algorithms)
	case len(p.Algorithms) > 0 && !slices.Contains(p.Algorithms, string(alg)):
		return t.Fail("algorithm", "the token has %s, but the rules allow only %v", alg, p.Algorithms)
	}
	t.Pass("algorithm", "%s", alg)
	return nil
}

// keyFor returns the key with an id. With fetch it may ask the provider.
func (o *OAuth) keyFor(ctx context.Context, p *provider, id string, fetch bool, t *Trace) (k *key, err error) {
	if k = o.keys.find(p, id); k == nil && fetch {
		k, err = o.keys.seek(ctx, p, id)
	}
	switch {
	case k != nil:
		t.Pass("key", "%q", id)
		return k, nil
	case err != nil:
		return nil, t.Fail("key", "no key has the id %.100q, and the provider's keys cannot be fetched: %v", id, err)
	}
	return nil, t.Fail("key", "no key has the id %.100q", id)
}

// verify checks a token. With fetch an unknown key id may cause a request to the provider.
func (o *OAuth) verify(ctx context.Context, token string, fetch bool, t *Trace) (*auth.Identity, error) {
	rules := o.Rules()
	if why := o.invalid.Load(); rules == nil && why != nil && *why != nil {
		return nil, t.Fail("rules", "the global parameter %s is invalid: %v", OAuthName, *why)
	} else if rules == nil {
		return nil, t.Fail("rules", "OAuth 2 is not configured: set the global parameter %s", OAuthName)
	}
	u, err := parseToken(token, t)
	if err != nil {
		return nil, err
	}
	s, err := rules.serverFor(u.claims, t)
	if err != nil {
		return nil, err
	}
	p := s.provider
	if err := p.checkHeader(u.header, t); err != nil {
		return nil, err
	}
	v := verified{Claims: u.payload, KeyID: cmp.Or(u.header.text("kid"), p.DefaultKey, defaultKeyID), Algorithm: algorithm(u.header.text("alg"))}
	k, err := o.keyFor(ctx, p, v.KeyID, fetch, t)
	if err != nil {
		return nil, err
	}
	if err := p.checkAlgorithm(v.Algorithm, v.KeyID, k, t); err != nil {
		return nil, err
	}
	signed, err := jose.ParseSignedCompact(token, []algorithm{v.Algorithm})
	if err == nil {
		_, err = signed.Verify(k.material)
	}
	if err != nil { // whose text may quote the token
		return nil, t.Fail("signature", "the token is not signed with the key %q", v.KeyID)
	}
	t.Pass("signature", "valid")
	v.KeyDigest = k.digest
	return o.admit(rules, s, u.claims, v, t)
}
