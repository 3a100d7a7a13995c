package sidecartest

import (
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"
)

func TestALinkAtTheEndOfAStreamContinuesWhenItsResumeWaitsForAStandby(t *testing.T) {
	withSite(t, func(s *site) {
		s.addStandby(true)
		_, err := s.bystander().QueueDeclare("events", true, false, false, false, amqp.Table{"x-queue-type": "stream"})
		s.must(err)
		a := s.application10()
		events := a.receiver("events", amqp10.ReceiverOptions{Credit: 100})
		sender := a.sender("/queues/events", amqp10.SenderSettleModeUnsettled)
		for i, fault := range []func(){func() {}, s.restart, s.restart, s.switchOver} {
			time.Sleep(time.Second)
			fault()
			sender.send(i, i+1)
			events.accept(events.next(i))
		}
	})
}
