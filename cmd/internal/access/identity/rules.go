package identity

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/understudy-mq/understudy/cmd/internal/text/jsontext"
)

// Rules are the value of the global parameter oauth2. The keys are those of RabbitMQ's
// auth_oauth2.*.
type Rules struct {
	ResourceServerID string `json:"resource_server_id,omitempty"`
	ScopeRules
	ProviderRules
	DefaultProvider string                    `json:"default_oauth_provider,omitempty"`
	ResourceServers map[string]ResourceServer `json:"resource_servers,omitempty"`
	Providers       map[string]ProviderRules  `json:"oauth_providers,omitempty"`
	SignIn          *SignIn                   `json:"sign_in,omitempty"`

	servers   []*server   // the default one first
	providers []*provider // those that a server uses
}

// ResourceServer has the OAuth 2 rules for the tokens of one audience (the claim aud). It inherits
// the top-level rules that it does not set.
type ResourceServer struct {
	ID       string `json:"id,omitempty"` // by default its key in Rules.ResourceServers
	Provider string `json:"oauth_provider_id,omitempty"`
	ScopeRules
}

// ScopeRules say how the claims of a token are read.
type ScopeRules struct {
	VerifyAudience *bool            `json:"verify_aud,omitempty"`
	RequireExpiry  *bool            `json:"require_exp,omitempty"`
	Prefix         *string          `json:"scope_prefix,omitempty"`
	Aliases        map[string]Words `json:"scope_aliases,omitempty"`
	Syntax         string           `json:"scope_pattern_syntax,omitempty"`
	MoreScopes     Words            `json:"additional_scopes_key,omitempty"`
	NameClaims     Words            `json:"preferred_username_claims,omitempty"`
	OwnerClaims    Words            `json:"owner_claims,omitempty"`
	AcceptIDTokens *bool            `json:"accept_id_tokens,omitempty"`
}

// ProviderRules say who issues tokens, and where the keys come from.
type ProviderRules struct {
	Issuer                string                     `json:"issuer,omitempty"`
	AlsoIssuers           Words                      `json:"also_issuers,omitempty"`
	JWKSURI               string                     `json:"jwks_uri,omitempty"`
	SigningKeys           map[string]json.RawMessage `json:"signing_keys,omitempty"`
	DefaultKey            string                     `json:"default_key,omitempty"`
	Algorithms            Words                      `json:"algorithms,omitempty"`
	DiscoveryPath         string                     `json:"discovery_endpoint_path,omitempty"`
	DiscoveryParams       map[string]string          `json:"discovery_endpoint_params,omitempty"`
	TokenEndpoint         string                     `json:"token_endpoint,omitempty"`
	AuthorizationEndpoint string                     `json:"authorization_endpoint,omitempty"`
	EndSessionEndpoint    string                     `json:"end_session_endpoint,omitempty"`
	HTTPS                 struct {
		CACertificates string `json:"ca_certificates,omitempty"` // PEM; in place of the system's
	} `json:"https,omitzero"`
}

// Words is a JSON list of strings, or one string with spaces between them.
type Words []string

// UnmarshalJSON implements json.Unmarshaler.
func (w *Words) UnmarshalJSON(text []byte) error {
	var one string
	if json.Unmarshal(text, &one) == nil {
		*w = strings.Fields(one)
		return nil
	}
	return json.Unmarshal(text, (*[]string)(w))
}

// server holds a resource server's effective rules, including those inherited from the top level.
type server struct {
	id                            string
	provider                      *provider
	verifyAudience, requireExpiry bool
	prefix                        string
	aliases                       map[string]Words
	regexp                        bool
	moreScopes, nameClaims        []string
	ownerClaims                   []string
	acceptIDTokens                bool
}

// provider is a validated ProviderRules.
type provider struct {
	ProviderRules
	id     string // "" for the one at the top of the rules
	static keySet
	// source is the URL of the keys or of the discovery document; "" if no keys are fetched.
	source string
	client *http.Client
	all    []*provider // all providers of the same rules, including this one

	lastRequest atomic.Pointer[documentRequest] // the latest discovery request of a sign-in
	warned      sync.Once                       // for the warning about an issuer that the rules do not accept
}

// CheckOAuth returns an error if a new value of the parameter oauth2 is invalid. Unlike ParseRules,
// which also reads the rules that an older version has stored, it refuses unusable keys.
func CheckOAuth(value []byte) error {
	r, err := ParseRules(value)
	if err != nil {
		return err
	}
	return r.checkStaticKeys()
}

// checkStaticKeys returns an error that names each of the signing_keys that verifies no token.
func (r *Rules) checkStaticKeys() error {
	var faults []error
	for _, p := range r.providers {
		for _, id := range slices.Sorted(maps.Keys(p.static)) {
			if fault := p.static[id][0].fault; fault != nil {
				faults = append(faults, fmt.Errorf("signing key %.64q: %w", id, fault))
			}
		}
	}
	return errors.Join(faults...)
}

// ParseRules reads and validates a value of the parameter oauth2. Its errors contain no key.
func ParseRules(value []byte) (*Rules, error) {
	r := new(Rules)
	d := json.NewDecoder(bytes.NewReader(value))
	d.DisallowUnknownFields()
	if err := d.Decode(r); err != nil {
		if key, unknown := strings.CutPrefix(err.Error(), "json: unknown field "); unknown {
			return nil, fmt.Errorf("the key %.100s is not supported: docs/oauth.md lists the keys", key)
		}
		return nil, jsontext.Explain(err)
	}
	if bytes.Contains(value, []byte(`"`+masked+`"`)) {
		return nil, errors.New("a secret is masked, as in a listing: give its real value")
	}
	if r.ResourceServerID != "" {
		if err := r.addServer(ResourceServer{ID: r.ResourceServerID}); err != nil {
			return nil, err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(r.ResourceServers)) {
		s := r.ResourceServers[name]
		s.ID = cmp.Or(s.ID, name)
		if err := r.addServer(s); err != nil {
			return nil, fmt.Errorf("resource server %.64q: %w", name, err)
		}
	}
	if len(r.servers) == 0 {
		return nil, errors.New("resource_server_id is missing: it is the audience of the tokens")
	}
	for _, p := range r.providers {
		p.all = r.providers
	}
	for _, id := range slices.Sorted(maps.Keys(r.Providers)) { // also the unused ones
		if _, err := newProvider(id, r.Providers[id]); err != nil {
			return nil, err
		}
	}
	if _, err := readKeys(r.SigningKeys); err != nil {
		return nil, err
	}
	if r.SignIn != nil {
		if err := r.SignIn.check(r); err != nil {
			return nil, fmt.Errorf("sign_in: %w", err)
		}
	}
	return r, nil
}

func (r *Rules) addServer(own ResourceServer) (err error) {
	if own.ID == "" || r.server(own.ID) != nil {
		return errors.New("its id is empty or used twice")
	}
	s := &server{
		id:             own.ID,
		verifyAudience: *cmp.Or(own.VerifyAudience, r.VerifyAudience, new(true)),
		requireExpiry:  *cmp.Or(own.RequireExpiry, r.RequireExpiry, new(true)),
		prefix:         *cmp.Or(own.Prefix, r.Prefix, new(own.ID+".")),
		acceptIDTokens: *cmp.Or(own.AcceptIDTokens, r.AcceptIDTokens, new(false)),
		aliases:        own.Aliases, moreScopes: own.MoreScopes, nameClaims: own.NameClaims,
	}
	if s.aliases == nil {
		s.aliases = r.Aliases
	}
	if s.moreScopes == nil {
		s.moreScopes = r.MoreScopes
	}
	if s.nameClaims == nil {
		s.nameClaims = r.NameClaims
	}
	s.ownerClaims = defaultOwnerClaims
	for _, list := range []Words{r.OwnerClaims, own.OwnerClaims} {
		if list != nil {
			s.ownerClaims = list
		}
	}
	if len(s.ownerClaims) == 0 || slices.Contains(s.ownerClaims, "") {
		return errors.New("owner_claims must name the claims that identify a user: remove it to use sub and client_id")
	}
	switch syntax := cmp.Or(own.Syntax, r.Syntax); syntax {
	case "", "wildcard":
	case "regex", "regexpr":
		s.regexp = true
	default:
		return fmt.Errorf("scope_pattern_syntax is %.32q: use wildcard or regex", syntax)
	}
	s.provider, err = r.provider(cmp.Or(own.Provider, r.DefaultProvider))
	r.servers = append(r.servers, s)
	return err
}

// server returns the resource server with an id, or nil.
func (r *Rules) server(id string) *server {
	for _, s := range r.servers {
		if s.id == id {
			return s
		}
	}
	return nil
}

func (r *Rules) provider(id string) (*provider, error) {
	for _, p := range r.providers {
		if p.id == id {
			return p, nil
		}
	}
	rules, known := r.Providers[id]
	if id == "" {
		rules = r.ProviderRules
	} else if !known {
		return nil, fmt.Errorf("oauth_providers has no provider %.64q", id)
	}
	p, err := newProvider(id, rules)
	if err == nil {
		r.providers = append(r.providers, p)
	}
	return p, err
}

func newProvider(id string, rules ProviderRules) (*provider, error) {
	p := &provider{ProviderRules: rules, id: id}
	err := p.prepare()
	if err != nil && id != "" {
		err = fmt.Errorf("provider %.64q: %w", id, err)
	}
	return p, err
}

func (p *provider) prepare() (err error) {
	if p.static, err = readKeys(p.SigningKeys); err != nil {
		return err
	}
	for _, name := range p.Algorithms {
		if !slices.Contains(algorithms, algorithm(name)) {
			return fmt.Errorf("algorithms: %.32q is not one of %v", name, algorithms)
		}
	}
	discovery, undiscoverable := p.discoveryURL()
	switch {
	case p.JWKSURI != "":
		p.source = p.JWKSURI
	case undiscoverable == nil:
		p.source = discovery
	case p.Issuer == "" && len(p.static) == 0:
		return errors.New("no signing keys: set issuer, jwks_uri or signing_keys")
	case len(p.static) == 0:
		return fmt.Errorf("issuer: %w", undiscoverable)
	}
	plain := isLoopbackURL(p.source)
	for _, x := range [][2]string{
		{"jwks_uri", p.JWKSURI}, {"token_endpoint", p.TokenEndpoint},
		{"authorization_endpoint", p.AuthorizationEndpoint}, {"end_session_endpoint", p.EndSessionEndpoint},
	} {
		if _, err := parseURL(x[1]); err != nil && x[1] != "" {
			return fmt.Errorf("%s: %w", x[0], err)
		}
		plain = plain || isLoopbackURL(x[1])
	}
	var roots *x509.CertPool
	if pem := p.HTTPS.CACertificates; pem != "" {
		if roots = x509.NewCertPool(); strings.Contains(pem, "PRIVATE KEY") || !roots.AppendCertsFromPEM([]byte(pem)) {
			return errors.New("https.ca_certificates must be the text of PEM certificates, without a private key")
		}
	}
	p.client = newClient(roots, plain || isLoopbackURL(p.Issuer))
	return nil
}

// discoveryURL returns the address of the provider's discovery document.
func (p *provider) discoveryURL() (string, error) {
	u, err := parseURL(p.Issuer)
	if err != nil {
		return "", err
	}
	u = u.JoinPath("/", cmp.Or(p.DiscoveryPath, ".well-known/openid-configuration"))
	query := url.Values{}
	for name, value := range p.DiscoveryParams {
		query.Set(name, value)
	}
	u.RawQuery = query.Encode()
	return u.String(), nil
}
