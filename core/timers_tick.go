package core

import (
	"cmp"
	"slices"

	"github.com/understudy-mq/understudy/internal/feature"
)

// A Tick does a bounded amount of background work, so that a mass expiry does not stall the group.
// The rest stays due for the next Tick. Each vhost with due work gets a turn with an equal share, and
// is charged for it.

// applyTick runs due timers, frees purged messages, and applies deferred commands.
func (m *Machine) applyTick() {
	m.noteCheck()
	m.drained()
	if m.has(feature.SharedTicks) {
		m.takeTurns()
	} else {
		m.runTimers(&m.returns, &m.timers, slices.ContainsFunc(m.behind, (*vhost).holdsTimers))
		m.drain()
	}
	m.workOff()
}

func (v *vhost) holdsTimers() bool { return v.timerHolds > 0 }

// runTimers runs the due timers of two heaps, unless they are held for deferred work. It requeues
// all due deliveries before it delivers any, so that they are redelivered in queue order.
func (m *Machine) runTimers(returns, others *timers, held bool) {
	m.begin()
	for o := m.nextDue(returns, held); o != nil; o = m.nextDue(returns, held) {
		m.cascade = 0
		o.due(m)
		m.schedule(o)
	}
	m.serve()
	for o := m.nextDue(others, held); o != nil; o = m.nextDue(others, held) {
		m.begin()
		at := o.timing().At
		if o.home().inBurst() {
			m.horizon = others.Second()
		}
		o.due(m)
		m.serve()
		m.schedule(o)
		if keepsPlace := m.horizon != 0 && o.timing().At > at && !m.turnSpent(); !keepsPlace {
			m.yield(o)
		}
		m.horizon = 0
	}
}

// nextDue returns the next due object of a heap. It returns nil if there is none, if the work budget
// is spent, or if the timers are held.
func (m *Machine) nextDue(h *timers, held bool) timed {
	due := h.Len() > 0 && h.Earliest().At <= m.header.Stamp
	if !due || m.turnSpent() || held {
		return nil
	}
	m.dueLeft--
	return h.Earliest().Owner
}

func (m *Machine) turnSpent() bool { return m.dueLeft <= 0 || m.sliceSpent() || m.commandSpent() }

// allowance is an amount of background work.
type allowance struct {
	steps  int
	dues   int // timers and expiries
	clears int // purged messages, and objects of deleted vhosts
}

// takeTurns divides a Tick's allowance among the vhosts that have due work. A second round divides
// the unused part among those that have not finished.
func (m *Machine) takeTurns() {
	m.endCommand() // the Tick's own work is charged to no vhost
	left := allowance{m.budget.slice, m.bounds.dues, m.bounds.clears}
	shared := m.takeRound(&left)
	if shared && min(left.steps, left.dues, left.clears) > 0 {
		m.takeRound(&left)
	}
	m.dueLeft = left.dues
	m.clearLeft = left.clears
}

// takeRound gives each vhost with due work one turn, and subtracts the work from left. It reports
// whether there were several such vhosts.
func (m *Machine) takeRound(left *allowance) (shared bool) {
	vhosts := m.dueVhosts()
	n := len(vhosts)
	if n == 0 {
		return false
	}
	const duesMin = 2 // a queue's timer, and one of its messages
	share := allowance{m.turnSteps(left.steps, n), max(left.dues/n, duesMin), max(left.clears/n, 1)}
	for i := 0; i < n && m.budget.slice-left.steps < m.turnsStepsMax(); i++ {
		used := m.takeTurn(vhosts[(m.firstTurn()+i)%n], share)
		left.steps -= used.steps
		left.dues -= used.dues
		left.clears -= used.clears
	}
	return n > 1
}

// takeTurn does one vhost's background work, charges the vhost, and returns the work done.
func (m *Machine) takeTurn(v *vhost, share allowance) (used allowance) {
	m.ceded = m.budget.slice - share.steps
	m.dueLeft = share.dues
	m.clearLeft = share.clears
	made := v.Messages + v.Delayed
	m.runTimers(&v.returns.Heap, &v.timers.Heap, v.holdsTimers())
	// Only a turn that has moved messages counts. Otherwise queues that expire together would postpone each other for ever.
	if v.Messages+v.Delayed != made && m.isDue(&v.timers.Proxy) {
		v.noteLag(&m.context, 0)
	}
	if _, draining := searchVhost(m.draining, v.Vhost); draining {
		m.drainVhost(v)
	}
	used = allowance{m.steps, share.dues - m.dueLeft, share.clears - m.clearLeft}
	m.ceded = 0
	m.payer = v
	m.endCommand()
	return used
}

// dueVhosts returns the vhosts that have due timers or memory to free, by number.
func (m *Machine) dueVhosts() []*vhost {
	vhosts := slices.Clone(m.draining)
	add := func(t *timer) { vhosts = append(vhosts, t.Owner.home()) }
	m.returns.EachDue(m.header.Stamp, add)
	m.timers.EachDue(m.header.Stamp, add)
	slices.SortFunc(vhosts, func(a, b *vhost) int { return cmp.Compare(a.Vhost, b.Vhost) })
	return slices.Compact(vhosts)
}

// firstTurn returns a number that chooses the vhost with which a Tick starts. It varies with the
// timestamp, so that no vhost starves if a Tick cannot reach all.
func (m *Machine) firstTurn() int { return int(mix(uint64(m.header.Stamp), mixC) >> 33) }

// turnSteps returns the share of each of n vhosts in a number of steps.
func (m *Machine) turnSteps(steps, n int) int {
	const stepsMin = 1000 // enough for any work to advance
	return max(steps/n, min(stepsMin, m.budget.slice))
}

// turnsStepsMax returns the work after which a Tick begins no further turn. It is more than one
// vhost can use, even with deliveries or a message that exceed its share.
func (m *Machine) turnsStepsMax() int { return m.budget.command + m.budget.slice }
