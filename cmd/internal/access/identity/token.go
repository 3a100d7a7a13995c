package identity

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/understudy-mq/understudy/internal/fair"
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
		if u.payload, err = base64.RawURLEncoding.DecodeString(parts[i]); err != nil ||
			json.Unmarshal(u.payload, into) != nil || *into == nil {
			return u, t.Fail("format", "part %d of the token is not a JSON object in base64url", i+1)
		}
	}
	t.Pass("format", "a JWT of %d bytes", len(token))
	return u, nil
}

// checkHeader refuses a token that brings its own key, has an algorithm that the rules do not
// allow, or has the type of another kind of token.
func (p *provider) checkHeader(u unverified, t *Trace) error {
	switch alg := u.header.text("alg"); {
	case !slices.Contains(algorithms, algorithm(alg)):
		return t.Fail("algorithm", "%.32q is not a supported signature algorithm", alg)
	case !p.allows(algorithm(alg)):
		return t.Fail("algorithm", "the token has %s, but the rules allow only %v", alg, p.Algorithms)
	}
	for _, name := range []string{"jwk", "x5u"} {
		if _, there := u.header[name]; there {
			return t.Fail("key", "the header %s names a key, but only the rules may do that", name)
		}
	}
	if _, there := u.header["jku"]; there && !p.isOwnKeySet(u.header.text("jku"), u.claims.text("iss")) {
		return t.Fail("key", "the header jku names other keys than the rules do: if they are the provider's, set jwks_uri to their URL")
	}
	return checkType(u.header, t)
}

// isOwnKeySet reports whether a token's jku is the URL of the rules, or that of a UAA on the host
// of the token's issuer. UAA names its key set in every token. The URL is never requested.
func (p *provider) isOwnKeySet(jku, issuer string) bool {
	if jku != "" && jku == p.JWKSURI {
		return true
	}
	keys, keysErr := url.Parse(jku)
	home, homeErr := url.Parse(issuer)
	return keysErr == nil && homeErr == nil && keys.Hostname() == home.Hostname() && strings.HasSuffix(keys.Path, "/token_keys")
}

func (p *provider) allows(alg algorithm) bool {
	return len(p.Algorithms) == 0 || slices.Contains(p.Algorithms, string(alg))
}

// keysFor returns the keys that may have signed a token. The keys decide the algorithm. fetchErr is
// the error of a request for the provider's keys, or nil.
func (o *OAuth) keysFor(p *provider, name keyName, fetchErr error, t *Trace) ([]*key, error) {
	known := o.keys.find(p, name.id)
	switch {
	case known == nil && fetchErr != nil:
		return nil, t.Fail("key", "no key has the id %.100q, and the provider's keys cannot be fetched: %v", name.id, fetchErr)
	case known == nil:
		return nil, t.Fail("key", "no key has the id %.100q and is meant for signatures", name.id)
	}
	t.Pass("key", "%q", name.id)
	var suitable []*key
	var offered []algorithm
	for _, k := range known {
		if offered = append(offered, k.algorithms...); slices.Contains(k.algorithms, name.alg) {
			suitable = append(suitable, k)
		}
	}
	if suitable == nil {
		return nil, t.Fail("algorithm", "the token has %s, but the key %q is for %v", name.alg, name.id, offered)
	}
	t.Pass("algorithm", "%s", name.alg)
	return suitable, nil
}

// checkSignature returns the key, among those given, that has signed a token. It does not pass on
// the errors of the library, whose texts may quote the token.
func checkSignature(token string, name keyName, keys []*key, t *Trace) (*key, error) {
	if signed, err := jose.ParseSignedCompact(token, []algorithm{name.alg}); err == nil {
		for _, k := range keys {
			if _, err := signed.Verify(k.material); err == nil && k.fault == nil {
				t.Pass("signature", "valid")
				return k, nil
			}
		}
	}
	for _, k := range keys {
		if k.fault != nil {
			return nil, t.Fail("signature", "the key %q is unusable, because %v", name.id, k.fault)
		}
	}
	return nil, t.Fail("signature", "the token is not signed with the key %q", name.id)
}

var errKeyWithdrawn = errors.New("the token's signing key was withdrawn")

// checkKey returns an error if the provider no longer has the key that signed a token.
func (o *OAuth) checkKey(p *provider, v verified) error {
	for _, k := range o.keys.find(p, v.KeyID) {
		if k.digest == v.KeyDigest && k.fault == nil && slices.Contains(k.algorithms, v.Algorithm) && p.allows(v.Algorithm) {
			return nil
		}
	}
	return errKeyWithdrawn
}

// verify checks a token, or finds it among those in use. With fetch an unknown key id may cause a
// request to the provider. Errors: *auth.Refusal, Unavailable.
func (o *OAuth) verify(ctx context.Context, token string, from fair.Source, fetch bool, t *Trace) (*auth.Identity, error) {
	turn := o.turns.of(token, from)
	if err := turn.take(ctx); err != nil {
		return nil, err
	}
	defer turn.release()
	key := digestOf(token)
	if known := o.tokens.find(key); known != nil && t == nil {
		if who, err := known.identity(); err == nil && (who.Expires.IsZero() || time.Now().Before(who.Expires)) {
			return who, nil
		}
	}
	origin, err := o.check(ctx, token, fetch, turn, t)
	if err != nil {
		return nil, err
	}
	checked := origin.who
	// Several logins with the same token get here together if they waited for its signing key. They
	// share the cache entry of the first.
	if who, err := o.tokens.add(key, origin).identity(); err == nil && t == nil {
		return who, nil
	}
	return checked, nil
}

// check verifies a token's header, signature and claims. While it waits for the provider's keys, it
// does not count toward the limit on concurrent token checks.
func (o *OAuth) check(ctx context.Context, token string, fetch bool, turn *turn, t *Trace) (*tokenOrigin, error) {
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
	if err := p.checkHeader(u, t); err != nil {
		return nil, err
	}
	name := keyName{cmp.Or(u.header.text("kid"), p.DefaultKey, defaultKeyID), algorithm(u.header.text("alg"))}
	var fetchErr error
	if fetch && o.keys.missing(p, name) {
		turn.release()
		fetchErr = o.keys.seek(ctx, p, name)
		if err := turn.take(ctx); err != nil {
			return nil, err
		}
	}
	keys, err := o.keysFor(p, name, fetchErr, t)
	if err != nil {
		return nil, err
	}
	k, err := checkSignature(token, name, keys, t)
	if err != nil {
		return nil, err
	}
	v := verified{Claims: u.payload, KeyID: name.id, KeyDigest: k.digest, Algorithm: name.alg}
	return o.admit(rules, s, u.claims, v, t)
}
