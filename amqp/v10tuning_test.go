package amqp_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/amqp"
	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
)

func TestAMQP10AnnouncesAndEnforcesTheConfiguredTuning(t *testing.T) {
	for frame, refusal := range map[uint32]string{8192: "8 to 8192", 1 << 20: "more than 131072"} {
		_, _, address := serve(t, func(o *amqp.Options) {
			o.Endpoint.Tuning = endpoint.Tuning{Heartbeat: 10 * time.Minute, FrameMax: frame}
		})
		c := connectRaw10(t, address, opened())
		if open := expect[wire.Open](c); open.MaxFrameSize != frame || open.IdleTimeOut.Value != 300_000 {
			t.Errorf("announced %+v", open)
		}
		c.send(0, &wire.Attach{Name: strings.Repeat("x", 128<<10)})
		if got := fmt.Sprint(errorIn(t, expect[wire.Close](c).Error)); !strings.Contains(got, refusal) {
			t.Errorf("a large attach with frames of %d bytes: %s", frame, got)
		}
	}
}
