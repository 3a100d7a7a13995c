package login

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/access/accounts"
	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/ticket"
	"github.com/understudy-mq/understudy/session/auth"
)

// A user who is created during a login must be accepted, although the node's copy of the users is
// not refreshed yet.
func TestALoginIsCheckedAgainstTheNewestState(t *testing.T) {
	system := coretest.New(t)
	a := accounts.New(accounts.Options{
		View: func(look func(*core.View)) { look(&system.Machine.View) },
	})
	a.Refresh()
	s := New(Options{Accounts: a, Identities: identity.New(identity.Options{})})
	calls := 0
	_, err := s.byNewestRules(func() (*auth.Identity, error) {
		calls++
		if calls == 2 {
			return &auth.Identity{User: "app"}, nil
		}
		system.Control(&entry.UserPut{Name: "app"})
		return nil, &auth.Refusal{}
	})
	if err != nil || calls != 2 {
		t.Errorf("judged %d times: %v", calls, err)
	}
	_, err = s.byNewestRules(func() (*auth.Identity, error) {
		calls++
		return nil, &auth.Refusal{}
	})
	if err == nil || calls != 3 {
		t.Errorf("where nothing has changed: judged %d times, %v", calls-2, err)
	}
}

// An earlier release may have stored any value in the parameter "oauth2".
func TestInvalidStoredRulesAdmitNobody(t *testing.T) {
	system := coretest.NewReleased(t)
	system.Control(&entry.LevelRaise{Level: entry.Level}, &entry.Parameter{Name: identity.OAuthName, Value: `"a note"`})
	a := accounts.New(accounts.Options{
		View: func(look func(*core.View)) { look(&system.Machine.View) },
	})
	identities := identity.New(identity.Options{Host: identity.Host{Logger: slog.New(slog.DiscardHandler)}})
	a.Connect(identities, func() {})
	a.Refresh()
	_, err := identities.OAuth().Login(t.Context(), "", "token", nil)
	if got := reasonOf(err); !strings.Contains(got, "oauth2 is invalid") {
		t.Errorf("the reason is %q", got)
	}
}

func TestATicketDoesNotLogInANewUserOfTheSameName(t *testing.T) {
	system := coretest.New(t)
	a := accounts.New(accounts.Options{View: func(look func(*core.View)) { look(&system.Machine.View) }})
	system.Control(&entry.UserPut{Name: "app"})
	a.Refresh()
	s := New(Options{
		Accounts: a, Users: auth.New(auth.Options{Users: a.Registry()}), Identities: identity.New(identity.Options{}),
		Audit: func(audit.Event) {}, Stale: func() error { return nil }, Standby: func() bool { return false },
		Logger: slog.New(slog.DiscardHandler),
	})
	stub := ticket.NewStub("secret", "", "", a.Registry().UserID("app"))
	logsIn := func() bool {
		text := ticket.Ticket{User: "app", Secret: "secret"}.Encode()
		who, _ := s.Ticket(text, nil, func(ticket.Ticket) (string, error) { return stub, nil })
		return who != nil
	}
	if !logsIn() {
		t.Fatal("the ticket is refused")
	}
	system.Control(&entry.UserDelete{Name: "app"}, &entry.UserPut{Name: "app"})
	a.Refresh()
	if logsIn() {
		t.Error("the ticket has outlived its user")
	}
}

// carelessDirectory is a login backend that admits everyone. It uses the password, without its
// brackets, as the user's principal, so that a test can choose any.
type carelessDirectory struct{ identity.Backend }

func (carelessDirectory) Name() string  { return "ldap" }
func (carelessDirectory) Enabled() bool { return true }

func (carelessDirectory) Account(name string) string { return name }

func (carelessDirectory) Login(_ context.Context, user, password string, _ *identity.Trace) (*auth.Identity, error) {
	return &auth.Identity{User: user, Owner: strings.Trim(password, "[]"), Grants: identity.ParseScopes(nil, identity.ScopeOptions{})}, nil
}

func TestAnExternalUserNeedsAPrincipalOfItsOwn(t *testing.T) {
	system := coretest.New(t)
	view := func(look func(*core.View)) { look(&system.Machine.View) }
	a := accounts.New(accounts.Options{View: view})
	host := identity.Host{Local: a.Registry().User, Logger: slog.New(slog.DiscardHandler)}
	s := New(Options{Accounts: a, Identities: identity.New(identity.Options{Host: host, Directory: carelessDirectory{}})})
	for owner, refused := range map[string]bool{"": true, "local:guest": true, audit.Socket: true, "ldap:cn=guest": false} {
		_, err := s.Authenticate(t.Context(), Credentials{User: "guest", Password: "[" + owner + "]"})
		if errors.As(err, new(*auth.Refusal)) != refused || (!refused && err != nil) {
			t.Errorf("the owner %q: %v", owner, err)
		}
	}
}
