package oidc

import (
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/go-jose/go-jose/v4"

	"github.com/understudy-mq/understudy/interop/internal/programs"
)

const version = "8.8.1"

//go:embed provider.js
var script string

// Client is an application that the provider knows.
type Client struct {
	ID      string `json:"id"`
	Secret  string `json:"secret"`  // "" for a public client
	Scope   string `json:"scope"`   // the scopes that it may ask for
	Seconds int    `json:"seconds"` // the lifetime of its access tokens
	// Redirects make it a client of the authorization code flow, with PKCE and refresh tokens.
	// Without them it uses its client credentials.
	Redirects []string `json:"redirects"`
}

// Options configure a Provider.
type Options struct {
	Clients []Client
	// Accounts has further claims for the access tokens of people, by login. The provider's form
	// takes any login and password, and then asks for consent.
	Accounts map[string]Claims
}

// Provider is a running OpenID provider.
type Provider struct {
	Issuer string // the provider's URL

	t       testing.TB
	o       Options
	program *programs.Program
	key     atomic.Pointer[Key]
	backend atomic.Pointer[url.URL]
	state   atomic.Int32
	fetches atomic.Int64
}

// The states of a Provider.
const (
	Up     = iota
	Down   // the provider closes each connection
	Silent // the provider accepts requests, and never responds
)

// Start starts a provider with one key. The first use installs it with npm.
func Start(t testing.TB, o Options) *Provider {
	t.Helper()
	dir := programs.NodeModules(t, "oidc-provider-"+version, "oidc-provider@"+version)
	node := programs.Client(func(string, ...string) *exec.Cmd {
		return exec.Command("node", "-e", script, "-", filepath.Join(dir, "node_modules", "oidc-provider", "lib", "index.js"))
	})
	p := &Provider{t: t, o: o, program: node.Start(t, nil, "oidc-provider")}
	proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(p.backend.Load())
		r.Out.Host = r.In.Host
	}}
	proxy.Transport = &http.Transport{DisableKeepAlives: true} // the provider may close an idle connection as a request arrives
	over := make(chan struct{})
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/jwks" {
			p.fetches.Add(1)
		}
		switch p.state.Load() {
		case Up:
			proxy.ServeHTTP(w, r)
			return
		case Silent:
			select {
			case <-r.Context().Done():
			case <-over:
			}
		}
		panic(http.ErrAbortHandler)
	}))
	t.Cleanup(func() {
		close(over)
		front.Close()
	})
	p.Issuer = front.URL
	p.Publish(NewKey("first"))
	return p
}

// Publish replaces the provider's keys. It signs with the first.
func (p *Provider) Publish(keys ...Key) {
	p.t.Helper()
	var private []jose.JSONWebKey
	for _, k := range keys {
		private = append(private, k.private())
	}
	clients := append([]Client{}, p.o.Clients...)
	p.program.Tell(string(must(json.Marshal(map[string]any{
		"issuer":   p.Issuer,
		"keys":     private,
		"clients":  clients,
		"accounts": p.o.Accounts,
	}))))
	var said []string
	for {
		line, more := p.program.Line()
		if port, ok := strings.CutPrefix(line, "port "); ok {
			p.backend.Store(&url.URL{Scheme: "http", Host: "127.0.0.1:" + port})
			p.key.Store(&keys[0])
			return
		}
		if said = append(said, line); !more {
			p.t.Fatalf("oidc-provider has ended:\n%s", strings.Join(said, "\n"))
		}
	}
}

// Key returns the key with which the provider signs.
func (p *Provider) Key() Key { return *p.key.Load() }

// Sign returns a token with the provider's issuer and signature, without asking the provider.
func (p *Provider) Sign(claims Claims) string {
	all := Claims{"iss": p.Issuer}
	maps.Copy(all, claims)
	return p.Key().Sign(all)
}

// Set makes the provider Up, Down or Silent.
func (p *Provider) Set(state int32) { p.state.Store(state) }

// Fetches returns the number of requests for the provider's keys so far.
func (p *Provider) Fetches() int { return int(p.fetches.Load()) }

// Rules returns the value of the parameter oauth2 that trusts the provider.
func (p *Provider) Rules() string {
	return fmt.Sprintf(`{"resource_server_id":%q,"issuer":%q}`, Audience, p.Issuer)
}

// Token asks the provider for an access token with a client's credentials.
func (p *Provider) Token(ctx context.Context, c Client) (string, error) {
	form := url.Values{"grant_type": {"client_credentials"}, "scope": {c.Scope}}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, p.Issuer+"/token", strings.NewReader(form.Encode()))
	if err != nil {
		return "", err
	}
	request.SetBasicAuth(c.ID, c.Secret)
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer func() { _ = response.Body.Close() }()
	text, err := io.ReadAll(response.Body)
	var granted struct {
		Token string `json:"access_token"`
	}
	if err != nil || json.Unmarshal(text, &granted) != nil || granted.Token == "" {
		return "", fmt.Errorf("the provider issues no token: %s %s %v", response.Status, text, err)
	}
	return granted.Token, nil
}
