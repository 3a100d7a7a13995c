package login

import (
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/identity"
	"github.com/understudy-mq/understudy/cmd/internal/management"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session/auth"
)

// While a login is judged a user is made, and nobody has looked since.
func TestALoginIsJudgedByTheNewestState(t *testing.T) {
	system := coretest.New(t)
	a := management.NewAccounts(management.AccountsOptions{View: func(look func(*core.Machine)) { look(system.Machine) }, Changed: func() {}})
	a.Refresh()
	s := New(Options{Accounts: a, Identities: identity.New(identity.Options{})})
	calls := 0
	_, err := s.byNewestRules(func() (*auth.Identity, error) {
		if calls++; calls == 2 {
			return &auth.Identity{User: "app"}, nil
		}
		system.Control(&entry.UserPut{Name: "app"})
		return nil, &auth.Refusal{}
	})
	if err != nil || calls != 2 {
		t.Errorf("judged %d times: %v", calls, err)
	}
	_, err = s.byNewestRules(func() (*auth.Identity, error) { calls++; return nil, &auth.Refusal{} })
	if err == nil || calls != 3 {
		t.Errorf("where nothing has changed: judged %d times, %v", calls-2, err)
	}
}
