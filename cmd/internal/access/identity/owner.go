package identity

import (
	"encoding/json"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// defaultOwnerClaims identify a token's owner unless the rules set owner_claims.
var defaultOwnerClaims = Words{"sub", "client_id"}

// subject is the claim that identifies a token's owner at its issuer.
type subject struct {
	claim, value string
	numeric      bool // value is a JSON number, spelled as in the token
}

// owner returns the principal of a token's user (auth.Identity.Owner). Named sessions are stored
// under it, so its format must never change.
func (x subject) owner(issuer string) string {
	switch {
	case x.numeric:
		return Owner(OAuthName, issuer, x.claim, "number", x.value)
	case x.claim == "sub":
		return Owner(OAuthName, issuer, x.value)
	}
	return Owner(OAuthName, issuer, x.claim, x.value)
}

// isAmbiguous reports whether different JSON strings may have been decoded to a text. The decoder
// replaces all invalid UTF-8 and all unpaired surrogates with the same character.
func isAmbiguous(text string) bool { return strings.ContainsRune(text, utf8.RuneError) }

// subjectOf returns the claim that identifies a token's user: the first of owner_claims that the
// token has. A malformed claim is refused and not skipped, because the next claim may be one that
// many users share.
func (s *server) subjectOf(c claims, t *Trace) (subject, error) {
	for _, claim := range s.ownerClaims {
		switch value := c[claim].(type) {
		case nil:
		case json.Number:
			return subject{claim: claim, value: value.String(), numeric: true}, nil
		case string:
			if isAmbiguous(value) {
				return subject{}, t.Fail("owner", "the claim %s is not valid Unicode; owner_claims selects another claim", claim)
			}
			if value != "" {
				return subject{claim: claim, value: value}, nil
			}
		default:
			return subject{}, t.Fail("owner", "the claim %s is neither a text nor a number; owner_claims selects another claim", claim)
		}
	}
	return subject{}, t.Fail("owner", "the token names nobody, because it has no claim %s: have the provider add one, "+
		`or list a claim that is unique to each user in the rules, as in "owner_claims": ["sub", "user_id"]`,
		strings.Join(s.ownerClaims, " or "))
}

// userOf returns the user's name: the first preferred claim that a token has, or else its subject.
func (s *server) userOf(c claims, x subject, t *Trace) (string, error) {
	claim, name := x.claim, x.value
	if i := slices.IndexFunc(s.nameClaims, func(claim string) bool { return c.text(claim) != "" }); i >= 0 {
		claim, name = s.nameClaims[i], c.text(s.nameClaims[i])
	}
	if len(name) > nameBytesMax || strings.ContainsFunc(name, unicode.IsControl) {
		return "", t.Fail("user", "the claim %s has a control character or more than %d bytes", claim, nameBytesMax)
	}
	t.Pass("user", "%q, from the claim %s", name, claim)
	return name, nil
}

// issuers returns the values of the claim iss that a provider's tokens may have. An empty list
// allows any value.
func (r *ProviderRules) issuers() []string {
	return slices.DeleteFunc(slices.Concat([]string{r.Issuer}, r.AlsoIssuers), func(s string) bool { return s == "" })
}

// checkIssuer checks a token's claim iss, and returns the issuer name that becomes a part of the
// user's principal.
func (p *provider) checkIssuer(c claims, t *Trace) (string, error) {
	issuer, accepted := c.text("iss"), p.issuers()
	switch {
	case len(accepted) == 0:
		return p.freeIssuer(c, t)
	case !slices.Contains(accepted, issuer):
		return "", t.Fail("issuer", "iss is %.200q, but must be exactly one of %q; also_issuers adds one", issuer, accepted)
	}
	t.Pass("issuer", "%q", issuer)
	return accepted[0], nil
}

// freeIssuer returns the issuer name for a user's principal if the provider accepts any iss: the
// provider's id joined with the token's iss. It refuses a name that another provider could produce
// too, because their users would then share principals.
func (p *provider) freeIssuer(c claims, t *Trace) (string, error) {
	issuer, isText := c["iss"].(string)
	if (c["iss"] != nil && !isText) || isAmbiguous(issuer) {
		return "", t.Fail("issuer", "iss is not a valid text")
	}
	name := p.id + ":" + issuer
	for _, other := range p.all {
		theirs := other.issuers()
		sameIssuer := len(theirs) > 0 && theirs[0] == name
		underTheirID := len(theirs) == 0 && len(other.id) > len(p.id) && strings.HasPrefix(name, other.id+":")
		if sameIssuer || underTheirID {
			return "", t.Fail("issuer", "with iss %.200q, users of the provider %q would be those of the provider %q: set issuer for both",
				issuer, p.id, other.id)
		}
	}
	t.Pass("issuer", "not checked: the rules name no issuer")
	return name, nil
}
