package mqtt

import (
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/internal/mqtt/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/session"
)

func TestADeliveryWaitsWhileItsPacketIdIsInUse(t *testing.T) {
	s := &sender{connection: &connection{}, terms: terms{window: 10}}
	s.track(packetID(1), delivery{})
	if !s.admit(&session.Event{Tag: 65535}) || s.admit(&session.Event{Tag: 65536}) || packetID(65535) == 0 {
		t.Error("packet ids wrap around wrongly")
	}
}

func TestEveryErrorOfASessionHasAReasonCodeOfItsPacket(t *testing.T) {
	const connack, disconnect = "\x80\x83\x87\x88\x97\x9c", "\x80\x83\x87\x8b\x8e\x97\x98\x9c\xa0"
	all := []session.Error{{Taken: true}, {Credential: true}, {Shutdown: true}, {Administrative: true}}
	for code := range core.Code(255) {
		all = append(all, session.Error{Code: code})
	}
	for _, e := range all {
		for allowed, accepted := range map[string]*session.Session{connack: nil, disconnect: {}} {
			s := &sender{connection: &connection{opts: &endpoint.Options{}}, session: accepted}
			s.terms = terms{version: wire.V5, packetBytes: wire.LargestPacket}
			s.appendClose(errorOf(&e))
			at := map[wire.Type]int{wire.Connack: 3, wire.Disconnect: 2}[wire.Type(s.buf[0])]
			if strings.IndexByte(allowed, s.buf[at]) < 0 {
				t.Errorf("%+v gives the packet %q", e, s.buf)
			}
		}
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
