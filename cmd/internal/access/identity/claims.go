package identity

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/session/auth"
)

// clockSkew is the time by which a provider's clock may be ahead.
const clockSkew = time.Minute

// claims are the payload of a token.
type claims map[string]any

// UnmarshalJSON keeps numbers as json.Number, because a float64 would merge large user ids.
func (c *claims) UnmarshalJSON(text []byte) error {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	return d.Decode((*map[string]any)(c))
}

func (c claims) text(name string) string {
	s, _ := c[name].(string)
	return s
}

// words returns a claim that is a list of strings, or one string with spaces between them.
func words(value any) (list []string) {
	switch v := value.(type) {
	case string:
		return strings.FieldsFunc(v, func(r rune) bool { return r == ' ' })
	case []any:
		for _, item := range v {
			if s, ok := item.(string); ok {
				list = append(list, s)
			}
		}
	}
	return list
}

// serverFor returns the resource server that a token is meant for.
func (r *Rules) serverFor(c claims, t *Trace) (*server, error) {
	audience := words(c["aud"])
	var named, lenient []*server
	var ids []string
	for _, s := range r.servers {
		if ids = append(ids, s.id); slices.Contains(audience, s.id) {
			named = append(named, s)
		}
		if !s.verifyAudience {
			lenient = append(lenient, s)
		}
	}
	switch {
	case len(named) == 1:
		t.Pass("audience", "%q is a resource server", named[0].id)
		return named[0], nil
	case len(named) > 1:
		return nil, t.Fail("audience", "aud names both %q and %q, but must name one resource server", named[0].id, named[1].id)
	case len(lenient) == 1:
		t.Pass("audience", "not checked: resource server %q has verify_aud false", lenient[0].id)
		return lenient[0], nil
	case len(audience) == 0:
		return nil, t.Fail("audience", "the token has no aud, which must contain one of %q; verify_aud false would allow that", ids)
	}
	return nil, t.Fail("audience", "aud is %.200q, but must contain one of %q", strings.Join(audience, " "), ids)
}

// timeOf returns a claim that is a time, in whole seconds. ok is false if it is not a number.
func (c claims) timeOf(name string) (at time.Time, there, ok bool) {
	const year9999 = 253402300799
	value, there := c[name]
	number, _ := value.(json.Number)
	seconds, err := number.Float64()
	return time.Unix(int64(min(max(seconds, 0), year9999)), 0).UTC(), there, err == nil
}

// checkTimes returns the expiry, which is zero for a token that has none.
func (s *server) checkTimes(c claims, t *Trace) (time.Time, error) {
	now := time.Now().UTC()
	switch from, there, ok := c.timeOf("nbf"); {
	case there && !ok:
		return time.Time{}, t.Fail("start", "nbf is not a number")
	case from.After(now.Add(clockSkew)):
		return time.Time{}, t.Fail("start", "the token is valid from %s, and the node's clock says %s",
			from.Format(time.RFC3339), now.Format(time.RFC3339))
	}
	until, there, ok := c.timeOf("exp")
	switch {
	case !there && !s.requireExpiry:
		t.Pass("expiry", "none")
		return time.Time{}, nil
	case !there:
		return until, t.Fail("expiry", "the token has no exp; require_exp false would allow that")
	case !ok:
		return until, t.Fail("expiry", "exp is not a number")
	case !now.Before(until):
		return until, t.Fail("expiry", "the token expired at %s, and the node's clock says %s",
			until.Format(time.RFC3339), now.Format(time.RFC3339))
	}
	t.Pass("expiry", "%s, in %s", until.Format(time.RFC3339), until.Sub(now).Round(time.Second))
	return until, nil
}

// scopesAt returns the scopes found at a path through a token's nested claims. Where the path meets
// a list, it is followed into each item.
func (s *server) scopesAt(value any, path []string) (list []string) {
	object, isObject := value.(map[string]any)
	switch items, isList := value.([]any); {
	case len(path) == 0 && isObject: // the object is keyed by resource server
		for _, scope := range words(object[s.id]) {
			list = append(list, s.id+"."+scope)
		}
	case len(path) == 0:
		return words(value)
	case isObject:
		return s.scopesAt(object[path[0]], path[1:])
	case isList:
		for _, item := range items {
			list = append(list, s.scopesAt(item, path)...)
		}
	}
	return list
}

// scopesOf collects a token's scopes, adds those of their aliases, and removes the prefix.
func (s *server) scopesOf(c claims, t *Trace) (*Scopes, error) {
	all := slices.Concat(words(c["scope"]), s.scopesAt(map[string]any(c), []string{"authorization", "permissions", "scopes"}))
	for _, path := range s.moreScopes {
		if value, whole := c[path]; whole { // the claim's own name may contain dots, as a URL does
			all = append(all, s.scopesAt(value, nil)...)
		} else {
			all = append(all, s.scopesAt(map[string]any(c), strings.Split(path, "."))...)
		}
	}
	var list []string
	take := func(scope string) {
		if rest, ok := strings.CutPrefix(scope, s.prefix); ok {
			list = append(list, rest)
		} else {
			t.ignore(scope, "it lacks the prefix '"+s.prefix+"'")
		}
	}
	for _, scope := range slices.Compact(slices.Sorted(slices.Values(all))) {
		meant, isAlias := s.aliases[scope]
		if !isAlias || (strings.HasPrefix(scope, s.prefix) && CheckScope(scope[len(s.prefix):], s.regexp) == nil) {
			take(scope)
		}
		for _, scope := range meant {
			take(scope)
		}
	}
	if list = slices.Compact(slices.Sorted(slices.Values(list))); len(list) > scopesMax {
		return nil, t.Fail("scopes", "the token has %d scopes, at most %d are allowed", len(list), scopesMax)
	}
	variables := map[string]string{}
	for name, value := range c {
		if text, ok := value.(string); ok {
			variables[name] = text
		}
	}
	return ParseScopes(list, ScopeOptions{Variables: variables, Regexp: s.regexp}), nil
}

// identityOf applies the rules to the claims of a token whose signature is valid.
func (s *server) identityOf(c claims, t *Trace) (*auth.Identity, error) {
	issuer, err := s.provider.checkIssuer(c, t)
	if err != nil {
		return nil, err
	}
	if err := s.checkKind(c, t); err != nil {
		return nil, err
	}
	who := &auth.Identity{}
	if who.Expires, err = s.checkTimes(c, t); err != nil {
		return nil, err
	}
	subject, err := s.subjectOf(c, t)
	if err != nil {
		return nil, err
	}
	if who.User, err = s.userOf(c, subject, t); err != nil {
		return nil, err
	}
	scopes, err := s.scopesOf(c, t)
	if err != nil {
		return nil, err
	}
	who.Owner, who.Grants, who.Tags = subject.owner(issuer), scopes, scopes.Tags()
	return who, nil
}
