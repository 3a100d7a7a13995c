package management

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/access/accounts"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/admin/definitions"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// A bridge has the rights of the user who last changed what it does. Parameters record that user.
// Policies do not, so a federating policy has a hidden parameter that is written in the same step.

func (c *Cluster) parameter(vhost, component, name string) (bridge.Bridge, bool) {
	x := ask(c, vhost, parameterOf, parameterName{vhost, component, name})
	return x.Value, x.OK
}

// storedParameter returns the parameter that cmd names, and reports whether it has the given value,
// either as stored or as listed.
func (c *Cluster) storedParameter(cmd *entry.VhostParameter, value string) (stored bridge.Bridge, same bool) {
	stored, there := c.parameter(cmd.Vhost, cmd.Component, cmd.Name)
	return stored, there && (value == stored.Value || value == stored.CurrentValue())
}

func (c *Cluster) ownerExists(owner string) bool {
	return c.accounts.HasUser(accounts.OwnerName(owner)) || owner == identity.NodeOwner
}

var ownsParameter = groups.NewQuery("owns-parameter", func(m *core.View, user string) bool {
	return slices.ContainsFunc(m.AllVhostParameters(), func(p core.VhostParameterInfo) bool { return accounts.OwnerName(p.User) == user })
})

// OwnsBridges reports whether a local user owns a part of a bridge's definition, or a group does not say.
func (c *Cluster) OwnsBridges(ctx context.Context, user string) bool {
	c.groups.Synchronize(ctx, c.groups.Data())
	answers, failed := ownsParameter.AskEach(ctx, c.groups, c.groups.Data(), user)
	return len(failed) > 0 || slices.Contains(slices.Collect(maps.Values(answers)), true)
}

// policyAuthor returns the commands that update the hidden parameter which records who set a
// federating policy, to match the policy change cmd.
func (c *Cluster) policyAuthor(by string, cmd *entry.PolicySet) []entry.Command {
	if cmd.Operator {
		return nil
	}
	p := core.PolicyInfo{Pattern: cmd.Pattern, ApplyTo: cmd.ApplyTo, Priority: cmd.Priority, Definition: cmd.Definition}
	record := &entry.VhostParameter{Vhost: cmd.Vhost, Component: bridge.ComponentPolicyAuthor, Name: cmd.Name, User: by}
	if len(bridge.FederationKeys(p)) > 0 {
		record.Value = bridge.FederationDigest(p)
	}
	stored, there := c.parameter(record.Vhost, record.Component, record.Name)
	if !there && record.Value == "" {
		return nil
	}
	if stored.Value == record.Value && c.ownerExists(stored.User) {
		record.User = stored.User
	}
	return []entry.Command{record}
}

// authorRecorded reports whether the commands that record who set a federating policy have been
// applied.
func (c *Cluster) authorRecorded(commands []entry.Command) bool {
	for _, cmd := range commands {
		record := cmd.(*entry.VhostParameter)
		if stored, _ := c.parameter(record.Vhost, record.Component, record.Name); stored.Value != record.Value {
			return false
		}
	}
	return true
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
			if err := checkBridgeOwner(definitions.OwnerOf(p, accounts.ActingUser(ctx, by)), p.Component, p.Name, p.Value); err != nil {
				return fmt.Errorf("%s '%s': %w", p.Component, p.Name, err)
			}
		}
		for _, p := range w.Policies {
			if identity.IsExternalOwner(accounts.ActingUser(ctx, by)) &&
				len(bridge.FederationKeys(core.PolicyInfo{Definition: p.Definition, Operator: p.Operator})) > 0 {
				return fmt.Errorf("policy '%s': %w", p.Name, api.Forbidden{Err: identity.ErrExternalOwner})
			}
		}
	}
	return nil
}
