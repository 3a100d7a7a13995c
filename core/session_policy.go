package core

import (
	"github.com/understudy-mq/understudy/core/internal/policies"
	"github.com/understudy-mq/understudy/core/pattern"
)

// Session policies apply to connections. They give a named session to clients that request none,
// and set the options of those that do. The pattern is matched against the connection's name, or an
// AMQP 1.0 client's container-id.

// SessionOverBudget, as SessionPolicy.Session, means that matching the connection's name against
// the policies reached the work limit. The field Policy names the policy at which it stopped. The
// connection is to be refused.
const SessionOverBudget = "over-budget"

// SessionPolicy returns the highest-priority policy that matches both the user and the connection's
// name. Operator policies take precedence.
func (m *View) SessionPolicy(vhost, user, connection string) SessionPolicy {
	v := m.vhost[vhost]
	if v == nil {
		return SessionPolicy{Expiry: none}
	}
	var best *policy
	undecided, gaveUp := "", false
	left := m.budget.message // bounded, because the query blocks the group
	matches := func(p *pattern.Pattern, name string) bool {
		yes, steps := p.Evaluate(name, left)
		left, gaveUp = left-steps, p.GaveUp(steps)
		return yes
	}
	for _, p := range v.policies {
		counts := p.ApplyTo == "connections" && matches(p.parsed.Pattern, connection) && matches(p.parsed.Users, user)
		if left < 0 {
			return SessionPolicy{Policy: p.Name, Session: SessionOverBudget, Expiry: none}
		}
		if gaveUp {
			undecided, gaveUp = p.Name, false
		}
		if !counts {
			continue
		}
		if best == nil || p.precedes(best) {
			best = p
		}
	}
	if best == nil {
		return SessionPolicy{Expiry: none, Undecided: undecided}
	}
	x := policies.SessionOf(best.parsed.Definition)
	x.Policy = best.Name
	x.Undecided = undecided
	return x
}

// precedes reports whether p wins over another session policy: an operator policy wins over an
// ordinary one, and otherwise the higher priority wins.
func (p *policy) precedes(other *policy) bool {
	if p.Operator != other.Operator {
		return p.Operator
	}
	return p.Priority > other.Priority
}
