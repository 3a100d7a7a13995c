//go:build assertions

package core

import "slices"

// excuses recounts a vhost's records of the broker's own delays.
func (a *audit) excuses(v *vhost) {
	waiting := uint32(0)
	v.sessions.each(func(s *session) {
		if s.WaitBegan != 0 {
			waiting++
			a.must(s.attached(), "session %d waits without a connection", s.ID)
		}
	})
	same(a, v.WaitingClients, waiting, "waiting clients of the vhost")

	held := 0
	v.eachDeferred(func(x *deferredCommand) {
		held += count(x.Held)
		a.must(!x.Held || (v.lines[x.Session][0] == x && slices.Contains(v.held, x)), "the held command of session %d", x.Session)
	})
	same(a, len(v.held), held, "held commands of vhost %d", v.Vhost)

	var sum overstays
	v.queues.each(func(q *queue) { sum.replace(0, q.slack().Overstay) })
	same(a, v.overstays, sum, "overstaying queues of vhost %d", v.Vhost)
}
