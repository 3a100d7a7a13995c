package accounts

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// LoginRules are the login backends, which global parameters configure. *identity.Service is one.
type LoginRules interface {
	Parameters() []string
	Check(name string, value []byte) error
	Update(values map[string]string) (changed bool)
}

// Connect makes the login backends follow their parameters. changed is called after a change of the
// users, the login rules or the vhosts. Connect must be called before any Refresh.
func (s *Service) Connect(rules LoginRules, changed func()) {
	s.rules = rules
	s.changed = changed
}

// ruleValues returns the global parameters that configure OAuth 2 and LDAP.
func (s *Service) ruleValues(m *core.View) map[string]string {
	values := map[string]string{}
	if s.rules != nil {
		for _, name := range s.rules.Parameters() {
			values[name] = m.Parameter("", name)
		}
	}
	return values
}

// CheckRules validates a global parameter that configures a login backend.
func (s *Service) CheckRules(name string, value json.RawMessage) error {
	if s.rules == nil || value == nil {
		return nil
	}
	if err := s.rules.Check(name, value); err != nil {
		return fmt.Errorf("parameter '%s': %w", name, err)
	}
	return nil
}

// StoreKeys replicates the keys of OAuth 2 providers.
func (s *Service) StoreKeys(ctx context.Context, value string) error {
	_, err := s.Propose(ctx, func(request uint64) entry.Command {
		return &entry.Parameter{Request: request, Name: identity.KeysParameter, Value: value}
	})
	return err
}
