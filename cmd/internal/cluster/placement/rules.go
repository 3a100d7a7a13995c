package placement

import (
	"slices"

	"github.com/understudy-mq/understudy/core/pattern"
)

const (
	// Parameter is the name of the global parameter that holds the rules.
	Parameter = "placement"
	// DefaultRule is the name of the rule for vhosts that match no other one.
	DefaultRule = "default"

	defaultReplicas = 3
)

// The values of Rule.Sync.
const (
	SyncDisk      = "disk"
	SyncConfirmed = "confirmed"
	SyncMemory    = "memory"
)

// Class is a durability class. It says what a confirm promises.
type Class string

// The durability classes.
const (
	Durable   Class = "durable"   // synced to the disks of a majority
	Confirmed Class = "confirmed" // as Durable, but deliveries and most replies do not wait for the sync
	Memory    Class = "memory"    // written by a majority, and synced soon after
	Single    Class = "single"    // synced to one node's disk
)

// Rule says where its groups live, and which new vhosts go to them.
type Rule struct {
	Name     string
	Vhosts   string   // a pattern; empty in the default rule
	Groups   int      // 0 in a default rule that states no number
	Replicas int      // 1, 3 or 5
	Zones    []string // the zones for replicas; empty means all
	Leaders  []string // zones for the leaders; empty means all
	Sync     string

	vhosts         *pattern.Pattern
	replicasStated bool // if false, a cluster of one or two nodes also meets the rule
}

// Class returns the durability class of the rule's groups.
func (r Rule) Class() Class {
	switch {
	case r.Replicas == 1:
		return Single
	case r.Sync == SyncMemory:
		return Memory
	case r.Sync == SyncConfirmed:
		return Confirmed
	}
	return Durable
}

// Rules are sorted by name. Without a default rule among them, that rule has three durable replicas
// in any zones.
type Rules []Rule

// For returns the rule of a new vhost: the first one that matches, or the default rule.
func (rs Rules) For(vhost string) Rule {
	for _, r := range rs {
		if r.vhosts != nil && r.vhosts.MatchString(vhost) {
			return r
		}
	}
	return rs.Named(DefaultRule)
}

// Named returns the rule with a name, or the default rule if there is none.
func (rs Rules) Named(name string) Rule {
	for _, name := range []string{name, DefaultRule} {
		if i := slices.IndexFunc(rs, func(r Rule) bool { return r.Name == name }); i >= 0 {
			return rs[i]
		}
	}
	return Rule{Name: DefaultRule, Replicas: defaultReplicas, Sync: SyncDisk}
}
