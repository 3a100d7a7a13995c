package session

import (
	"maps"
	"slices"
	"sync"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/topic"
	"github.com/understudy-mq/understudy/session/auth"
)

// topics lists a subscriber session's subscriptions, so that one that loses its topic permission can be found.
type topics struct {
	mu      sync.Mutex
	byName  map[string]source
	cleared auth.Revision // the last revision of the permissions that revoked none
}

// source is what a subscription reads.
type source struct{ exchange, key string }

// sourceOfSubscription uses the widest key that a subscription's filter matches.
func sourceOfSubscription(x *entry.Subscription) source {
	if filter := topic.FilterOf(x.Name); x.Options&entry.OptionNarrow == 0 {
		return source{x.Exchange, topic.Filter{Text: filter}.WideKey()}
	}
	return source{x.Exchange, x.Key}
}

// Subscribed notes a subscription that is in force. It is safe from any goroutine.
func (s *Session) Subscribed(x *entry.Subscription) {
	if s.access == nil {
		return
	}
	from := sourceOfSubscription(x)
	s.topics.mu.Lock()
	if s.topics.byName == nil {
		s.topics.byName = map[string]source{}
	}
	s.topics.byName[x.Name] = from
	s.topics.mu.Unlock()
	// The search after a change of permissions misses a subscription that is on its way through the log.
	if text := s.access.StillPermits(auth.Read, from.exchange, from.key); text != "" {
		go func() {
			defer panics.Recover(s.group.o.Logger, panics.Connection, nil)
			s.group.whileAttached(s, func() { s.group.expel(s, &Error{Code: core.CodeAccessRefused, Text: text}) })
		}()
	}
}

// Unsubscribed notes the end of a subscription. It is safe from any goroutine.
func (s *Session) Unsubscribed(name string) {
	s.topics.mu.Lock()
	defer s.topics.mu.Unlock()
	delete(s.topics.byName, name)
}

// revoked returns why the user may no longer read one of the subscriptions, or "".
func (l *topics) revoked(a *auth.Access) string {
	var sources []source
	revision := a.Revision()
	l.mu.Lock()
	if l.cleared != revision {
		sources = slices.Collect(maps.Values(l.byName))
	}
	l.mu.Unlock()
	for _, from := range sources {
		if text := a.StillPermits(auth.Read, from.exchange, from.key); text != "" {
			return text
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cleared = revision
	return ""
}
