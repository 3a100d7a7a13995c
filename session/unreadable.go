package session

import (
	"errors"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/damage"
)

// ReadFailed records that the endpoint ends its connection because Content has returned err. If a damaged
// disk is the cause, no delivery counts as failed, and the no-ack deliveries that were not reported with
// Written return to their queues. It is safe from any goroutine.
func (s *Session) ReadFailed(err error) {
	if errors.Is(err, damage.ErrNoCopy) {
		s.unreadable.Store(true)
	}
}

// reportUnreadable keeps the attachment's last command from counting against the session's deliveries, if a
// damaged disk is its cause.
func (s *Session) reportUnreadable(last entry.Addressed) {
	if s.unreadable.Load() {
		s.catchUp()
		s.appendCommand(&entry.Unreadable{End: last.Kind() == entry.KindEnd})
	}
}
