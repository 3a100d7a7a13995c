package core_test

import (
	"fmt"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// unwrittenTo gives a session n no-ack deliveries that its node has not written.
func unwrittenTo(x *tenant, to entry.Ref, n int) {
	quorumQueue(x, nil)
	publishToFirst(x, n)
	x.each(n, func(int) entry.Command { return &entry.Get{Ref: to, Queue: nth(0), NoAck: true} })
}

func unwritten(x *tenant, n int) { unwrittenTo(x, ref, n) }

func TestEveryUnsentDeliveryBehindAnUnreadableOneReturns(t *testing.T) {
	for _, named := range []bool{false, true} {
		for _, end := range []bool{false, true} {
			t.Run(fmt.Sprint("named=", named, ",end=", end), func(t *testing.T) {
				x := newTenantOf(t, core.NewSlicing(1), entry.Level)
				var consumer entry.Ref
				x.sessions(1, named, func(r entry.Ref) []entry.Command {
					consumer = r
					return nil
				})
				unwrittenTo(x, consumer, 500)
				x.do(&entry.Unreadable{Ref: consumer, Tag: 11, End: end})
				x.wait(1000)
				if ready := x.ready(nth(0)); ready != 490 {
					t.Errorf("%d messages have returned, want 490", ready)
				}
			})
		}
	}
}
