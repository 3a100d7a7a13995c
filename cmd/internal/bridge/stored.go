package bridge

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
)

// unknownAuthor stands for the owner of a federating policy whose author is not known. It is never
// stored, and contains a control character, so it matches no user and has no rights.
const unknownAuthor = "(unknown\tauthor)"

// Stored returns a stored parameter as a bridge, without the vhost's id.
func Stored(m *core.View, p core.VhostParameterInfo) Bridge {
	return Bridge{
		Vhost: p.Vhost, Component: p.Component, Name: p.Name, Value: p.Value, User: p.User,
		Revision: m.VhostParameterRevision(p.Vhost, p.Component, p.Name),
	}
}

// FindStored returns a stored parameter as a bridge, and whether it exists.
func FindStored(m *core.View, vhost, component, name string) (Bridge, bool) {
	list := m.VhostParameters(vhost)
	at := slices.IndexFunc(list, func(p core.VhostParameterInfo) bool { return p.Component == component && p.Name == name })
	if at < 0 {
		return Bridge{}, false
	}
	return Stored(m, list[at]), true
}

// FederationKeys returns the keys by which a policy federates, with their values.
func FederationKeys(p core.PolicyInfo) map[string]string {
	keys := map[string]string{}
	definition, _ := message.ParseTable(p.Definition) // it parsed when the policy was set
	for _, key := range Upstreams {
		value, _ := definition.Get(key)
		if text, _ := value.(string); text != "" && !p.Operator {
			keys[key] = text
		}
	}
	return keys
}

// FederationDigest hashes the parts of a policy that decide what it federates. The hash is stored
// with the name of the user who set the policy.
func FederationDigest(p core.PolicyInfo) string {
	return fmt.Sprintf(`"%x"`, sha256.Sum256(fmt.Appendf(nil, "%q %q %d %q", p.Pattern, p.ApplyTo, p.Priority, FederationKeys(p))))
}

// PolicyAuthor returns the record of the user who set a federating policy, or the zero Bridge for a
// policy that an older release has stored without one.
func PolicyAuthor(m *core.View, p core.PolicyInfo) Bridge {
	record, there := FindStored(m, p.Vhost, ComponentPolicyAuthor, p.Name)
	if there && record.Value != FederationDigest(p) {
		record.User = unknownAuthor // the record is of a refused change, so it must grant no rights
	}
	return record
}
