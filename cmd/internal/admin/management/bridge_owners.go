package management

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A bridge has the rights of the user who last changed what it does. Parameters record that user.
// Policies do not, so a federating policy has a hidden parameter that is written in the same step.

// BridgeOf returns a stored parameter as a bridge, without the vhost's id.
func BridgeOf(m *core.Machine, p core.VhostParameterInfo) bridge.Bridge {
	return bridge.Bridge{
		Vhost: p.Vhost, Component: p.Component, Name: p.Name, Value: p.Value, User: p.User,
		Revision: m.VhostParameterRevision(p.Vhost, p.Component, p.Name),
	}
}

func findParameter(m *core.Machine, vhost, component, name string) (bridge.Bridge, bool) {
	list := m.VhostParameters(vhost)
	at := slices.IndexFunc(list, func(p core.VhostParameterInfo) bool { return p.Component == component && p.Name == name })
	if at < 0 {
		return bridge.Bridge{}, false
	}
	return BridgeOf(m, list[at]), true
}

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
	_, known := c.accounts.LocalOwner(owner)
	return known || owner == identity.NodeOwner
}

// FederationKeys returns the keys by which a policy federates, with their values.
func FederationKeys(p core.PolicyInfo) map[string]string {
	keys := map[string]string{}
	definition, _ := message.ParseTable(p.Definition) // it parsed when the policy was set
	for _, key := range bridge.Upstreams {
		value, _ := definition.Get(key)
		if text, _ := value.(string); text != "" && !p.Operator {
			keys[key] = text
		}
	}
	return keys
}

// federationDigest hashes the parts of a policy that decide what it federates. The hash is stored
// with the name of the user who set the policy.
func federationDigest(p core.PolicyInfo) string {
	return fmt.Sprintf(`"%x"`, sha256.Sum256(fmt.Appendf(nil, "%q %q %d %q", p.Pattern, p.ApplyTo, p.Priority, FederationKeys(p))))
}

// PolicyAuthor returns the record of the user who set a federating policy, or the zero Bridge for a
// policy that was set before feature.PolicyAuthors.
func PolicyAuthor(m *core.Machine, p core.PolicyInfo) bridge.Bridge {
	record, there := findParameter(m, p.Vhost, bridge.ComponentPolicyAuthor, p.Name)
	if there && record.Value != federationDigest(p) {
		record.User = unknownAuthor // the record is of a refused change, so it must grant no rights
	}
	return record
}

// policyAuthor returns the commands that update the hidden parameter which records who set a
// federating policy, to match the policy change cmd.
func (c *Cluster) policyAuthor(by string, cmd *entry.PolicySet) []entry.Command {
	if cmd.Operator || !feature.PolicyAuthors.In(ask(c, cmd.Vhost, levelOf, struct{}{})) {
		return nil
	}
	p := core.PolicyInfo{Pattern: cmd.Pattern, ApplyTo: cmd.ApplyTo, Priority: cmd.Priority, Definition: cmd.Definition}
	record := &entry.VhostParameter{Vhost: cmd.Vhost, Component: bridge.ComponentPolicyAuthor, Name: cmd.Name, User: by}
	if len(FederationKeys(p)) > 0 {
		record.Value = federationDigest(p)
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
