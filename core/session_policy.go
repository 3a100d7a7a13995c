package core

import (
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/pattern"
)

// Session policies apply to connections. They give a named session to clients that request none,
// and set the options of those that do. The pattern is matched against the connection's name, or an
// AMQP 1.0 client's container-id.

// SessionPolicy holds the session settings that a vhost's policies give one connection. The zero
// value sets none.
type SessionPolicy struct {
	Policy   string   // name of the effective policy, "" for none
	Session  string   // source of the session key if the client gives none: "connection-name", "client-id" or ""
	Expiry   int64    // seconds, -1 if not set
	Dedup    string   // "off", "header", "message-id" or ""
	InFlight string   // "redeliver", "keep" or ""
	Headers  []string // additional headers that carry a deduplication id
	// Undecided names a policy that was skipped because its pattern reached the limit of backtracking.
	Undecided string
}

// SessionOverBudget, as SessionPolicy.Session, means that matching the connection's name against
// the policies reached the work limit. The field Policy names the policy at which it stopped. The
// connection is to be refused.
const SessionOverBudget = "over-budget"

// The keys of a session policy. keyUser restricts it to users whose name matches a pattern.
const (
	keySession      = "session"
	keyUser         = "session-user"
	keyExpiry       = "session-expiry"
	keyDedup        = "session-dedup"
	keyDedupHeaders = "session-dedup-headers"
	keyInFlight     = "session-inflight"
)

var sessionPolicyChecks = []struct {
	key   string
	check argumentCheck
}{
	{keySession, oneOf("invalid_session", "connection-name", "client-id")},
	{keyUser, checkPattern},
	{keyExpiry, checkNotNegative},
	{keyDedup, oneOf("invalid_session_dedup", "off", "header", "message-id")},
	{keyDedupHeaders, checkTexts},
	{keyInFlight, oneOf("invalid_session_inflight", "redeliver", "keep")},
}

func checkPattern(value any, t message.Table) string {
	text, ok := value.(string)
	if !ok {
		return unacceptable(value)
	}
	if _, err := pattern.Compile(text); err != nil {
		return err.Error()
	}
	return ""
}

// checkTexts accepts a string or an array of strings.
func checkTexts(value any, t message.Table) string {
	list, isList := value.([]any)
	if !isList {
		return checkText(value, t)
	}
	for _, x := range list {
		if wrong := checkText(x, t); wrong != "" {
			return wrong
		}
	}
	return ""
}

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
		counts := p.ApplyTo == "connections" && matches(p.pattern, connection) && matches(p.users, user)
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
	t := best.definition
	x := SessionPolicy{Policy: best.Name, Session: text(t, keySession), Expiry: none, Dedup: text(t, keyDedup),
		InFlight: text(t, keyInFlight), Headers: texts(t, keyDedupHeaders), Undecided: undecided}
	if value, ok := t.Get(keyExpiry); ok {
		x.Expiry, _ = message.Integer(value)
	}
	if one := text(t, keyDedupHeaders); one != "" {
		x.Headers = []string{one}
	}
	return x
}

// patternOf compiles the pattern under a key of a validated definition. A missing pattern matches
// everything.
func patternOf(t message.Table, key string) *pattern.Pattern {
	p, err := pattern.Compile(text(t, key))
	if err != nil {
		return new(pattern.Pattern)
	}
	return p
}

// precedes reports whether p wins over another session policy: an operator policy wins over an
// ordinary one, and otherwise the higher priority wins.
func (p *policy) precedes(other *policy) bool {
	if p.Operator != other.Operator {
		return p.Operator
	}
	return p.Priority > other.Priority
}
