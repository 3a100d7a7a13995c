//go:build assertions

package core

import "github.com/understudy-mq/understudy/core/internal/ledger"

// service checks that no consumer with credit waits while there is a message for it.
func (a *audit) service(q *queue) {
	for c := range q.consumers.all() {
		if c.Claim || c.channel.Dead || q.Behind || !c.credit() || (q.set.SingleActive && q.Active != c.Number && c.Owed == 0) {
			continue
		}
		if c.Owed > 0 {
			c.channel.flight.Each(func(tag uint64, r *ledger.Record) {
				a.must(a.m.fenceHolds() || q.vhost.tearingDown() || q.vhost.partial() ||
					!owedTo(c, r), "queue %s: %s is owed %d and has credit", q.Name, c.Tag, tag)
			})
			continue
		}
		if q.set.Quorum && q.set.SingleActive && c.InFlight > 0 && q.outranks(c) {
			continue
		}
		a.must(c.Turn != 0 || q.vhost.tearingDown() || q.vhost.partial(), "queue %s: %s has credit and no turn", q.Name, c.Tag)
		if q.ready.Len() == 0 || a.m.fenceHolds() || q.Paused || q.vhost.MoveOf != 0 || q.vhost.tearingDown() {
			continue
		}
		if q.grouped() {
			a.groupsServe(c)
			continue
		}
		r := q.ready.Top().Head()
		fitting, _ := q.nextFitting()
		tooLarge := fitting == nil && q.first != nil
		expires := q.expiresAt(&r)
		a.must(tooLarge || (expires != 0 && expires <= a.m.header.Stamp), "queue %s: %s waits with credit for #%d", q.Name, c.Tag, r.Number)
	}
}
