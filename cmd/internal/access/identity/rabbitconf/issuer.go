package rabbitconf

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/text/jsontext"
)

// RabbitMQ uses issuer only to find the keys, and accepts any iss. Understudy compares the two, so
// the translation lists the other names under which the same provider issues tokens.

// AskIssuer returns the issuer in a provider's discovery document; see identity.AnnouncedIssuer.
type AskIssuer func(identity.ProviderRules) (string, error)

const trySample = "try a token with --try-token"

var (
	// entraIssuer matches the issuers of Entra ID's tokens of version 1 and 2, with their tenant.
	entraIssuer = regexp.MustCompile(`^https://(?:sts\.windows\.net|login\.microsoftonline\.com)/([^/]+)(?:/v2\.0)?/?$`)
	tenantID    = regexp.MustCompile(`^[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}$`)
	// uaaIssuer matches the usual URLs of a UAA: a host or a last path segment of that name.
	uaaIssuer = regexp.MustCompile(`^https?://(([^/]*[.-])?uaa([.:-][^/]*)?|.*/uaa)/?$`)
)

// spellings returns the values of iss that a well-known provider uses for an issuer's URL.
func spellings(issuer string) []string {
	if m := entraIssuer.FindStringSubmatch(issuer); m != nil && tenantID.MatchString(m[1]) {
		tenant := strings.ToLower(m[1])
		return []string{"https://sts.windows.net/" + tenant + "/", "https://login.microsoftonline.com/" + tenant + "/v2.0"}
	}
	if u, err := url.Parse(issuer); err == nil && strings.HasSuffix(u.Hostname(), ".auth0.com") && u.Path == "" {
		return []string{issuer + "/"}
	}
	return nil
}

// announced returns the issuer in the discovery document of a translated provider.
func (t *Translation) announced(provider object) (string, error) {
	if t.ask == nil {
		return "", errors.New("the provider was not queried")
	}
	var rules identity.ProviderRules
	if err := json.Unmarshal(jsontext.Marshal(provider), &rules); err != nil {
		return "", err
	}
	return t.ask(rules)
}

// issuer sets also_issuers in a translated provider, and reports what remains unknown. key is the
// setting that has named the issuer.
func (t *Translation) issuer(provider object, key string) {
	issuer, _ := provider["issuer"].(string)
	if issuer == "" {
		return
	}
	announced, err := t.announced(provider)
	names := slices.Concat(spellings(issuer), spellings(announced))
	switch {
	case entraIssuer.MatchString(issuer) && len(names) == 0:
		t.block(key, "iss is checked, and Entra ID puts the tenant's id there: "+
			"use that id in issuer, and list https://sts.windows.net/TENANT-ID/ in also_issuers "+inOAuth)
		return
	case uaaIssuer.MatchString(issuer) && err != nil:
		t.block(key, fmt.Sprintf("iss is checked, and UAA's ends in /oauth/token: add it to also_issuers %s (%v)", inOAuth, err))
		return
	}
	names = slices.Compact(slices.Sorted(slices.Values(append(names, announced))))
	names = slices.DeleteFunc(names, func(name string) bool { return name == "" || name == issuer })
	switch {
	case len(names) > 0:
		provider["also_issuers"] = names
		t.differ(key, fmt.Sprintf("iss is checked, so also_issuers %s has the provider's other names: %.400q", inOAuth, names))
	case err != nil:
		t.differ(key, fmt.Sprintf("iss must be exactly this or one of also_issuers %s; %s (%v)", inOAuth, trySample, err))
	}
}

// stricterTokenChecks reports the token checks that Understudy makes and RabbitMQ does not. A
// settings file cannot show whether the users' tokens pass them.
func (t *Translation) stricterTokenChecks() {
	t.Differences = append(t.Differences, Finding{"auth_oauth2 accepts ID tokens, and tokens without exp or sub",
		"they need accept_id_tokens, require_exp or owner_claims " + inOAuth + "; " + trySample})
}
