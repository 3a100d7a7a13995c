package sidecartest

import (
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

func TestResentPublishesOutlastAnAlarmOfThePromotedStandby(t *testing.T) {
	for name, dies := range map[string]bool{"the application dies": true, "the sidecar closes the connection": false} {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(s *site) {
				s.addStandby(false)
				a := s.application().declare("q")
				s.must(a.Confirm(false))
				time.Sleep(time.Second)
				s.failOver(func() {
					if !dies {
						s.must(a.Publish("", "missing", true, false, amqp.Publishing{})) // the standby misses the return
					}
					a.publish("q", 0, 5)
					time.Sleep(lag)
					s.relay.set(cutAll)
				})
				if dies {
					_ = a.socket.Close()
				}
				s.setAlarm(true)
				s.relay.set(nil)
				time.Sleep(20 * time.Second)
				s.setAlarm(false)
				s.awaitSessions(0)
				s.wantNumbers("q", 0, 5)
			})
		})
	}
}
