package session

import (
	"cmp"
	"errors"
	"math"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/internal/feature"
)

// noteRead remembers the first delivery whose message no replica can supply, and returns err. The endpoint
// then ends its connection, unless another attempt succeeds.
func (s *Session) noteRead(e *Event, err error) error {
	switch first := s.unreadable.Load(); {
	case first == nil && e.Kind != core.EffectReturned && errors.Is(err, damage.ErrNoCopy):
		s.unreadable.CompareAndSwap(nil, &entry.Unreadable{Ref: entry.Ref{Channel: e.Channel}, Tag: cmp.Or(e.Tag, math.MaxUint64)})
	case first != nil && err == nil && first.Channel == e.Channel && first.Tag == e.Tag:
		s.unreadable.Store(nil)
	}
	return err
}

// reportUnreadable keeps the attachment's last command from counting against the session's deliveries, if a
// damaged disk is its cause.
func (s *Session) reportUnreadable(last entry.Addressed) {
	if first := s.unreadable.Load(); first != nil && s.reaches(feature.UnreadableDeliveries) {
		s.catchUp()
		s.appendCommand(&entry.Unreadable{Ref: first.Ref, Tag: first.Tag, End: last.Kind() == entry.KindEnd})
	}
}
