package signin

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"

	"golang.org/x/oauth2"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/session/auth"
)

const (
	// CallbackPath is where providers send the browser, relative to the web UI.
	CallbackPath = "api/signed-in"
	// PendingTime is how long a user has to sign in at the provider.
	PendingTime = 15 * time.Minute

	// timeout bounds the requests of one step to a provider. The web UI waits 10 s for an answer.
	timeout = 8 * time.Second
	// requestsMax bounds the sign-ins of a node that wait for a provider. Anybody can start one.
	requestsMax = 32
	// addressFailuresMax and nodeFailuresMax limit a burst of sign-ins whose authorization code the
	// provider rejects, per client address and per node.
	addressFailuresMax = 20
	nodeFailuresMax    = 100
	// pageBytesMax bounds the URL of the web UI, which is kept in a cookie.
	pageBytesMax = 1024
)

// The causes of a failure. Each error of a Flow wraps one, and the web UI has a text for each.
var (
	ErrExpired     = errors.New("expired")     // the browser has no sign-in in progress, or another one
	ErrDenied      = errors.New("denied")      // the provider has refused
	ErrUnavailable = errors.New("unavailable") // the provider has not answered
	ErrRefused     = errors.New("refused")     // the request, or the provider's token, is not acceptable
)

// Flow signs users in at the providers of one node.
type Flow struct {
	oauth *identity.OAuth
	slots chan struct{}
	// Anybody can make up a cookie and an authorization code, so failed attempts to exchange a code
	// for a token are rate-limited.
	failuresByAddress, failuresOfNode *auth.Throttle
}

// New returns a Flow.
func New(oauth *identity.OAuth) *Flow {
	return &Flow{
		oauth:             oauth,
		slots:             make(chan struct{}, requestsMax),
		failuresByAddress: auth.NewThrottle(auth.Limit{Burst: addressFailuresMax, Every: time.Second}),
		failuresOfNode:    auth.NewThrottle(auth.Limit{Burst: nodeFailuresMax, Every: time.Second / 5}),
	}
}

// pending is a sign-in in progress. The browser keeps it in a cookie that scripts cannot read.
type pending struct {
	Server   string `json:"server"`
	Page     string `json:"page"`
	State    string `json:"state"`
	Verifier string `json:"verifier"`
}

// grant is what the node keeps of a finished sign-in.
type grant struct {
	Server  string `json:"server"`
	Page    string `json:"page"`
	Refresh string `json:"refresh,omitempty"`
}

func encode(v any) []byte {
	text, _ := json.Marshal(v) // strings cannot fail
	return text
}

func (f *Flow) clients() identity.SignIn {
	if r := f.oauth.Rules(); r != nil && r.SignIn != nil {
		return *r.SignIn
	}
	return nil
}

// Options lists the ways to sign in.
func (f *Flow) Options() []api.SignInOption {
	list := []api.SignInOption{}
	for _, c := range f.clients() {
		list = append(list, api.SignInOption{ID: c.ResourceServerID, Label: c.Label})
	}
	return list
}

// client is a configured client with its provider's endpoints.
type client struct {
	identity.SignInClient
	identity.Discovery
	http *http.Client
}

func (f *Flow) client(ctx context.Context, server string) (*client, error) {
	for _, c := range f.clients() {
		if c.ResourceServerID != server {
			continue
		}
		d, web, err := f.oauth.Discover(ctx, server)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
		}
		if !identity.IsEndpoint(d.AuthorizationEndpoint) || !identity.IsEndpoint(d.TokenEndpoint) {
			return nil, fmt.Errorf(
				"%w: the provider has no authorization_endpoint and token_endpoint with HTTPS: check the issuer", ErrRefused)
		}
		return &client{c, d, web}, nil
	}
	return nil, fmt.Errorf("%w: the global parameter oauth2 has no sign_in for the resource server %.100q", ErrRefused, server)
}

func (c *client) config(page string) *oauth2.Config {
	page, _, _ = strings.Cut(page, "#")
	config := &oauth2.Config{
		ClientID: c.ClientID, ClientSecret: c.ClientSecret, RedirectURL: page + CallbackPath,
		Scopes:   c.Scopes,
		Endpoint: oauth2.Endpoint{AuthURL: c.AuthorizationEndpoint, TokenURL: c.TokenEndpoint, AuthStyle: oauth2.AuthStyleInParams},
	}
	if c.Scopes == nil {
		config.Scopes = []string{"openid", "profile"}
	}
	// The library's own detection would send a code or a refresh token twice, which revokes it.
	if c.ClientSecret != "" && c.TokenEndpointAuthMethod != identity.SecretInBody {
		config.Endpoint.AuthStyle = oauth2.AuthStyleInHeader
	}
	return config
}

func parameters(from map[string]string, more ...oauth2.AuthCodeOption) (all []oauth2.AuthCodeOption) {
	for key, value := range from {
		all = append(all, oauth2.SetAuthURLParam(key, value))
	}
	return append(all, more...)
}

// enter reserves one of the limited slots for requests to a provider on behalf of unauthenticated
// callers. leave frees it.
func (f *Flow) enter(ctx context.Context) (_ context.Context, leave func(), err error) {
	select {
	case f.slots <- struct{}{}:
	case <-time.After(time.Second): // queue briefly, so that a flood of sign-ins does not shut out others
		return nil, nil, fmt.Errorf("%w: %d sign-ins are waiting for a provider already", ErrUnavailable, requestsMax)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	return ctx, func() {
		cancel()
		<-f.slots
	}, nil
}

// pageURL matches the URL of the web UI as a browser has it: a path that ends in a slash, and the
// fragment that selects a view.
var pageURL = regexp.MustCompile(`^https?://[^/?#@\\[:^graph:]]+/([^?#\\[:^graph:]]*/)?(#[[:graph:]]*)?$`)

// Begin returns the provider's URL for the browser, and the value that Finish needs from that
// browser. page is the URL of the web UI, which only the browser knows behind a proxy.
func (f *Flow) Begin(ctx context.Context, server, page string) (to, cookie string, err error) {
	if len(page) > pageBytesMax {
		page, _, _ = strings.Cut(page, "#")
	}
	if len(page) > pageBytesMax || !pageURL.MatchString(page) {
		return "", "", fmt.Errorf("%w: page is not the URL of the web UI, such as https://HOST:15672/", ErrRefused)
	}
	ctx, leave, err := f.enter(ctx)
	if err != nil {
		return "", "", err
	}
	defer leave()
	c, err := f.client(ctx, server)
	if err != nil {
		return "", "", err
	}
	p := pending{Server: server, Page: page, State: rand.Text(), Verifier: oauth2.GenerateVerifier()}
	to = c.config(page).AuthCodeURL(p.State, parameters(c.AuthorizationEndpointParams, oauth2.S256ChallengeOption(p.Verifier))...)
	return to, base64.RawURLEncoding.EncodeToString(encode(p)), nil
}

// Result is the outcome of Finish.
type Result struct {
	Token string // the access token, which the caller must verify
	Grant []byte // for Renew and LogoutURL; it contains the refresh token
	Place string // the fragment of the page, with its #; set also on errors, if known
	HTTPS bool   // whether the browser reaches the page over HTTPS
}

// Finish redeems the code in the query of the provider's redirect. cookie is the value from Begin,
// and peer is the browser's address, or nil.
func (f *Flow) Finish(ctx context.Context, cookie string, query url.Values, peer net.Addr) (r Result, err error) {
	var p pending
	text, err := base64.RawURLEncoding.DecodeString(cookie)
	if err != nil || json.Unmarshal(text, &p) != nil || p.State == "" || !pageURL.MatchString(p.Page) {
		return r, fmt.Errorf("%w: the browser has no sign-in in progress", ErrExpired)
	}
	if subtle.ConstantTimeCompare([]byte(p.State), []byte(query.Get("state"))) != 1 {
		return r, fmt.Errorf("%w: the state is not that of the browser's sign-in", ErrExpired)
	}
	if i := strings.IndexByte(p.Page, '#'); i >= 0 {
		r.Place = p.Page[i:]
	}
	r.HTTPS = strings.HasPrefix(p.Page, "https:")
	if query.Has("error") || query.Get("code") == "" {
		return r, fmt.Errorf("%w: the provider answers %.100q: %.200q", ErrDenied, query.Get("error"), query.Get("error_description"))
	}
	ctx, leave, err := f.enter(ctx)
	if err != nil {
		return r, err
	}
	defer leave()
	c, err := f.client(ctx, p.Server)
	if err != nil {
		return r, err
	}
	// Refuse an authorization code from another issuer than the sign-in was sent to (RFC 9207).
	if iss := query.Get("iss"); iss != "" && c.Issuer != "" && strings.TrimSuffix(iss, "/") != strings.TrimSuffix(c.Issuer, "/") {
		return r, fmt.Errorf("%w: the code is from %.200q, not from %s", ErrRefused, iss, c.Issuer)
	}
	if f.failuresByAddress.Check("", peer) != nil || f.failuresOfNode.Check("", nil) != nil {
		return r, fmt.Errorf("%w: too many sign-ins have failed at the provider: try again in a few seconds", ErrUnavailable)
	}
	token, err := c.config(p.Page).Exchange(context.WithValue(ctx, oauth2.HTTPClient, c.http), query.Get("code"),
		parameters(c.TokenEndpointParams, oauth2.VerifierOption(p.Verifier))...)
	if err = checkToken(token, err); err != nil {
		f.failuresByAddress.Failed("", peer)
		f.failuresOfNode.Failed("", nil)
		return r, err
	}
	r.Token, r.Grant = token.AccessToken, encode(grant{p.Server, strings.TrimSuffix(p.Page, r.Place), token.RefreshToken})
	return r, nil
}

var errorCode = regexp.MustCompile(`^[a-z_]{1,40}$`)

// checkToken classifies the outcome of a token request. It quotes nothing of the answer but its
// error code, because providers repeat secrets in their descriptions.
func checkToken(token *oauth2.Token, err error) error {
	var answer *oauth2.RetrieveError
	switch {
	case errors.As(err, &answer):
		status := answer.Response.StatusCode
		cause := ErrDenied
		if status >= 500 || status == http.StatusTooManyRequests {
			cause = ErrUnavailable
		}
		return fmt.Errorf("%w: the token endpoint answers %d %s", cause, status, errorCode.FindString(answer.ErrorCode))
	case errors.As(err, new(*url.Error)):
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	case err != nil:
		return fmt.Errorf("%w: the answer of the token endpoint has no token", ErrUnavailable)
	case !auth.IsToken(token.AccessToken):
		return fmt.Errorf("%w: the provider's access token is not a JWT: request one with scopes or authorization_endpoint_params", ErrRefused)
	}
	return nil
}

// Renewable reports whether the stored state of a finished sign-in has a refresh token.
func (f *Flow) Renewable(text []byte) bool {
	var g grant
	return json.Unmarshal(text, &g) == nil && g.Refresh != ""
}

// Renew uses a sign-in's refresh token to get and verify a new access token. It returns the token's
// identity, and the state to pass to the next call. An error is an api.Unavailable if the call may
// be repeated with the old state.
func (f *Flow) Renew(ctx context.Context, text []byte) (who *auth.Identity, next []byte, err error) {
	defer func() {
		if errors.Is(err, ErrUnavailable) {
			err = api.Unavailable{Err: err}
		}
	}()
	var g grant
	if err := json.Unmarshal(text, &g); err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	c, err := f.client(ctx, g.Server)
	if err != nil {
		return nil, nil, err
	}
	token, err := c.config(g.Page).TokenSource(context.WithValue(ctx, oauth2.HTTPClient, c.http),
		&oauth2.Token{RefreshToken: g.Refresh}).Token()
	if err = checkToken(token, err); err != nil {
		return nil, nil, err
	}
	who, err = f.oauth.Login(ctx, "", token.AccessToken, nil)
	if refusal := (*auth.Refusal)(nil); errors.As(err, &refusal) {
		return nil, nil, fmt.Errorf("%w: %s", ErrRefused, refusal.Reason)
	} else if err != nil {
		return nil, nil, fmt.Errorf("%w: %v", ErrRefused, err) // the old refresh token is spent
	}
	g.Refresh = token.RefreshToken
	return who, encode(g), nil
}

// LogoutURL returns the URL at which the browser ends its session with the provider, or "". It has
// no id_token_hint, which would hand a token to the browser, so the provider asks for confirmation.
func (f *Flow) LogoutURL(ctx context.Context, text []byte) string {
	var g grant
	if json.Unmarshal(text, &g) != nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	c, err := f.client(ctx, g.Server)
	if err != nil || (c.EndSession != nil && !*c.EndSession) || !identity.IsEndpoint(c.EndSessionEndpoint) {
		return ""
	}
	u, err := url.Parse(c.EndSessionEndpoint)
	if err != nil {
		return ""
	}
	query := u.Query()
	query.Set("client_id", c.ClientID)
	query.Set("post_logout_redirect_uri", g.Page)
	u.RawQuery = query.Encode()
	return u.String()
}
