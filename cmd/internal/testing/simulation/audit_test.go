package simulation

import (
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
)

// auditor checks the replicas of one run of a node. It finds mistakes that all replicas share, which
// a comparison of their fingerprints cannot.
type auditor struct {
	process *process
	groups  *groups.Set
	standby map[uint64]bool // the groups that were standbys at the last look
}

// auditAll checks every replica of the node.
func (a *auditor) auditAll(when string) {
	for _, r := range a.groups.Locals() {
		a.audit(r.ID, when)
	}
}

// auditPromoted checks the replicas that were standbys at the last call, and no longer are.
func (a *auditor) auditPromoted() {
	for _, r := range a.groups.Locals() {
		standby, _, _ := r.State.Standing()
		if a.standby[r.ID] && !standby {
			a.audit(r.ID, "after its promotion")
		}
		a.standby[r.ID] = standby
	}
}

func (a *auditor) audit(group uint64, when string) {
	var err error
	standby := a.groups.Status(group).Standby
	a.groups.View(group, func(m *core.View) {
		if !standby || m.Link().Role != core.RolePrimary { // an initial snapshot has no fence until it is attached
			err = m.Audit()
		}
	})
	if err != nil {
		a.process.failf("breaks an invariant of group %d %s: %v", group, when, err)
	}
}
