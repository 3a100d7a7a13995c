package management

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/admin/definitions"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/session/auth"
)

// The context of a token or LDAP user's request has that user's identity (auth.FromContext).
// Whatever looks up a caller by name must ask the context first: a local user may have the same
// name.

// LoginRules are the login backends, which global parameters configure. *identity.Service is one.
type LoginRules interface {
	Parameters() []string
	Check(name string, value []byte) (isRules bool, err error)
	Level(name string, value []byte) uint64
	Update(values map[string]string) (changed bool)
}

// Connect makes the login backends follow their parameters. changed is called after a change of the
// users, the login rules or the vhosts. Connect must be called before any Refresh.
func (a *Accounts) Connect(rules LoginRules, changed func()) {
	a.rules = rules
	a.changed = changed
}

// ruleValues returns the global parameters that configure OAuth 2 and LDAP. They mean nothing
// before feature.ExternalUsers.
func (a *Accounts) ruleValues(m *core.Machine) map[string]string {
	values := map[string]string{}
	if a.rules != nil && feature.ExternalUsers.In(m.Level()) {
		for _, name := range a.rules.Parameters() {
			values[name] = m.Parameter("", name)
		}
	}
	return values
}

// checkRules validates a global parameter that configures a login backend.
func (a *Accounts) checkRules(name string, value json.RawMessage) error {
	if a.rules == nil || value == nil {
		return nil
	}
	isRules, err := a.rules.Check(name, value)
	if err != nil {
		return fmt.Errorf("parameter '%s': %w", name, err)
	}
	if isRules {
		a.o.View(func(m *core.Machine) { err = readable(a.rules.Level(name, value), m) })
	}
	return err
}

// StoreKeys replicates the keys of OAuth 2 providers.
func (a *Accounts) StoreKeys(ctx context.Context, value string) error {
	_, err := a.propose(ctx, func(request uint64) entry.Command {
		return &entry.Parameter{Request: request, Name: identity.KeysParameter, Value: value}
	})
	return err
}

// enter returns the permissions of a request's caller in a vhost.
func (a *Accounts) enter(ctx context.Context, user, vhost string, isTopic func(string) bool) (*auth.Access, bool) {
	if lease := auth.NewLease(auth.FromContext(ctx)); lease != nil {
		return a.registry.EnterWith(lease, vhost, isTopic)
	}
	return a.registry.Enter(localCaller(ctx, user), vhost, isTopic)
}

// tagged reports whether a request's caller has a tag.
func (a *Accounts) tagged(ctx context.Context, user, tag string) bool {
	if who := auth.FromContext(ctx); who != nil {
		return slices.Contains(who.Tags, tag)
	}
	u, _ := a.registry.User(localCaller(ctx, user))
	return slices.Contains(u.Tags, tag)
}

// checkBridgeOwner refuses a bridge that would have to run with the rights of a token or LDAP user.
func checkBridgeOwner(owner, component, name string, value []byte) error {
	if identity.IsExternalOwner(owner) && bridge.NeedsOwner(component, name, value) {
		return api.Forbidden{Err: identity.ErrExternalOwner}
	}
	return nil
}

// checkPolicyAuthor refuses commands that would record a token or LDAP user as the one who set a
// federating policy.
func checkPolicyAuthor(commands []entry.Command) error {
	for _, cmd := range commands {
		if record := cmd.(*entry.VhostParameter); record.Value != "" && identity.IsExternalOwner(record.User) {
			return api.Forbidden{Err: identity.ErrExternalOwner}
		}
	}
	return nil
}

// checkBridgeOwners refuses an import, before it changes anything, if one of its bridges or
// federating policies would need the rights of an external user.
func checkBridgeOwners(ctx context.Context, by string, plan *definitions.Plan) error {
	for _, w := range plan.Within {
		for _, p := range w.Parameters {
			if err := checkBridgeOwner(definitions.OwnerOf(p, actingUser(ctx, by)), p.Component, p.Name, p.Value); err != nil {
				return fmt.Errorf("%s '%s': %w", p.Component, p.Name, err)
			}
		}
		for _, p := range w.Policies {
			if identity.IsExternalOwner(actingUser(ctx, by)) &&
				len(FederationKeys(core.PolicyInfo{Definition: p.Definition, Operator: p.Operator})) > 0 {
				return fmt.Errorf("policy '%s': %w", p.Name, api.Forbidden{Err: identity.ErrExternalOwner})
			}
		}
	}
	return nil
}
