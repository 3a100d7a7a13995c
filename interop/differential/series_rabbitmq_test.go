//go:build interop

package differential

import (
	"fmt"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/internal/loopback"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// startRabbitMQVersion starts RabbitMQ 3.10 or 4.2. Only the latter serves STOMP, MQTT and AMQP 1.0, and checks
// its consumers' timeouts often.
func startRabbitMQVersion(t *testing.T, version string) (b target) {
	var r *harness.RabbitMQ
	if version == "3.10" {
		r = harness.StartRabbitMQ3(t)
	} else {
		free := loopback.Addresses(t, 2)
		b.stompAddress = free[0]
		b.mqttAddress = free[1]
		settings := fmt.Sprintf("stomp.listeners.tcp.1 = %s\nmqtt.listeners.tcp.1 = %s\n", b.stompAddress, b.mqttAddress)
		r = harness.StartConfiguredRabbitMQs(t, []string{settings}, "rabbitmq_stomp", "rabbitmq_mqtt")[0]
		check(t, r.Ctl("eval", "application:set_env(rabbit, channel_tick_interval, 500)."))
	}
	_, b.address, _ = strings.Cut(strings.TrimSuffix(r.URL, "/"), "@")
	b.admin = r.Admin
	b.setAlarm = func(a alarm, limit int64) error {
		return r.Ctl(append(strings.Fields(a.command), fmt.Sprint(limit))...)
	}
	return b
}

func TestSeriesMatchRabbitMQ(t *testing.T) {
	for _, version := range []string{"4.2", "3.10"} {
		t.Run(version, func(t *testing.T) {
			rabbit := startRabbitMQVersion(t, version)
			for _, s := range everySeries {
				if s.version == version {
					t.Run(s.name, func(t *testing.T) { s.compareWith(t, rabbit) })
				}
			}
		})
	}
}

func (s series) compareWith(t *testing.T, rabbit target) {
	if *record {
		s.record(t, rabbit, s.each)
		return
	}
	node := s.startNode(t)
	s.each(func(seed uint64) {
		if text := s.difference(t, node, rabbit, seed, &reach{}); text != "" {
			t.Errorf("case %d:\n%s", seed, text)
		}
	})
}
