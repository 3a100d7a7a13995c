package core

import (
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/pattern"
)

// Session policies are policies that apply to connections: they give sessions to clients that ask
// for none, and terms to those that do. The pattern is over the connection's name (or an AMQP 1.0
// client's container-id).

// SessionPolicy is what a vhost's policies say for one connection. The zero value says nothing.
type SessionPolicy struct {
	Policy   string   // name of the one that counts, "" for none
	Session  string   // what names the session of a client that names none: "connection-name" or "client-id"; "" for nothing
	Expiry   int64    // seconds, -1 where it says nothing
	Dedup    string   // "off", "header", "message-id" or ""
	InFlight string   // "redeliver", "keep" or ""
	Headers  []string // that carry a dedup id, beside the broker's own
	// Undecided names a policy that was skipped because its pattern reached the limit of backtracking.
	Undecided string
}

// SessionOverBudget is the Session of a SessionPolicy that is not known, because matching the
// connection's name reached the work limit at that Policy. The connection is to be refused.
const SessionOverBudget = "over-budget"

// The keys of a session policy. KeyUser narrows it to users whose name matches its pattern.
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

// checkTexts takes a text, or a list of them.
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

// SessionPolicy finds the policy for a connection of a user's: of those that match both the one
// with the highest priority, an operator policy before all others.
func (m *Machine) SessionPolicy(vhost, user, connection string) SessionPolicy {
	v := m.vhost[vhost]
	if v == nil {
		return SessionPolicy{Expiry: none}
	}
	var best *policy
	undecided, gaveUp := "", false
	left := m.budget.message // the group applies nothing meanwhile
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
		if best == nil || p.Operator && !best.Operator || p.Operator == best.Operator && p.Priority > best.Priority {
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

// patternOf is the pattern that a checked definition has for a key; where there is none, one that
// matches everything.
func patternOf(t message.Table, key string) *pattern.Pattern {
	p, err := pattern.Compile(text(t, key))
	if err != nil {
		return new(pattern.Pattern)
	}
	return p
}
