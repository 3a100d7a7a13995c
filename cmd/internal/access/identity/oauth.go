package identity

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/internal/fair"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/session/auth"
)

const (
	// OAuthName is the name of the backend, and of its global parameter.
	OAuthName = "oauth2"
	// KeysParameter is the global parameter with the keys that were fetched from providers. No user
	// can set a parameter whose name has a control character.
	KeysParameter = "\x00oauth2-keys"

	tendInterval = 500 * time.Millisecond // how often Run checks whether a fetch or a commit is due
)

// KeyStore replicates the providers' keys.
type KeyStore interface {
	// Leads reports whether this node leads the system group.
	Leads() bool
	// StoreKeys sets KeysParameter. It fails while the cluster accepts no changes, as a standby
	// does.
	StoreKeys(ctx context.Context, value string) error
}

// OAuth is the Backend for tokens.
type OAuth struct {
	host    Host
	store   KeyStore
	keys    *keyring
	invalid atomic.Pointer[error] // why the stored rules cannot be used, if there are any
	rules   atomic.Pointer[Rules]
	tokens  *shared[digest, tokenOrigin] // the tokens in use, by the digest of their text
	turns   turns
}

var _ Backend = (*OAuth)(nil)

func newOAuth(host Host, store KeyStore) *OAuth {
	return &OAuth{
		host: host, store: store, keys: newKeyring(host.Logger, host.Changed),
		tokens: new(shared[digest, tokenOrigin]), turns: newTurns(),
	}
}

// Name implements Backend.
func (o *OAuth) Name() string { return OAuthName }

// Check implements Backend.
func (o *OAuth) Check(rules []byte) error { return CheckOAuth(rules) }

// Rules returns the rules, or nil if there are none. The caller must not change them.
func (o *OAuth) Rules() *Rules { return o.rules.Load() }

// Enabled implements Backend.
func (o *OAuth) Enabled() bool { return o.Rules() != nil }

// Configure implements Backend. Invalid rules, which an older version may have stored, admit
// nobody.
func (o *OAuth) Configure(value []byte) {
	var rules *Rules
	var err error
	if value != nil {
		if rules, err = ParseRules(value); err != nil {
			o.host.Logger.Error("the global parameter oauth2 is invalid, so no token is accepted", "error", err)
		}
	}
	o.invalid.Store(&err)
	o.rules.Store(rules)
}

// Login implements Backend. The user name is ignored, as in RabbitMQ.
func (o *OAuth) Login(ctx context.Context, _, token string, t *Trace) (*auth.Identity, error) {
	return o.verify(ctx, token, fair.Source{}, true, t)
}

// Restore implements Backend.
func (o *OAuth) Restore(record []byte) (*auth.Identity, error) {
	var v verified
	if err := json.Unmarshal(record, &v); err != nil {
		return nil, errors.New("the record of a token is malformed")
	}
	return (&tokenOrigin{verified: v, oauth: o}).identity()
}

// fetched returns the providers whose signing keys the node downloads from a URL.
func (o *OAuth) fetched() (list []*provider) {
	if rules := o.Rules(); rules != nil {
		for _, p := range rules.providers {
			if p.source != "" {
				list = append(list, p)
			}
		}
	}
	return list
}

// Probe implements Backend.
func (o *OAuth) Probe(ctx context.Context) error {
	for _, p := range o.fetched() {
		if err := o.keys.probe(ctx, p); err != nil {
			return err
		}
	}
	return nil
}

// Run implements Backend: it fetches keys and replicates them.
func (o *OAuth) Run(ctx context.Context) {
	for task.Tick(ctx, tendInterval) {
		o.tend(ctx)
	}
}

func (o *OAuth) tend(ctx context.Context) {
	for _, p := range o.fetched() {
		o.keys.refresh(p, o.store.Leads())
	}
	if value, differs := o.keys.unreplicated(o.fetched); differs {
		if err := o.store.StoreKeys(ctx, value); err != nil {
			o.host.Logger.Debug("the OAuth 2 provider's keys are not replicated yet", "error", err)
		}
	}
}

// Discover returns the addresses of a resource server's provider, and the client for requests to
// it. An empty id means the default resource server.
func (o *OAuth) Discover(ctx context.Context, resourceServerID string) (Discovery, *http.Client, error) {
	rules := o.Rules()
	if rules == nil {
		return Discovery{}, nil, errors.New("OAuth 2 is not configured")
	}
	s := rules.servers[0]
	if resourceServerID != "" {
		if s = rules.server(resourceServerID); s == nil {
			return Discovery{}, nil, fmt.Errorf("there is no resource server %.64q", resourceServerID)
		}
	}
	d, err := s.provider.discover(ctx)
	return d, s.provider.client, err
}
