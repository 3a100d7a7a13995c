package management_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/testing/mqtttest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

func TestASlowDeletionOfRetainedMessagesReturnsInPartsThatAddUp(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		const retained = 1000
		n := start(t, withAllProtocols(settings(t, 1)))
		ready(t, n)
		device := mqtttest.Dial(t, n, mqtttest.Options{}).Want("CONNACK 00")
		for i := range retained {
			device.Publish(mqtttest.Message{Topic: fmt.Sprint("t/", i), Payload: "x", Retain: true})
		}
		device.Publish(mqtttest.Message{Topic: "last", QoS: 1}).Want("PUBACK #1")
		slow := n.Management().Watched(func() { time.Sleep(1500 * time.Millisecond) })
		for _, dry := range []bool{true, false} {
			x, sum, requests := api.RetainedSelection{Filter: "t/+"}, 0, 0
			for ; requests == 0 || x.After != ""; requests++ {
				part := must(slow.DeleteRetained(t.Context(), "guest", "/", x, dry))(t)
				sum += part.Messages
				x.After = part.Next
			}
			if sum != retained || requests < 3 {
				t.Errorf("dry run %t: %d requests have deleted %d messages", dry, requests, sum)
			}
		}
		if left := nodetest.VhostOf(t, n, "/").RetainedMessages; left != 0 {
			t.Errorf("%d messages are left", left)
		}
	})
}
