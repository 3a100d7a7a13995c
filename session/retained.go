package session

import (
	"cmp"
	"strings"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/topic"
	"github.com/understudy-mq/understudy/session/auth"
)

// Outside MQTT, reading retained messages needs the permissions of a subscription, except those on
// its queue. Deleting one needs the permissions of the empty publish that would delete it.

// MayListRetained returns why a user may not search retained messages, or "". It also sets or clears
// s.Narrow. The user may see those results that MayShowRetained allows.
func MayListRetained(a *auth.Access, s *core.RetainedSearch) string {
	if text := a.May(auth.Read, auth.Exchange, s.Exchange); text != "" {
		return text
	}
	if text := a.MayTopic(auth.Read, s.Exchange, topic.Key(cmp.Or(s.Filter, "#"))); text != "" {
		return text
	}
	text := mayReadWidely(a, s.Exchange, s.Filter)
	if text != "" && a.Remote().RecentFailure() != nil {
		return text
	}
	s.Narrow = text != ""
	return ""
}

// MayShowRetained reports whether a user may see a topic that a permitted search has found. A search
// without a filter also finds the topics that start with '$', which the permission for '#' does not
// cover.
func MayShowRetained(a *auth.Access, s *core.RetainedSearch, name string) bool {
	return s.Filter != "" || !strings.HasPrefix(name, "$") || a.MayTopic(auth.Read, s.Exchange, topic.Key(name)) == ""
}

// MayDeleteRetained returns why a user may not delete the retained message of a topic, or "".
func MayDeleteRetained(a *auth.Access, exchange, name string) string {
	if text := a.May(auth.Write, auth.Exchange, exchange); text != "" {
		return text
	}
	key := topic.Key(name)
	if text := a.MayTopic(auth.Write, exchange, key); text != "" || len(key) <= topic.KeyBytesMax {
		return text
	}
	return a.MayTopic(auth.Write, exchange, topic.Shorten(key))
}
