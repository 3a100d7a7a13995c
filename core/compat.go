package core

import (
	"math"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
)

// Gate is the former name of Fence.
//
// Deprecated: Use [Fence].
type Gate = Fence

// AccessGeneration returns AccessVersion.
//
// Deprecated: Use [Machine.AccessVersion].
func (m *Machine) AccessGeneration() uint64 { return m.AccessVersion() }

// VhostsGeneration returns VhostsVersion.
//
// Deprecated: Use [Machine.VhostsVersion].
func (m *Machine) VhostsGeneration() uint64 { return m.VhostsVersion() }

// ClientsOf counts the publishing channels and the consumers of a node's clients.
//
// Deprecated: Use [Machine.CountClients], which counts in portions.
func (m *Machine) ClientsOf(node uint64) (publishers, consumers int) {
	var c Clients
	for at := (Place{}); !at.Ended(); {
		m.CountClients(node, &c, &at, math.MaxInt32)
	}
	return c.Publishers, c.Consumers
}

// NamedSessions counts the named sessions that are attached, and those that are not.
//
// Deprecated: Add up Named and Detached of [Machine.Vhosts].
func (m *Machine) NamedSessions() (attached, detached int) {
	for _, v := range m.Vhosts() {
		attached += v.Named - v.Detached
		detached += v.Detached
	}
	return attached, detached
}

// SplitArguments is SplitArgumentsAt for the feature level that refuses the most arguments.
//
// Deprecated: Use [SplitArgumentsAt].
func SplitArguments(arguments []byte) (known []byte, unsupported []string) {
	return SplitArgumentsAt(feature.Deduplication.Level(), arguments)
}

// FragmentRefusalOfNew is FragmentRefusalAt for the feature level that refuses the most commands.
//
// Deprecated: Use [FragmentRefusalAt].
func FragmentRefusalOfNew(vhost string, cmd entry.Command) string {
	return FragmentRefusalAt(feature.Deduplication.Level(), vhost, cmd)
}
