package node

import (
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/testing/mqtttest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

func TestAnMQTTClientAtAQuotaLearnsTheReasonAndLosesNothing(t *testing.T) {
	low := func(c *config.Config) {
		c.ParkedSessionsPerUserMax = 1
		c.MQTTWillsPerUserMax = 1
		c.MQTTRetainedPerUserMax = 1
	}
	withMQTT(t, low, func(t *testing.T, n *Node) {
		time.Sleep(2 * time.Second) // for the leader to propose the settings
		says := func(c *mqtttest.Client, setting string) {
			t.Helper()
			if !strings.Contains(c.Properties, setting) {
				t.Errorf("the reason %q does not name %s", c.Properties, setting)
			}
		}
		device := mqtttest.Options{ID: "device", Persistent: true}
		openMQTT(t, n, device).Subscribe("t", 1).Want("SUBACK 01").Send(mqtttest.Disconnect, "").Want("closed")
		time.Sleep(time.Second)
		says(mqtttest.Dial(t, n, mqtttest.Options{ID: "new", Persistent: true}).Want("CONNACK 97"), "parked-sessions-per-user-max")
		mqtttest.Dial(t, n, mqtttest.Options{Version: 4, ID: "new", Persistent: true}).Want("CONNACK 05")

		will := &mqtttest.Message{Topic: "gone", Payload: "x"}
		c := openMQTT(t, n, mqtttest.Options{Will: will})
		c.Publish(mqtttest.Message{Topic: "t", Payload: "kept", QoS: 1, Retain: true}).Want("PUBACK #1")
		says(c.Publish(mqtttest.Message{Topic: "u", Payload: "x", QoS: 1, Retain: true}).Want("PUBACK #1 97"), "mqtt-retained-per-user-max")
		says(mqtttest.Dial(t, n, mqtttest.Options{ID: "device", Will: will}).Want("CONNACK 97"), "mqtt-wills-per-user-max")
		device.Will = will
		mqtttest.Dial(t, n, device).Want("CONNACK present 00", "t q1 #1 kept")

		time.Sleep(5 * time.Second)
		_, status := nodetest.Ask(t, n, "/api/status")
		for _, limit := range []string{"parked sessions", "wills", "retained messages"} {
			if !strings.Contains(status, limit+" of a user in a vhost") {
				t.Errorf("the status does not report the limit of %s: %s", limit, status)
			}
		}
	})
}
