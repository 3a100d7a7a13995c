package core

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A name is matched against all policies once, when its queue or exchange is declared. A changed
// policy is later compared with each object's current one, in slices if there are many objects.
// From feature.StoredPolicyChoice on, rows name their policies, so a restart matches no patterns.

// chosen is the policy and the operator policy that apply to a queue or exchange; either may be
// nil.
type chosen struct{ policy, operator *policy }

func (c *chosen) of(operator bool) **policy {
	if operator {
		return &c.operator
	}
	return &c.policy
}

// chosenRow stores the names of an object's policy and operator policy, from
// feature.StoredPolicyChoice on.
type chosenRow struct{ Policy, OperatorPolicy string }

func (c *chosenRow) code(coder *codec.Coder) {
	coder.Text(&c.Policy)
	coder.Text(&c.OperatorPolicy)
}

// recordChosen stores the policies' names in a row, and reports whether that changed it.
func (v *vhost) recordChosen(row *chosenRow, c chosen) bool {
	names := chosenRow{c.policy.nameOf(), c.operator.nameOf()}
	if !v.has(feature.StoredPolicyChoice) || *row == names {
		return false
	}
	*row = names
	return true
}

// ranking is a vhost's policies, or its operator policies, in descending priority.
type ranking []*policy

func byRank(a, b *policy) int {
	return cmp.Or(cmp.Compare(b.Priority, a.Priority), cmp.Compare(a.Name, b.Name))
}

func (v *vhost) rankingOf(operator bool) *ranking {
	if operator {
		return &v.operatorRanking
	}
	return &v.ranking
}

// subject is a queue, exchange or vhost that policies are matched against.
type subject struct {
	name   string
	target string         // the ApplyTo that names its kind
	of     settings.Types // 0 if the subject is not a queue
}

func queueSubject(name string, of settings.Types) subject { return subject{name, of.Target(), of} }
func exchangeSubject(name string) subject                 { return subject{name: name, target: "exchanges"} }
func (v *vhost) subject() subject                         { return subject{name: v.Name, target: "vhost"} }

func (q *queue) subject() subject {
	switch {
	case q.set.Stream:
		return queueSubject(q.Name, settings.Stream)
	case q.set.Quorum:
		return queueSubject(q.Name, settings.Quorum)
	}
	return queueSubject(q.Name, settings.Classic)
}

// applies reports whether a policy can apply to a queue, exchange or vhost, ignoring its pattern.
// It cannot if it has a key that the queue's type does not support.
func (p *policy) applies(s subject, level uint64) bool {
	if feature.PoliciesByQueueType.In(level) && p.parsed.Unsupported&s.of != 0 {
		return false
	}
	if feature.DirectReplyQueues.In(level) && isReplies(s.name) {
		return false
	}
	switch p.ApplyTo {
	case s.target:
		return true
	case "all":
		return s.target != "vhost"
	case "queues":
		return s.of != 0
	}
	return false
}

// matches reports whether a policy matches a queue, exchange or vhost, and counts the work in
// steps. It gives up beyond limit.
func (v *vhost) matches(p *policy, s subject, limit int) (yes bool, steps int) {
	if !p.applies(s, v.header.Level) {
		return false, stepsVisit
	}
	if yes, steps = p.parsed.Pattern.Evaluate(s.name, limit); p.parsed.Pattern.GaveUp(steps) {
		v.noteLimit(&v.reached.PatternSteps, "policy", p.Name)
	}
	return yes, steps
}

// choose finds the policies that apply to a queue, exchange or vhost. The result is incomplete if
// the work, in steps, exceeds limit.
func (v *vhost) choose(s subject, limit int) (c chosen, steps int) {
	for _, list := range [...]ranking{v.ranking, v.operatorRanking} {
		steps += c.chooseFrom(v, list, s, limit-steps)
	}
	return c, steps
}

func (c *chosen) chooseFrom(v *vhost, list ranking, s subject, limit int) (steps int) {
	for i := 0; i < len(list) && steps <= limit; i++ {
		yes, n := v.matches(list[i], s, limit-steps)
		steps += n
		if yes {
			*c.of(list[i].Operator) = list[i]
			break
		}
	}
	return steps
}

// ownPolicies returns the policies that apply to the vhost itself. It uses cached matches, because
// nodes call it often.
func (v *vhost) ownPolicies() (own, operator *policy) {
	first := func(list ranking) *policy {
		if at := slices.IndexFunc(list, func(p *policy) bool { return p.ofVhost }); at >= 0 {
			return list[at]
		}
		return nil
	}
	return first(v.ranking), first(v.operatorRanking)
}

// matchOwn matches the vhost's name against policies, and returns the work done in steps.
func (v *vhost) matchOwn(policies ...*policy) (steps int) {
	for _, p := range policies {
		yes, n := v.matches(p, v.subject(), math.MaxInt)
		p.ofVhost = yes
		steps += n
	}
	return steps
}

// chooseForNew finds the policies of a queue or exchange that is being declared, or a refusal.
// changed says that a policy change in progress will not visit the new object, and must be applied
// to it now.
func (m *Machine) chooseForNew(v *vhost, s subject, changed bool) (c chosen, code Code, text string) {
	limit, steps := m.messageSteps(), 0
	if m.standIn.copying {
		limit = math.MaxInt
	}
	for _, operator := range [...]bool{false, true} {
		list := *v.rankingOf(operator)
		if changed && v.change.operator == operator {
			list = v.change.ranking
		}
		steps += c.chooseFrom(v, list, s, limit-steps)
	}
	m.steps += steps
	if steps > limit {
		m.work.Refused++
		return c, CodePreconditionFailed,
			fmt.Sprintf("matching the name '%s' against the policies of vhost '%s' exceeds the work limit of %d steps: "+
				"use a shorter name, or fewer or simpler patterns", s.name, v.Name, limit)
	}
	return c, CodeOK, ""
}

// rollout is the progress of a policy change that spans several entries. Its command stays first in
// the vhost's policyLine, and the policy is listed only when the change is complete.
type rollout struct {
	Changing     bool
	NextQueue    uint32 // queues with a lower id have the change
	NextExchange string // after all queues, the exchanges with a lower name have the change
	NextRank     uint32 // where matching the next object resumes; policies of an earlier rank do not match it
}

const allQueues = math.MaxUint32

func (r *rollout) code(c *codec.Coder) {
	c.Bool(&r.Changing)
	c.U32(&r.NextQueue)
	c.Text(&r.NextExchange)
	c.U32(&r.NextRank)
}

func (r *rollout) passedQueue(id uint32) bool      { return id < r.NextQueue }
func (r *rollout) passedExchange(name string) bool { return name < r.NextExchange }

// policyChange is a policy that is made, replaced or deleted.
type policyChange struct {
	operator  bool
	old, next *policy // either may be nil
	ranking   ranking // the ranking after the change
}

// changeOf returns the change that a command asks for; nil if it asks for none, or is invalid.
func (v *vhost) changeOf(cmd entry.Command) *policyChange {
	c, name := &policyChange{}, ""
	switch x := cmd.(type) {
	case *entry.PolicyDelete:
		c.operator = x.Operator
		name = x.Name
	case *entry.PolicySet:
		p, err := newPolicy(v.Vhost, x, v.header.Level)
		if err != nil || p.parsed.Level() > v.header.Level {
			return nil
		}
		c.operator = x.Operator
		name = x.Name
		c.next = p
	}
	if c.old = v.policyNamed(name, c.operator); c.old == nil && c.next == nil {
		return nil
	}
	c.ranking = slices.DeleteFunc(slices.Clone(*v.rankingOf(c.operator)), func(p *policy) bool { return p == c.old })
	if c.next != nil {
		at, _ := slices.BinarySearchFunc(c.ranking, c.next, byRank)
		c.ranking = slices.Insert(c.ranking, at, c.next)
	}
	return c
}

func (v *vhost) policyNamed(name string, operator bool) *policy {
	if at, ok := v.searchPolicy(name, operator); ok {
		return v.policies[at]
	}
	return nil
}

// applyPolicyChange applies a PolicySet or PolicyDelete, or continues one that was too large for
// one entry.
func (m *Machine) applyPolicyChange(vhost string, cmd entry.Command) {
	v := m.vhost[vhost]
	if m.resumed != nil {
		v = m.resumed.vhost
	}
	if v == nil || (!v.Changing && (v.Deleted || !m.acceptsSetting(v, cmd))) {
		return
	}
	if m.payer = v; !v.Changing {
		if v.change = v.changeOf(cmd); v.change == nil {
			return
		}
		m.steps += stepsObject + len(v.policies) + v.change.next.compileSteps()
		if !v.change.old.sameAs(v.change.next) {
			m.recordSetting(v, cmd)
		}
	}
	if v.change.old.sameAs(v.change.next) { // the same policy was proposed again, so nothing changes
		m.regate(v.change.old, cmd.Kind())
		m.regate(v.change.next, cmd.Kind())
		v.change = nil
		return
	}
	if v.Changing = !m.rollOut(v); !v.Changing {
		m.finishChange(v, cmd.Kind())
	} else if m.unfinished = true; m.resumed == nil {
		m.deferCommand(v, deferredRow{Session: policyLine, Command: entry.Append(nil, cmd)})
	}
	m.touch(v)
}

// finishChange updates the vhost's list of policies once a change has reached all objects.
func (m *Machine) finishChange(v *vhost, kind entry.Kind) {
	m.countTopology()
	c := v.change
	m.fx.outdated = true
	*v.rankingOf(c.operator) = c.ranking
	v.change = nil
	v.rollout = rollout{}
	if old := c.old; old != nil {
		at, _ := v.searchPolicy(old.Name, old.Operator)
		v.policies = slices.Delete(v.policies, at, at+1)
		if old.gone = true; c.next != nil { // the row is overwritten
			c.next.stored, old.stored = old.stored, false
		}
		m.touch(old)
		m.regateChanged(v, old, kind)
	}
	if p := c.next; p != nil {
		at, _ := v.searchPolicy(p.Name, p.Operator)
		v.policies = slices.Insert(v.policies, at, p)
		m.steps += v.matchOwn(p)
		m.touch(p)
		m.regateChanged(v, p, kind)
	}
}

// rollOut applies the pending policy change to further queues and exchanges, and reports whether it
// has reached all.
func (m *Machine) rollOut(v *vhost) bool {
	timeout := int64(consumerTimeout)
	begun := m.steps
	defer func() { m.recheckTimeouts(v, timeout) }()
	for q := range v.queuesFrom(v.NextQueue) {
		if q.ID != v.NextQueue {
			v.NextQueue = q.ID
			v.NextRank = 0
		}
		changed, done := v.rematch(&m.context, q.subject(), &q.chosen, begun)
		if !done {
			return false
		}
		if changed {
			timeout = min(timeout, q.reconfigure(&m.context))
			m.reportQueuePolicy(q)
		}
	}
	if v.NextQueue != allQueues {
		v.NextQueue = allQueues
		v.NextRank = 0
	}
	for at, _ := v.searchExchange(v.NextExchange); at < len(v.exchanges); at++ {
		x := v.exchanges[at]
		if x.Name != v.NextExchange {
			v.NextExchange = x.Name
			v.NextRank = 0
		}
		changed, done := v.rematch(&m.context, exchangeSubject(x.Name), &x.chosen, begun)
		if !done {
			return false
		}
		if changed {
			m.reconfigureExchange(v, x)
		}
	}
	return true
}

// rematch applies the policy change in progress to one queue or exchange. done is false if the work
// budget ran out. begun is the step count at which this portion of the change started.
func (v *vhost) rematch(cx *context, s subject, c *chosen, begun int) (changed, done bool) {
	change := v.change
	spent := func() bool { return cx.steps > begun && cx.sliceSpent() }
	matches := func(p *policy) bool {
		yes, steps := v.matches(p, s, math.MaxInt)
		cx.steps += steps
		return yes
	}
	current := c.of(change.operator)
	if *current == nil || *current != change.old { // only the new policy can displace the current one
		if spent() {
			return false, false
		}
		cx.steps += stepsVisit
		if p := change.next; p != nil && (*current == nil || byRank(p, *current) < 0) && matches(p) {
			*current, changed = p, true
		}
		return changed, true
	}
	for ; !spent(); v.NextRank++ {
		if int(v.NextRank) >= len(change.ranking) {
			*current = nil
			return true, true
		}
		if p := change.ranking[v.NextRank]; matches(p) {
			*current = p
			return true, true
		}
	}
	return false, false
}

// reconfigure applies a queue's changed policies at once. It returns the shortest acknowledgement
// timeout that its deliveries in flight may now have.
func (q *queue) reconfigure(cx *context) (timeout int64) {
	v, counted := q.vhost, q.set.MaxBytes != none
	cx.steps += stepsObject + len(q.Arguments)
	if v.recordChosen(&q.chosenRow, q.chosen) {
		cx.touch(q)
	}
	if !v.configure(q) {
		return consumerTimeout
	}
	if q.set.MaxBytes != none && !counted && !cx.has(feature.CheapByteLimit) {
		cx.steps += q.ready.Len()
	}
	q.use(cx)
	cx.touch(q)
	q.await(cx)
	if q.stream != nil {
		cx.touch(q.stream)
	}
	if q.Unacked > 0 {
		return cx.header.timeoutOf(q, nil)
	}
	return consumerTimeout
}

func (m *Machine) reconfigureExchange(v *vhost, x *exchange) {
	m.steps += stepsObject + len(x.Arguments)
	if v.recordChosen(&x.chosenRow, x.chosen) {
		m.touch(x)
	}
	v.configureExchange(x)
	m.cacheChanged(v, x.Cache)
}

// matchAnew matches all objects of a vhost against its policies again, after a new feature level
// has changed the rules.
func (m *Machine) matchAnew(v *vhost) {
	v.matchOwn(v.policies...)
	timeout := int64(consumerTimeout)
	for q := range v.queues.all() {
		q.chosen, _ = v.choose(q.subject(), math.MaxInt)
		timeout = min(timeout, q.reconfigure(&m.context))
	}
	for _, x := range v.exchanges {
		x.chosen, _ = v.choose(exchangeSubject(x.Name), math.MaxInt)
		m.reconfigureExchange(v, x)
	}
	m.recheckTimeouts(v, timeout)
}

// recordAllChosen stores the names of their policies in the rows of a vhost's queues and exchanges.
func (v *vhost) recordAllChosen(cx *context) {
	for q := range v.queues.all() {
		if v.recordChosen(&q.chosenRow, q.chosen) {
			cx.touch(q)
		}
	}
	for _, x := range v.exchanges {
		if v.recordChosen(&x.chosenRow, x.chosen) {
			cx.touch(x)
		}
	}
}

// linkPolicies finishes loading a vhost's policies: it ranks them, and assigns them to queues and
// exchanges.
func (v *vhost) linkPolicies() error {
	for _, p := range v.policies {
		list := v.rankingOf(p.Operator)
		*list = append(*list, p)
	}
	v.matchOwn(v.policies...)
	slices.SortFunc(v.ranking, byRank)
	slices.SortFunc(v.operatorRanking, byRank)
	if l := v.lines[policyLine]; l != nil && v.Changing {
		cmd, _, _ := entry.Next(l[0].Command) // cannot fail: loading has decoded the command
		v.change = v.changeOf(cmd)
	}
	if v.Changing != (v.change != nil) || (!v.Changing && v.rollout != (rollout{})) {
		return fmt.Errorf("%w: vhost '%s' has an unfinished policy change, but its command is missing", ErrRow, v.Name)
	}
	for q := range v.queues.all() {
		q.chosen = v.chosenBefore(q.subject(), q.chosenRow, v.passedQueue(q.ID))
	}
	for _, x := range v.exchanges {
		x.chosen = v.chosenBefore(exchangeSubject(x.Name), x.chosenRow, v.passedExchange(x.Name))
	}
	return nil
}

// chosenBefore returns the policies that a loaded queue or exchange had before the restart. changed
// says that a policy change in progress has already reached the object.
func (v *vhost) chosenBefore(s subject, row chosenRow, changed bool) (c chosen) {
	if !v.has(feature.StoredPolicyChoice) {
		c, _ = v.choose(s, math.MaxInt)
		return c
	}
	c = chosen{v.policyNamed(row.Policy, false), v.policyNamed(row.OperatorPolicy, true)}
	if changed && v.change.next != nil {
		if p := v.change.next; (!p.Operator && p.Name == row.Policy) || (p.Operator && p.Name == row.OperatorPolicy) {
			*c.of(p.Operator) = p
		}
	}
	return c
}
