package core

import (
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
)

// ParameterSites is the hidden global parameter that lists a deployment's sites. Its value begins with a revision of
// a fixed width, and a space.
const ParameterSites = "\x00sites"

// outdatedSites reports whether a command has no newer revision of the list of sites. Applied late, it could give a
// second standby the permission to be promoted.
func (m *Machine) outdatedSites(x *entry.Parameter) bool {
	if x.Name != ParameterSites {
		return false
	}
	stored, _, _ := strings.Cut(m.Parameter("", ParameterSites), " ")
	revision, _, _ := strings.Cut(x.Value, " ")
	return revision <= stored
}
