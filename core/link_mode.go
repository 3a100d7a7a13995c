package core

import (
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/policies"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A vhost's replication mode comes from its operator policy, else from its policy, and else from the cluster.

// DefaultMode is the entry.ReplicationMode.Definition of a pair whose operator has chosen no mode. It is sync. Confirms
// wait for a lost standby without a limit, or for automatic failover's time.
const DefaultMode = "default"

// SetsMode reports whether a policy's definition has a key of the replication mode.
func SetsMode(definition []byte) bool {
	t, _ := message.ParseTable(definition) // an invalid table has no keys
	return policies.ModeSources{t}.HasAny()
}

// MayWeakenMode reports whether a policy's definition says anything of the replication mode but that it is synchronous.
func MayWeakenMode(definition []byte) bool {
	t, _ := message.ParseTable(definition) // an invalid table has no keys
	return slices.ContainsFunc(t, func(f message.Field) bool {
		return slices.Contains(policies.ModeKeys, f.Key) && (f.Key != policies.KeyConfirm || f.Value != "sync")
	})
}

// modePolicies returns the policies that decide the vhost's replication mode. One without link-confirm does not
// displace one with it, or else a policy for tracing would silently end synchronous replication.
func (v *vhost) modePolicies() (own, operator *policy) {
	if !v.has(feature.ClusterReplicationMode) {
		return v.ownPolicies()
	}
	return v.ranking.forMode(), v.operatorRanking.forMode()
}

func (list ranking) forMode() (chosen *policy) {
	for _, p := range list {
		keys := policies.ModeSources{p.table()}
		if p.ofVhost && keys.Has(policies.KeyConfirm) {
			return p
		}
		if p.ofVhost && chosen == nil && keys.HasAny() {
			chosen = p
		}
	}
	return chosen
}

// policies.ModeSources leaves the cluster's keys out if a policy sets the mode. The cluster's link-on-loss could otherwise
// weaken a policy that relies on the default.
func (v *vhost) modeSources(cluster message.Table) policies.ModeSources {
	own, operator := v.modePolicies()
	sources := policies.ModeSources{operator.table(), own.table()}
	if sources.Has(policies.KeyConfirm) {
		return sources
	}
	return append(sources, cluster)
}

func (m *View) clusterMode() message.Table {
	if m.header.ClusterMode == DefaultMode {
		return message.Table{{Key: policies.KeyConfirm, Value: ConfirmSync.String()}}
	}
	return m.chosenMode()
}

// chosenMode is clusterMode without DefaultMode, in whose place automatic failover has defaults of its own.
func (g *groupWide) chosenMode() message.Table {
	if g.header.ClusterMode == DefaultMode {
		return nil
	}
	t, _ := message.ParseTable([]byte(g.header.ClusterMode)) // applyReplicationMode has checked it
	return t
}

// clusterWaits reports whether the cluster's mode makes confirms wait for a standby.
func (m *View) clusterWaits() bool {
	return policies.ModeSources{m.clusterMode()}.Confirm("").Mode != ConfirmAsync
}

// ReplicationMode returns the Definition of the group's entry.ReplicationMode.
func (m *View) ReplicationMode() string { return m.header.ClusterMode }

func (m *Machine) applyReplicationMode(x *entry.ReplicationMode) {
	// Without the stamp, a node that lags in the system group would bring an earlier mode back.
	outdated := x.AsOf < m.header.ModeAsOf
	isDefault := x.Definition == DefaultMode && m.has(feature.SynchronousPairs)
	invalid := x.Definition != "" && !isDefault && policies.CheckMode([]byte(x.Definition)) != nil
	if !m.has(feature.ClusterReplicationMode) || outdated || invalid {
		return
	}
	first := m.header.ClusterMode == ""
	m.header.ClusterMode = x.Definition
	m.header.ModeAsOf = x.AsOf
	m.touch(&m.header)
	if m.replaying {
		return
	}
	// A new group must not confirm alone just because the cluster's standby is away.
	l := &m.link
	alone := l.Confirms == entry.GateOff && !l.Guard.On()
	if first && alone && x.Standby != "" && m.clusterWaits() {
		l.Confirms = entry.GateUp
		l.ConfirmsFor = x.Standby
		l.ConfirmsWhy = "the other Raft groups wait for this standby"
	}
	m.linked(x.Kind(), "")
}

// ModePolicy returns the name and the pattern of the policy that sets a vhost's replication mode, or empty strings.
func (m *View) ModePolicy(vhost string) (name, pattern string) {
	if v := m.vhost[vhost]; v != nil {
		own, operator := v.modePolicies()
		for _, p := range []*policy{operator, own} {
			if _, ok := p.table().Get(policies.KeyConfirm); ok {
				return p.Name, p.Pattern
			}
		}
	}
	return "", ""
}

// SetsMode reports whether a policy can change its vhost's replication mode.
func (p PolicyInfo) SetsMode() bool {
	return p.ApplyTo == "vhost" && SetsMode(p.Definition)
}

// Waiting says whether a vhost's confirms wait for a standby now.
type Waiting struct {
	Waits bool
	// Alone is set if neither the cluster's mode nor automatic failover makes every group wait.
	Alone bool
}

// Waiting returns the Waiting of a vhost.
func (m *View) Waiting(vhost string) Waiting {
	waits := m.link.Confirms != entry.GateOff && slices.ContainsFunc(m.Confirms(), func(c Confirm) bool { return c.Vhost == vhost })
	return Waiting{Waits: waits, Alone: waits && !m.link.Guard.On() && !m.clusterWaits()}
}
