package core

import (
	"crypto/sha256"
	"fmt"

	"github.com/understudy-mq/understudy/internal/feature"
)

// ParameterDeployment is the hidden global parameter with the id that a primary and its standbys share. A restore
// replaces it.
const ParameterDeployment = "\x00deployment"

// Deployment returns the system group's ParameterDeployment. That is "" while any node may be too old to announce it.
func (m *View) Deployment() string {
	if !m.has(feature.DeploymentID) {
		return ""
	}
	return m.Parameter("", ParameterDeployment)
}

// nameDeployment gives a deployment its id. It prefers the vhosts' random ids as the source, so that a standby
// which is promoted without this entry arrives at the same id.
func (m *Machine) nameDeployment() {
	if m.group != 0 || !m.has(feature.DeploymentID) || m.Deployment() != "" {
		return
	}
	source := fmt.Append(nil, m.header.Stamp)
	for _, n := range m.nodes {
		source = fmt.Append(source, " ", n.Nonce)
	}
	lowest := ""
	for _, r := range m.vhostRegistry.list {
		m.steps++
		if lowest == "" || r.ID < lowest {
			lowest = r.ID
		}
	}
	if lowest != "" {
		source = []byte(lowest)
	}
	sum := sha256.Sum256(source)
	m.setParameter(parameterRow{Name: ParameterDeployment, Value: fmt.Sprintf("%x", sum[:16])})
}
