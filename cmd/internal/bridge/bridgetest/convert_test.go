package bridgetest

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest/launch"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

var seed = flag.Uint64("seed", 1, "seed of the random messages")

type random struct{ *rand.Rand }

func oneOf[T any](r random, choices ...T) T { return choices[r.IntN(len(choices))] }

func (r random) text() string {
	return oneOf(r, "", "abc", "größe", "a/b c", strings.Repeat("x", 200))
}

func (r random) body() []byte {
	return bytes.Repeat([]byte{byte(r.Int())}, oneOf(r, 0, 1, 300, 300, 200_000))
}

func (r random) table(depth int) (t message.Table) {
	for i := range 1 + r.IntN(4) {
		value := oneOf[any](r, nil, true, int8(-1), uint8(1), int16(-2), uint16(2), int32(-3), uint32(3), int64(-4), float32(.5), 1.5,
			message.Decimal{Scale: 1, Value: 5}, message.Timestamp(7), r.text(), []byte{0, 255}, []any{"a", int32(1)})
		if depth > 0 && r.IntN(4) == 0 {
			value = r.table(depth - 1)
		}
		t = append(t, message.Field{Key: fmt.Sprint(oneOf(r, "x-k", "k"), 9-i), Value: value})
	}
	return t
}

func (r random) message091() bridge.Raw {
	return bridge.Raw{Body: r.body(), Properties: message.AppendProperties(nil, &message.Properties{
		Set:             message.Property(r.Uint32()) &^ 3,
		ContentType:     "text/plain",
		ContentEncoding: oneOf(r, "", "gzip"),
		Headers:         message.AppendTable(nil, r.table(2)),
		DeliveryMode:    uint8(1 + r.IntN(2)),
		Priority:        uint8(r.IntN(10)),
		CorrelationID:   r.text(),
		ReplyTo:         oneOf(r, "replies", "a/b"),
		Expiration:      "900000",
		MessageID:       oneOf(r, "id", "urn:uuid:00000000-0000-0000-0000-000000000001"),
		Timestamp:       1e9,
		Type:            r.text(),
		UserID:          "guest",
		AppID:           r.text(),
		ClusterID:       "c",
	})}
}

func (r random) simple() any {
	return oneOf[any](r, nil, true, uint8(1), int16(-2), uint32(3), uint64(4), int64(-5),
		1.5, amqp10.Char('ß'), amqp10.Timestamp(1234), amqp10.UUID{1},
		amqp10.Binary("abc"), amqp10.Symbol("s"), r.text())
}

func (r random) id() any {
	return oneOf[any](r, nil, uint64(7), amqp10.UUID{2}, amqp10.Binary("abc"), "id", strings.Repeat("i", 300))
}

func (r random) message10() (m bridge.Raw) {
	maybe := func(s amqp10.Section, value any) {
		if r.IntN(4) > 0 {
			m.Body = amqp10.AppendSection(m.Body, s, value)
		}
	}
	maybe(amqp10.SectionHeader, amqp10.List{r.IntN(2) == 0, uint8(r.IntN(10)), oneOf[any](r, nil, uint32(900_000))})
	maybe(amqp10.SectionMessageAnnotations, amqp10.Map{
		{Key: amqp10.Symbol("x-a"), Value: r.simple()},
		{Key: amqp10.Symbol("x-b"), Value: amqp10.List{r.simple()}},
	})
	maybe(amqp10.SectionProperties,
		amqp10.List{r.id(), amqp10.Binary("guest"), "to", r.text(), "/queues/replies", r.id(), amqp10.Symbol("a/b"), nil, nil,
			amqp10.Timestamp(1e12), r.text()})
	maybe(amqp10.SectionApplicationProperties, amqp10.Map{{Key: "z", Value: r.simple()}, {Key: "a", Value: "b"}})
	switch r.IntN(4) {
	case 0:
		m.Body = amqp10.AppendSection(m.Body, amqp10.SectionValue, r.simple())
	case 1:
		m.Body = append(m.Body, "\x00\x53\x76\xd0\x00\x00\x00\x09\x00\x00\x00\x01\x70\x00\x00\x00\x01"...) // a sequence in wide encodings
	default:
		for range 1 + r.IntN(2) {
			m.Body = amqp10.AppendSection(m.Body, amqp10.SectionData, amqp10.Binary(r.body()))
		}
	}
	maybe(amqp10.SectionFooter, amqp10.Map{{Key: amqp10.Symbol("x-sum"), Value: r.simple()}})
	return m
}

// content returns a message without the annotations that name its queue. An AMQP 1.0 header
// without a priority means 4, which the broker writes out for a message published over AMQP 1.0.
func content(t *testing.T, protocol string, m bridge.Raw) string {
	if protocol != "amqp10" {
		return fmt.Sprintf("%q %q", m.Properties, m.Body)
	}
	var h amqp10.Head
	if err := amqp10.ParseHead(m.Body, &h); err != nil {
		t.Fatal(err)
	}
	header, _ := amqp10.Parse(h.Header)
	if fields := header.(amqp10.List); fields[1] == nil {
		fields[1] = uint8(4)
	}
	annotations, _ := amqp10.Parse(h.MessageAnnotations)
	own := amqp10.Map{}
	for _, p := range annotations.(amqp10.Map) {
		if p.Key != amqp10.Symbol("x-routing-key") {
			own = append(own, p)
		}
	}
	return fmt.Sprintf("%#v %#v %q", header, own, m.Body[h.Bare:])
}

func startNode(t *testing.T) *node.Node {
	t.Helper()
	n := launch.Node(t, nodetest.Settings(t, 1))
	nodetest.Ready(t, n)
	return n
}

func TestAMessageReadThroughAShovelEqualsTheMessageReadDirectly(t *testing.T) {
	const messages = 40
	n := startNode(t)
	ctx, cancel := context.WithTimeout(t.Context(), 4*nodetest.Timeout)
	defer cancel()
	uri := "amqp://guest:guest@" + nodetest.Address(n, "amqp")
	r := random{rand.New(rand.NewPCG(*seed, 0))}
	for from, generate := range []func() bridge.Raw{r.message091, r.message10} {
		for _, to := range []string{"amqp091", "amqp10"} {
			from := []string{"amqp091", "amqp10"}[from]
			name := from + "-" + to
			for range messages {
				m := generate()
				for _, queue := range []string{name + ".direct", name + ".from"} {
					if err := bridge.SendRaw(ctx, uri, from, queue, m); err != nil {
						t.Fatalf("%s: %v", queue, err)
					}
				}
			}
			nodetest.Call(t, n, "PUT", "/api/queues/%2F/"+name+".to", `{"durable":true}`, 201)
			nodetest.Call(t, n, "PUT", "/api/parameters/shovel/%2F/"+name,
				fmt.Sprintf(`{"value":{"src-uri":%q,"src-protocol":%q,"src-queue":"%s.from",`+
					`"src-address":"/queues/%[3]s.from","dest-uri":%[1]q,"dest-protocol":%[4]q,"dest-queue":"%[3]s.to","dest-address":"/queues/%[3]s.to"}}`, uri, from, name, to), 201)
			var read [2][]bridge.Raw
			var err error
			for i, queue := range []string{name + ".direct", name + ".to"} {
				if read[i], err = bridge.ReceiveRaw(ctx, uri, to, queue, messages); err != nil {
					t.Fatalf("%s: %v", queue, err)
				}
			}
			for i := range messages {
				if direct, shovelled := content(t, to, read[0][i]), content(t, to, read[1][i]); direct != shovelled {
					t.Errorf("%s, message %d (-args -seed %d):\ndirect    %.900s\nshovelled %.900s", name, i, *seed, direct, shovelled)
				}
			}
		}
	}
}
