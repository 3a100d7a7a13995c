package identity

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
)

// SignIn lists the clients with which users of the web UI sign in. In JSON it is one or a list.
type SignIn []SignInClient

// SignInClient is the web UI's registration at the provider of a resource server.
type SignInClient struct {
	ResourceServerID string `json:"resource_server_id,omitempty"` // check fills in the default one
	Label            string `json:"label,omitempty"`
	ClientID         string `json:"client_id"`
	ClientSecret     string `json:"client_secret,omitempty"`
	Scopes           Words  `json:"scopes,omitempty"`

	TokenEndpointAuthMethod     string            `json:"token_endpoint_auth_method,omitempty"`
	AuthorizationEndpointParams map[string]string `json:"authorization_endpoint_params,omitempty"`
	TokenEndpointParams         map[string]string `json:"token_endpoint_params,omitempty"`
	EndSession                  *bool             `json:"end_session,omitempty"`
}

// The ways to send a client's secret, by their names in OpenID Connect.
const (
	SecretInHeader = "client_secret_basic"
	SecretInBody   = "client_secret_post"
)

// flowParams are the OAuth 2 request parameters that the sign-in sets itself. Its security depends
// on them, so the configuration cannot override them.
var flowParams = []string{
	"client_id", "client_secret", "code", "code_challenge", "code_challenge_method", "code_verifier", "grant_type",
	"redirect_uri", "response_mode", "response_type", "state",
}

// UnmarshalJSON implements json.Unmarshaler.
func (s *SignIn) UnmarshalJSON(text []byte) error {
	if !bytes.HasPrefix(text, []byte("[")) {
		text = slices.Concat([]byte("["), text, []byte("]"))
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	return d.Decode((*[]SignInClient)(s))
}

// check returns an error if the web UI's sign-in settings are invalid. The rest of r must have been
// validated already.
func (s *SignIn) check(r *Rules) error {
	seen := map[string]bool{}
	for i := range *s {
		c := &(*s)[i]
		c.ResourceServerID = cmp.Or(c.ResourceServerID, r.servers[0].id)
		if seen[c.ResourceServerID] {
			return fmt.Errorf("two clients are for the resource server %.64q: set resource_server_id in each", c.ResourceServerID)
		}
		seen[c.ResourceServerID] = true
		if err := c.check(r.server(c.ResourceServerID)); err != nil {
			return err
		}
	}
	return nil
}

func (c *SignInClient) check(s *server) error {
	switch method := c.TokenEndpointAuthMethod; {
	case s == nil:
		return fmt.Errorf("there is no resource server %.64q", c.ResourceServerID)
	case c.ClientID == "":
		return errors.New("client_id is missing")
	case method != "" && method != SecretInHeader && method != SecretInBody:
		return fmt.Errorf("token_endpoint_auth_method must be %s or %s", SecretInHeader, SecretInBody)
	}
	if _, err := s.provider.discoveryURL(); err != nil && (s.provider.AuthorizationEndpoint == "" || s.provider.TokenEndpoint == "") {
		return errors.New("the provider's endpoints are unknown: set issuer, or authorization_endpoint and token_endpoint")
	}
	for _, name := range flowParams {
		_, inFirst := c.AuthorizationEndpointParams[name]
		if _, inSecond := c.TokenEndpointParams[name]; inFirst || inSecond {
			return fmt.Errorf("the node sets the parameter %s itself: remove it from authorization_endpoint_params and token_endpoint_params", name)
		}
	}
	return nil
}

// IsEndpoint reports whether a URL from a provider is one that a browser may be sent to.
func IsEndpoint(url string) bool {
	_, err := parseURL(url)
	return err == nil
}
