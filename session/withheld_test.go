package session

import (
	"testing"

	"github.com/understudy-mq/understudy/core/entry"
)

// Without the flag, the setting quorum-nack-counts would let a delivery limit drop unseen messages.
func TestAWithheldDeliveryIsRequeuedByTheBroker(t *testing.T) {
	f := &fakeGroup{}
	b := newBroker(f)
	b.SetHooks(Hooks{Withheld: func(uint64, uint64, func(uint16) bool) []Delivery { return []Delivery{{Channel: 2, Tag: 5}} }})
	s := attach(t, b, f, &fakeEndpoint{}, 9)
	s.Do(&entry.ChannelClose{Ref: entry.Ref{Channel: 2}})
	if err := s.Flush(); err != nil {
		t.Fatal(err)
	}
	if x, ok := f.commands[len(f.commands)-2].(*entry.Settle); !ok || x.Outcome != entry.Released|entry.ByBroker || x.Last != 5 {
		t.Errorf("the command before the close is %+v", x)
	}
}
