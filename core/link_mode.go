package core

import (
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A vhost's replication mode comes from its operator policy, else from its policy, and else from the cluster.

// DefaultMode is the entry.ReplicationMode.Definition of a pair whose operator has chosen no mode. It is sync. Confirms
// wait for a lost standby without a limit, or for automatic failover's time.
const DefaultMode = "default"

var modeKeys = []string{policyConfirm, policyMaxLag, policyOnLoss}

// SetsMode reports whether a policy's definition has a key of the replication mode.
func SetsMode(definition []byte) bool {
	t, _ := message.ParseTable(definition) // an invalid table has no keys
	return slices.ContainsFunc(modeKeys, modeSources{t}.has)
}

// MayWeakenMode reports whether a policy's definition says anything of the replication mode but that it is synchronous.
func MayWeakenMode(definition []byte) bool {
	t, _ := message.ParseTable(definition) // an invalid table has no keys
	return slices.ContainsFunc(t, func(f message.Field) bool {
		return slices.Contains(modeKeys, f.Key) && (f.Key != policyConfirm || f.Value != "sync")
	})
}

// modeSources has the definitions from which a vhost takes the keys of its replication mode, in descending precedence.
type modeSources []message.Table

func (s modeSources) get(key string) (any, bool) {
	for _, t := range s {
		if value, ok := t.Get(key); ok {
			return value, true
		}
	}
	return nil, false
}

func (s modeSources) has(key string) bool {
	_, ok := s.get(key)
	return ok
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
		keys := modeSources{p.table()}
		if p.ofVhost && keys.has(policyConfirm) {
			return p
		}
		if p.ofVhost && chosen == nil && slices.ContainsFunc(modeKeys, keys.has) {
			chosen = p
		}
	}
	return chosen
}

// modeSources leaves the cluster's keys out if a policy sets the mode. The cluster's link-on-loss could otherwise
// weaken a policy that relies on the default.
func (v *vhost) modeSources(cluster message.Table) modeSources {
	own, operator := v.modePolicies()
	sources := modeSources{operator.table(), own.table()}
	if sources.has(policyConfirm) {
		return sources
	}
	return append(sources, cluster)
}

func (m *View) clusterMode() message.Table {
	if m.header.ClusterMode == DefaultMode {
		return message.Table{{Key: policyConfirm, Value: ConfirmSync.String()}}
	}
	return m.chosenMode()
}

// chosenMode is clusterMode without DefaultMode, in whose place automatic failover has defaults of its own.
func (m *View) chosenMode() message.Table {
	if m.header.ClusterMode == DefaultMode {
		return nil
	}
	t, _ := message.ParseTable([]byte(m.header.ClusterMode)) // applyReplicationMode has checked it
	return t
}

// clusterWaits reports whether the cluster's mode makes confirms wait for a standby.
func (m *View) clusterWaits() bool {
	return modeSources{m.clusterMode()}.confirm("").Mode != ConfirmAsync
}

// ReplicationMode returns the Definition of the group's entry.ReplicationMode.
func (m *View) ReplicationMode() string { return m.header.ClusterMode }

// CheckReplicationMode returns an error unless a field table is a valid entry.ReplicationMode.Definition.
func CheckReplicationMode(definition []byte) error {
	t, err := message.ParseTable(definition)
	if err != nil {
		return err
	}
	for _, f := range t {
		if !slices.Contains(modeKeys, f.Key) {
			return fmt.Errorf("unknown key '%s': the keys are %s, %s and %s", f.Key, policyConfirm, policyMaxLag, policyOnLoss)
		}
	}
	if _, ok := t.Get(policyConfirm); !ok {
		return fmt.Errorf("the key '%s' is missing", policyConfirm)
	}
	return checkConfirm(t)
}

func (m *Machine) applyReplicationMode(x *entry.ReplicationMode) {
	// Without the stamp, a node that lags in the system group would bring an earlier mode back.
	outdated := x.AsOf < m.header.ModeAsOf
	isDefault := x.Definition == DefaultMode && m.has(feature.SynchronousPairs)
	invalid := x.Definition != "" && !isDefault && CheckReplicationMode([]byte(x.Definition)) != nil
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
			if _, ok := p.table().Get(policyConfirm); ok {
				return p.Name, p.Pattern
			}
		}
	}
	return "", ""
}

// SetsMode reports whether a policy can change its vhost's replication mode.
func (p PolicyInfo) SetsMode() bool {
	t, _ := message.ParseTable(p.Definition) // it parsed when the policy was set
	return p.ApplyTo == "vhost" && slices.ContainsFunc(modeKeys, modeSources{t}.has)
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
