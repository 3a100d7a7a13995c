package policies

import (
	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/pattern"
)

// Session holds the session settings that a vhost's policies give one connection. The zero
// value sets none.
type Session struct {
	Policy   string   // name of the effective policy, "" for none
	Session  string   // source of the session key if the client gives none: "connection-name", "client-id" or ""
	Expiry   int64    // seconds, -1 if not set
	Dedup    string   // "off", "header", "message-id" or ""
	InFlight string   // "redeliver", "keep" or ""
	Headers  []string // additional headers that carry a deduplication id
	// Undecided names a policy that was skipped because its pattern reached the limit of backtracking.
	Undecided string
}

// The keys of a session policy. KeyUser restricts it to users whose name matches a pattern.
const (
	keySession      = "session"
	KeyUser         = "session-user"
	keyExpiry       = "session-expiry"
	keyDedup        = "session-dedup"
	keyDedupHeaders = "session-dedup-headers"
	keyInFlight     = "session-inflight"
)

var sessionPolicyChecks = []struct {
	key   string
	check settings.Check
}{
	{keySession, settings.OneOf("invalid_session", "connection-name", "client-id")},
	{KeyUser, checkPattern},
	{keyExpiry, settings.CheckNotNegative},
	{keyDedup, settings.OneOf("invalid_session_dedup", "off", "header", "message-id")},
	{keyDedupHeaders, checkTexts},
	{keyInFlight, settings.OneOf("invalid_session_inflight", "redeliver", "keep")},
}

func checkPattern(value any, t message.Table) string {
	text, ok := value.(string)
	if !ok {
		return settings.Unacceptable(value)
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
		return settings.CheckText(value, t)
	}
	for _, x := range list {
		if wrong := settings.CheckText(x, t); wrong != "" {
			return wrong
		}
	}
	return ""
}

// SessionOf returns the session settings of a validated definition.
func SessionOf(t message.Table) Session {
	x := Session{Session: t.Text(keySession), Expiry: settings.None, Dedup: t.Text(keyDedup),
		InFlight: t.Text(keyInFlight), Headers: t.Texts(keyDedupHeaders)}
	if value, ok := t.Get(keyExpiry); ok {
		x.Expiry, _ = message.Integer(value)
	}
	if one := t.Text(keyDedupHeaders); one != "" {
		x.Headers = []string{one}
	}
	return x
}

// patternOf compiles the pattern under a key of a validated definition. A missing pattern matches
// everything.
func patternOf(t message.Table, key string) *pattern.Pattern {
	p, err := pattern.Compile(t.Text(key))
	if err != nil {
		return new(pattern.Pattern)
	}
	return p
}
