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

func TestADeletionOfRetainedMessagesKeepsToItsPreview(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		n := start(t, withAllProtocols(settings(t, 1)))
		ready(t, n)
		device := mqtttest.Dial(t, n, mqtttest.Options{}).Want("CONNACK 00")
		retain := func(topics ...string) {
			for _, topic := range topics {
				device.Publish(mqtttest.Message{Topic: topic, Payload: "x", Retain: true})
			}
			device.Publish(mqtttest.Message{Topic: "last", QoS: 1}).Want("PUBACK #1")
		}
		retain("t/1", "t/2", "t/3")
		x := api.RetainedSelection{Filter: "t/+"}
		x.Preview = must(n.Management().DeleteRetained(t.Context(), "guest", "/", x, true))(t).Preview
		retain("t/2", "t/4")
		for range 2 {
			if got := must(n.Management().DeleteRetained(t.Context(), "guest", "/", x, false))(t); got.Total != 2 {
				t.Errorf("the result is %+v, want a total of 2", got)
			}
		}
		if left := nodetest.VhostOf(t, n, "/").RetainedMessages; left != 2 {
			t.Errorf("%d messages are left, want the 2 later ones", left)
		}
	})
}
