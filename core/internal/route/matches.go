package route

import (
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/selector"
)

// Matches reports whether a message with these fields satisfies a selector, as it would a
// binding's.
func Matches(s *selector.Selector, fields message.Table) (matches, gaveUp bool) {
	h := headers{read: func() message.Table { return fields }}
	h.open()
	matches, _, gaveUp = s.Decide(h.named)
	return matches, gaveUp
}
