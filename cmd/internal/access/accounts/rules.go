package accounts

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
)

// LoginRules are the login backends, which global parameters configure. *identity.Service is one.
type LoginRules interface {
	Parameters() []string
	Check(name string, value []byte) (isRules bool, err error)
	Level(name string, value []byte) uint64
	Update(values map[string]string) (changed bool)
}

// Connect makes the login backends follow their parameters. changed is called after a change of the
// users, the login rules or the vhosts. Connect must be called before any Refresh.
func (s *Service) Connect(rules LoginRules, changed func()) {
	s.rules = rules
	s.changed = changed
}

// ruleValues returns the global parameters that configure OAuth 2 and LDAP. They mean nothing
// before feature.ExternalUsers.
func (s *Service) ruleValues(m *core.Machine) map[string]string {
	values := map[string]string{}
	if s.rules != nil && feature.ExternalUsers.In(m.Level()) {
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
	isRules, err := s.rules.Check(name, value)
	if err != nil {
		return fmt.Errorf("parameter '%s': %w", name, err)
	}
	if isRules {
		s.o.View(func(m *core.Machine) { err = api.CheckLevel(s.rules.Level(name, value), m.Level()) })
	}
	return err
}

// StoreKeys replicates the keys of OAuth 2 providers.
func (s *Service) StoreKeys(ctx context.Context, value string) error {
	_, err := s.Propose(ctx, func(request uint64) entry.Command {
		return &entry.Parameter{Request: request, Name: identity.KeysParameter, Value: value}
	})
	return err
}
