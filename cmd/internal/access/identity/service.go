package identity

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"

	"github.com/understudy-mq/understudy/cmd/internal/access/httpauth"
	"github.com/understudy-mq/understudy/internal/fair"
	"github.com/understudy-mq/understudy/internal/limits"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/session/auth"
)

// LocalName is the name of the login backend for the users that the cluster itself stores.
const LocalName = "local"

// directoryLoginsMax bounds the logins that a directory checks at once; further ones wait. It is
// well below auth.Limit's burst, so that many guesses at once gain little.
const directoryLoginsMax = 32

// Options configure a Service.
type Options struct {
	Host Host
	// Users checks the passwords of local users.
	Users *auth.Authenticator
	Keys  KeyStore
	// Directory is the LDAP backend, which checks the passwords that are not those of local users. May
	// be nil.
	Directory Directory
	// HTTP is the backend for an HTTP authentication service. May be nil.
	HTTP *httpauth.Backend
	// Order names the backends that may admit users, in the order in which they are tried. nil means
	// DefaultOrder.
	Order []string
	// Loopback names the users whom the HTTP backend admits only from a loopback address.
	Loopback []string
}

// Service passes each login to its backend, and keeps the backends configured.
type Service struct {
	o         Options
	oauth     *OAuth
	backends  []Backend
	logins    map[string]*tally // by backend
	refreshes tally
	probes    probes

	tokenFailures, directoryFailures, httpFailures *auth.Throttle
	directoryTurns                                 *fair.Turns

	version     atomic.Uint64
	configuring sync.Mutex
	values      map[string]string // the global parameters' values, as last seen
}

// New returns a Service whose backends have no rules yet.
func New(o Options) *Service {
	s := &Service{
		o: o, oauth: newOAuth(o.Host, o.Keys),
		tokenFailures: auth.NewThrottle(auth.Limit{}), directoryFailures: auth.NewThrottle(auth.Limit{}),
		directoryTurns: fair.NewTurns(directoryLoginsMax), logins: map[string]*tally{LocalName: {}},
		probes: probes{wake: task.NewSignal()},
	}
	if o.Order == nil {
		s.o.Order = DefaultOrder()
	}
	if o.HTTP != nil {
		s.httpFailures = auth.NewThrottle(auth.Limit{})
		s.logins[httpauth.Name] = &tally{}
	}
	if s.backends = []Backend{s.oauth}; o.Directory != nil {
		s.backends = append(s.backends, o.Directory)
	}
	for _, b := range s.backends {
		s.logins[b.Name()] = &tally{}
	}
	return s
}

// OAuth returns the backend for tokens.
func (s *Service) OAuth() *OAuth { return s.oauth }

// backend returns the Backend of a name, or nil.
func (s *Service) backend(name string) Backend {
	for _, b := range s.backends {
		if b.Name() == name {
			return b
		}
	}
	return nil
}

// Parameters returns the names of the global parameters that Update takes.
func (s *Service) Parameters() []string {
	names := []string{KeysParameter}
	for _, b := range s.backends {
		names = append(names, b.Name())
	}
	return names
}

// Check validates a global parameter. It accepts any value if no backend has that name.
func (s *Service) Check(name string, value []byte) error {
	b := s.backend(name)
	if b == nil {
		return nil
	}
	return b.Check(value)
}

// Update passes the current global parameters to the login backends, and reports whether any has
// changed. The caller must then have the sessions checked again.
func (s *Service) Update(values map[string]string) (changed bool) {
	s.configuring.Lock()
	defer s.configuring.Unlock()
	for _, b := range s.backends {
		if value := values[b.Name()]; value != s.values[b.Name()] {
			var rules []byte
			if changed = true; value != "" {
				rules = []byte(value)
			}
			b.Configure(rules)
			s.probes.soon()
		}
	}
	if rules := s.oauth.Rules(); rules != nil && values[OAuthName] != s.values[OAuthName] {
		if err := rules.checkStaticKeys(); err != nil {
			s.o.Host.Logger.Warn("the global parameter oauth2 has unusable keys, whose tokens are refused", "error", err)
		}
	}
	if value := values[KeysParameter]; value != s.values[KeysParameter] {
		s.oauth.keys.load(value)
		changed = true
	}
	if s.values = values; changed {
		s.version.Add(1)
	}
	return changed
}

// Version rises with each Update that changes something.
func (s *Service) Version() uint64 { return s.version.Load() }

// Restore rebuilds an identity from its auth.Origin's Backend and Record.
func (s *Service) Restore(backend string, record []byte) (*auth.Identity, error) {
	if backend == httpauth.Name && s.o.HTTP != nil {
		return s.o.HTTP.Restore(record)
	}
	b := s.backend(backend)
	if b == nil || !b.Enabled() || !s.Uses(backend) {
		return nil, fmt.Errorf("the login backend %.32q is not configured", backend)
	}
	return b.Restore(record)
}

// Run does the background work of the backends until ctx ends.
func (s *Service) Run(ctx context.Context) {
	var all sync.WaitGroup
	for _, b := range s.backends {
		all.Go(func() { task.Restart(ctx, s.o.Host.Logger, panics.Task, b.Run) })
	}
	all.Go(func() { task.Restart(ctx, s.o.Host.Logger, panics.Task, s.probe) })
	if s.o.HTTP != nil {
		s.o.HTTP.Run(ctx)
	}
	all.Wait()
}

// Secret is a password or a token, with its sender.
type Secret struct {
	User, Password string
	// Bearer is set if Password was given as a token, whatever its form.
	Bearer bool
	Peer   net.Addr // may be nil
	// Vhost and ClientID are "" unless the protocol names them before the login.
	Vhost, ClientID string
}

// loginAt checks a secret with one backend.
func (s *Service) loginAt(ctx context.Context, backend string, x Secret, t *Trace) (*auth.Identity, error) {
	if t != nil {
		t.backend = backend
	}
	switch {
	case !s.Uses(backend):
		return nil, t.Fail("backend", "only the backend %s could check this login, and the setting auth-backends omits it", backend)
	case backend == OAuthName:
		return s.loginByToken(ctx, x, t)
	case auth.Loggable(x.User) != x.User:
		return nil, t.Fail("user", "the user name is a token: send the token as the password")
	case backend == httpauth.Name:
		return s.loginByHTTP(x, t)
	case backend != LocalName:
		return s.loginByDirectory(ctx, x, t)
	}
	who, err := s.o.Users.Authenticate(x.User, x.Password, x.Peer)
	if err != nil && auth.IsToken(x.Password) {
		return nil, t.Fail("rules", "the password is a token, but OAuth 2 is not configured: set the global parameter %s", OAuthName)
	}
	if err == nil {
		t.Pass("password", "it matches that of the local user %q", who.User)
	}
	return who, err
}

// loginByToken admits a valid token even from an address with too many failures, because a
// signature cannot be guessed. Such an address causes no request to a provider.
func (s *Service) loginByToken(ctx context.Context, x Secret, t *Trace) (*auth.Identity, error) {
	limited := s.tokenFailures.Check("", x.Peer) != nil
	who, err := s.oauth.verify(ctx, x.Password, fair.SourceOf(x.Peer), !limited || t != nil, t)
	if r := (*auth.Refusal)(nil); errors.As(err, &r) && t == nil {
		s.tokenFailures.Failed("", x.Peer)
		if r.Reason = "token refused: " + r.Reason; limited {
			r.Reason += " (too many failed attempts from this address)"
		}
	}
	return who, err
}

// Directory is a Backend whose users may have several names.
type Directory interface {
	Backend
	// Account returns the key under which the failed logins of a name are counted.
	Account(name string) string
}

// awaitDirectoryTurn waits for an LDAP login's turn. If it has to wait, it logs that the limit was
// reached.
func (s *Service) awaitDirectoryTurn(ctx context.Context, turn *fair.Turn, peer net.Addr) error {
	if turn.Granted() {
		return nil
	}
	subject := "a login"
	if peer != nil {
		subject += " from " + peer.String()
	}
	limits.DirectoryLogins.Report(s.o.Host.Logger, subject)
	if !turn.Wait(ctx.Done()) {
		return Unavailable{errors.New(limits.DirectoryLogins.Reason())}
	}
	return nil
}

func (s *Service) loginByDirectory(ctx context.Context, x Secret, t *Trace) (*auth.Identity, error) {
	if u, _ := s.o.Host.Local(x.User); !u.MayComeFrom(x.Peer) {
		return nil, t.Fail("address", "user '%s' can only connect via localhost", x.User)
	}
	turn := s.directoryTurns.Ask(fair.SourceOf(x.Peer))
	defer turn.Release()
	if err := s.awaitDirectoryTurn(ctx, turn, x.Peer); err != nil {
		return nil, err
	}
	if err := s.directoryFailures.Check(s.o.Directory.Account(x.User), x.Peer); err != nil {
		return nil, err
	}
	who, err := s.o.Directory.Login(ctx, x.User, x.Password, t)
	switch account := s.o.Directory.Account(x.User); { // the login may have found the name's entry
	case err == nil:
		s.directoryFailures.Succeeded(account, x.Peer)
	case errors.As(err, new(*auth.Refusal)):
		s.directoryFailures.Failed(account, x.Peer)
	}
	return who, err
}
