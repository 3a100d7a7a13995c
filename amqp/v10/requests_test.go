package v10

import (
	"bytes"
	"testing"

	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// Another connection reuses the read buffer while a request is in progress. Its bytes must not leak
// into the response.
func TestAResponseSaysNothingOfOtherClients(t *testing.T) {
	g, address := newRig(t), amqp10.Append(nil, managementAddress)
	for _, x := range []wire.Composite{
		&wire.Attach{Name: "m", Handle: 2, Target: wire.Append(nil, &wire.Target{Address: address})},
		&wire.Attach{Name: "m", Handle: 3, Receiver: true, Source: wire.Append(nil, &wire.Source{Address: address})},
	} {
		g.Input(wire.AppendFrame(nil, wire.TypeAMQP, 0, x))
		g.exchange(t)
	}
	links := g.receiver.sessions[0].links
	links[2].granted.Store(1)
	request := amqp10.AppendSection(nil, amqp10.SectionProperties, amqp10.List{amqp10.Binary("the first"), nil, "/nothing", "GET"})
	request = append(request, emptyBody...)
	buffer, at := wire.BeginFrame(nil, wire.TypeAMQP, 0)
	buffer = wire.Append(buffer, &wire.Transfer{
		Handle:        2,
		DeliveryID:    wire.Some(0),
		DeliveryTag:   []byte("tag"),
		MessageFormat: wire.Some(0),
	})
	buffer = append(wire.FinishFrame(buffer, at, len(request)), request...)
	g.Input(buffer)
	copy(buffer, bytes.Repeat([]byte("secret"), len(buffer)))
	g.exchange(t)
	responses := g.sender.links[links[3].channel].responses
	if len(responses) != 1 {
		t.Fatalf("%d responses", len(responses))
	}
	if b := responses[0].Record; !bytes.Contains(b, []byte("the first")) || bytes.Contains(b, []byte("secret")) {
		t.Errorf("the response is %q", b)
	}
}
