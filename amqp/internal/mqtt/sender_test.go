package mqtt

import (
	"testing"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/internal/mqtt/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/session"
)

func TestADeliveryWaitsWhileItsPacketIdIsInUse(t *testing.T) {
	s := &sender{connection: &connection{}, terms: terms{window: 10}}
	s.track(packetID(1), delivery{})
	if !s.hasRoom(65535) || s.hasRoom(65536) || packetID(65535) == 0 {
		t.Error("packet ids wrap around wrongly")
	}
}

func TestAnUnavailableNodeRefersItsClientsToOtherHosts(t *testing.T) {
	opts := &endpoint.Options{Referrals: func() []string { return []string{"b:5672", "[fd00::1]:5672"} }}
	s := &sender{connection: &connection{opts: opts}, terms: terms{version: wire.V5, packetBytes: wire.LargestPacket}}
	s.appendClose(errorOf(&session.Error{Code: core.CodeConnectionForced, Text: "draining"}))
	if p, _ := wire.Properties(s.buf[5:]).Get(wire.ServerReference); s.buf[3] != byte(wire.UseAnotherServer) ||
		string(p.Value) != "b [fd00::1]" {
		t.Errorf("the CONNACK is %q", s.buf)
	}
}
