package session

import (
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
)

// Delivery identifies a delivery within its session.
type Delivery struct {
	Channel  uint16
	Tag      uint64
	Consumer string // "" for a get
}

// releaseWithheld requeues the deliveries that still wait for a standby on channels that are about
// to close. The client never saw them, so they must not count toward a delivery limit: otherwise a
// client that times out and reconnects while the standby is away would destroy messages. A named
// session keeps its deliveries for its next connection.
func (s *Session) releaseWithheld(on func(channel uint16) bool) {
	if s.group.o.Withheld == nil || s.grant.Named || s.exact != nil {
		return
	}
	list := s.group.o.Withheld(s.home.Group, s.ID(), on)
	cancelled := map[Delivery]bool{}
	for _, d := range list { // cancel first, or the consumers would get the requeued messages again
		if d.Tag = 0; d.Consumer != "" && !cancelled[d] {
			cancelled[d] = true
			s.Do(&entry.Cancel{Ref: entry.Ref{Channel: d.Channel}, Tag: d.Consumer, NoWait: true})
		}
	}
	for _, d := range slices.Backward(list) {
		s.Settle(d.Channel, entry.Released|entry.ByBroker, false, d.Tag, d.Tag)
	}
}
