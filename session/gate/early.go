package gate

import (
	"time"

	"github.com/understudy-mq/understudy/core/entry"
)

// earlySilence is the silence of a standby at which early answers stop. It exceeds silentAfter, because
// only one node hears an idle standby directly, and tells the others about every two seconds.
const earlySilence = 4 * time.Second

// StandbyHas reports whether a group's replies wait for a standby, and if so, whether a client may get an
// early answer that depends on the entries up to basis. It implements session.Options.StandbyHas.
//
// The vhost's mode does not matter: an answer that is declined here goes through the log, where the mode applies.
func (x *Gate) StandbyHas(id, basis uint64) (waits, has bool) {
	g := x.group(id)
	if g == nil || !g.on.Load() {
		return false, false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	// Under a guard, or while the mode is unknown, a standby may take over without what the answer has revealed.
	mayWait := g.link.Confirms != entry.GateOff || g.link.Guard.Holds() || g.unknown
	if !mayWait {
		return false, false
	}
	// A barrier that passed before the gate's last change does not show that the standby has the session's publishes.
	needed := position{index: max(basis, g.unmarked.index)}
	// The standby could otherwise lack the user or the permission that has allowed the step.
	needed.system, _ = x.o.System.Applied()
	// A silent standby may have been promoted. Its former primary would tell a polling client forever that a queue is empty.
	since := x.o.Now().Add(-earlySilence)
	present := x.heardAfter(g.link.ConfirmsFor, since) && (g.rival == "" || x.heardAfter(g.rival, since))
	return true, present && needed.within(g.covered())
}
