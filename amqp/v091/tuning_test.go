package v091

import (
	"fmt"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

func TestTheHighestLimitsAllowEveryChannelButNoLargerMethod(t *testing.T) {
	g := newRig(t)
	g.opts.Tuning = endpoint.Tuning{FrameMax: 1 << 20}
	if got := fmt.Sprint(g.in(startOk("guest", "guest"))); !strings.Contains(got, "FrameMax=1048576") || strings.Contains(got, "65535") {
		t.Errorf("proposed %s", got)
	}
	g.in(tuneOk(0, 0, 0), connectionOpen("/"))
	for _, number := range []uint16{64, 2047, 2048, 65535} {
		want(t, "channel.open", g.in(frame(number, &wire.ChannelOpen{})))
		failed := &g.recv.shared.failed
		before := failed.has(number)
		failed.add(number)
		if before || !failed.has(number) {
			t.Errorf("channel %d has no bit of its own", number)
		}
	}
	if got := fmt.Sprint(g.in(raw(wire.FrameMethod, 1, make([]byte, frameMax+1)))); !strings.Contains(got, "at most 131072") {
		t.Errorf("a large method: %s", got)
	}
}
