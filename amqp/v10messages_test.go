package amqp_test

import (
	"bytes"
	"fmt"
	"reflect"
	"strings"
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp"
	wire091 "github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// sections10 encodes a message: sections and their values.
func sections10(parts ...any) (b []byte) {
	for i := 0; i < len(parts); i += 2 {
		b = amqp10.Append(b, amqp10.Described{Descriptor: uint64(parts[i].(amqp10.Section)), Value: parts[i+1]})
	}
	return b
}

func pairs10(pairs ...any) (m amqp10.Map) {
	for i := 0; i < len(pairs); i += 2 {
		m = append(m, amqp10.Pair{Key: pairs[i], Value: pairs[i+1]})
	}
	return m
}

// Covers a problem reported in rabbitmq/rabbitmq-server#9277, #12571; rabbitmq/rabbitmq-amqp1.0#21;
// smallrye/smallrye-reactive-messaging#806; minghuaw/fe2o3-amqp#382
func TestMessagesAreDeliveredWithTheBytesOfTheirSender(t *testing.T) {
	sizes := pairs10()
	for _, n := range []int{0, 1, 250, 251, 252, 253, 254, 255, 256, 257} {
		text := strings.Repeat("x", n)
		sizes = append(sizes,
			pairs10("s"+fmt.Sprint(n), text, "l"+fmt.Sprint(n), amqp10.List{text}, "m"+fmt.Sprint(n),
				pairs10("k", text), "a"+fmt.Sprint(n), amqp10.Array{text})...)
	}
	header, own := amqp10.SectionHeader, amqp10.SectionMessageAnnotations
	data := amqp10.SectionData
	sequence := amqp10.SectionSequence
	value := amqp10.SectionValue
	for name, x := range map[string]struct {
		message []byte
		over091 string // the body that an AMQP 0-9-1 client sees; "" if it stays encoded
	}{
		"data":          {sections10(data, amqp10.Binary("abc")), "abc"},
		"three of data": {sections10(data, amqp10.Binary("a"), data, amqp10.Binary(""), data, amqp10.Binary("bc")), "abc"},
		"null":          {sections10(value, nil), ""},
		"a text":        {sections10(value, "text"), ""},
		"a map":         {sections10(value, sizes), ""},
		"a list":        {sections10(value, amqp10.List{uint8(1), amqp10.Symbol("x")}), ""},
		"two sequences": {sections10(sequence, amqp10.List{"a"}, sequence, amqp10.List{}), ""},
		"empty sections": {sections10(header, amqp10.List{}, amqp10.SectionDeliveryAnnotations, pairs10(),
			own, pairs10(), amqp10.SectionProperties, amqp10.List{}, amqp10.SectionApplicationProperties,
			pairs10(), data, amqp10.Binary("x"), amqp10.SectionFooter, pairs10()), "x"},
		"values of sizes": {sections10(amqp10.SectionApplicationProperties,
			pairs10("long", strings.Repeat("y", 5000)), data, amqp10.Binary("x")), "x"},
		"annotations": {sections10(own,
			pairs10(amqp10.Symbol("x-list"), amqp10.Array{int32(1), int32(2)}, amqp10.Symbol("mine"), sizes),
			data, amqp10.Binary("x")), "x"},
		"ids": {sections10(amqp10.SectionProperties, amqp10.List{
			amqp10.UUID{1},
			amqp10.Binary("guest"),
			"to",
			"subject",
			"r",
			uint64(1 << 40),
		}, data, amqp10.Binary("x")), "x"},
	} {
		t.Run(name, func(t *testing.T) {
			_, _, address := serve(t, nil)
			c := connectRaw10(t, address, &wire.Open{ContainerID: "raw", MaxFrameSize: 512}).begin()
			c.publishes(0, "q", 0)
			for id := range uint32(2) {
				c.transfer(&wire.Transfer{DeliveryID: wire.Some(id), DeliveryTag: []byte{1}}, x.message)
				c.accepted(id, id)
			}
			c.consumes(1, "q")
			c.credit(1, 0, 1, nil)
			_, got, whole := c.received()
			var sent amqp10.Head
			if err := amqp10.ParseHead(x.message, &sent); err != nil {
				t.Fatal(err)
			}
			if !bytes.Equal(whole[got.Bare:], x.message[sent.Bare:]) {
				t.Errorf("%x came back as %x", x.message[sent.Bare:], whole[got.Bare:])
			}
			if sent.MessageAnnotations != nil {
				was, _ := amqp10.Parse(sent.MessageAnnotations)
				is, _ := amqp10.Parse(got.MessageAnnotations)
				if all := is.(amqp10.Map); !reflect.DeepEqual(append(amqp10.Map{}, all[:len(was.(amqp10.Map))]...), was) {
					t.Errorf("annotations %v came back as %v", was, is)
				}
			}
			d, ok, err := channel(t, dial(t, address)).Get("q", true)
			if err != nil || !ok {
				t.Fatal(ok, err)
			}
			want, kind := x.over091, ""
			if want == "" {
				want, kind = string(x.message), "amqp-1.0"
			}
			if string(d.Body) != want || d.Type != kind || d.DeliveryMode != 1 {
				t.Errorf("over 0-9-1 comes %q of type %q, mode %d", d.Body, d.Type, d.DeliveryMode)
			}
		})
	}
}

// A malformed message ends only its own link. See rabbitmq/rabbitmq-server#14389.
func TestMalformedMessagesEndTheirLink(t *testing.T) {
	properties := sections10(amqp10.SectionProperties, amqp10.List{"id"})
	body := data10("x")
	for name, x := range map[string]struct {
		message   []byte
		condition amqp10.Symbol
	}{
		"sections out of order": {append(append([]byte{}, properties...),
			append(sections10(amqp10.SectionHeader, amqp10.List{}), body...)...), "amqp:decode-error"},
		"a section twice":          {append(append([]byte{}, properties...), append(properties, body...)...), "amqp:decode-error"},
		"properties behind a body": {append(append([]byte{}, body...), properties...), "amqp:decode-error"},
		"a map of three":           {append([]byte{0, 0x53, 0x74, 0xc1, 4, 3, 0x40, 0x40, 0x40}, body...), "amqp:decode-error"},
		"a size beyond the end":    {[]byte{0, 0x53, 0x75, 0xa0, 9, 1}, "amqp:decode-error"},
		"a text that is not UTF-8": {append(sections10(amqp10.SectionApplicationProperties, pairs10("k", "\xff")), body...),
			"amqp:decode-error"},
		"values 500 deep": {append(append([]byte{0, 0x53, 0x74}, bytes.Repeat([]byte{0, 0x40}, 500)...), body...),
			"amqp:decode-error"},
		"half a name": {append([]byte("\x00\xa3\x09amqp:data\xa0\x01x"), body...), "amqp:decode-error"},
		"copies to a number": {append(sections10(amqp10.SectionMessageAnnotations, pairs10(amqp10.Symbol("x-cc"), uint32(1))),
			body...), "amqp:invalid-field"},
		"more than is taken": {data10(strings.Repeat("x", 2000)), "amqp:link:message-size-exceeded"},
	} {
		t.Run(name, func(t *testing.T) {
			_, _, address := serve(t, func(o *amqp.Options) { o.Endpoint.MaxMessageBytes = 1500 })
			c := connectRaw10(t, address, opened()).begin()
			c.publishes(0, "q", 0)
			c.publishes(1, "other", 0)
			c.transfer(&wire.Transfer{DeliveryID: wire.Some(0), DeliveryTag: []byte{1}}, x.message)
			if e := errorIn(t, expect[wire.Detach](c).Error); e.Condition != x.condition {
				t.Errorf("it ends with %+v", e)
			}
			c.message(1, 1, "x")
			c.accepted(1, 1)
		})
	}
}

func TestALinkSaysTheLargestMessageThatItTakes(t *testing.T) {
	_, _, address := serve(t, func(o *amqp.Options) { o.Endpoint.MaxMessageBytes = 1500 })
	c := connectRaw10(t, address, opened()).begin()
	c.send(0, &wire.Attach{Name: "l", Source: terminus(&wire.Source{}), Target: terminus(&wire.Target{Address: address10("q")})})
	if a := expect[wire.Attach](c); a.MaxMessageSize != 1500 {
		t.Errorf("it takes %d octets", a.MaxMessageSize)
	}
}

// Covers a problem reported in rabbitmq/rabbitmq-server#13798, #10623, #8680
func TestMessagesOf091ComeToClientsOf10(t *testing.T) {
	_, _, address := serve(t, nil)
	ch := channel(t, dial(t, address))
	declare(t, ch, "dead")
	if _, err := ch.QueueDeclare("q", false, false, false, false, amqp091.Table{
		"x-max-length":              0,
		"x-dead-letter-exchange":    "",
		"x-dead-letter-routing-key": "dead",
	}); err != nil {
		t.Fatal(err)
	}
	section := string(sections10(amqp10.SectionValue, "v"))
	for _, p := range []amqp091.Publishing{
		{
			Headers:   amqp091.Table{"long": strings.Repeat("ü", 200), "octets": "\xff\xfe", "x-own": amqp091.Table{"a": int32(1)}},
			MessageId: "\xff",
			AppId:     "\xff",
			Type:      "\xff",
			Body:      []byte("x"),
		},
		{Type: "amqp-1.0", Body: []byte(section)},
		{Type: "amqp-1.0", Body: []byte("these are no sections")},
	} {
		if err := ch.Publish("", "q", false, false, p); err != nil {
			t.Fatal(err)
		}
	}
	c := connectRaw10(t, address, opened()).begin()
	c.consumes(0, "dead")
	c.credit(0, 0, 3, nil)
	parsed := func(b []byte) amqp10.Map {
		t.Helper()
		value, err := amqp10.Parse(b)
		if err != nil {
			t.Fatalf("%x: %v", b, err)
		}
		return value.(amqp10.Map)
	}
	for i, want := range []string{string(data10("x")), section, string(data10("these are no sections"))} {
		_, h, whole := c.received()
		if got := string(whole[h.Body:]); got != want {
			t.Errorf("message %d comes with %q, want %q", i, got, want)
		}
		deaths, _ := parsed(h.MessageAnnotations).Get("x-opt-deaths")
		if list, _ := deaths.(amqp10.Array); len(list) != 1 {
			t.Errorf("its deaths are %v", deaths)
		}
		if i > 0 {
			continue
		}
		want := pairs10("long", strings.Repeat("ü", 200), "octets", amqp10.Binary("\xff\xfe"))
		if got := parsed(h.ApplicationProperties); len(got) != 2 || !equalPairs(got, want) {
			t.Errorf("its properties are %v, want %v", got, want)
		}
		list, err := amqp10.Parse(h.Properties)
		if err != nil || !reflect.DeepEqual(list.(amqp10.List)[0], amqp10.Binary("\xff")) {
			t.Errorf("its ids are %v, %v", list, err)
		}
	}
}

func equalPairs(got, want amqp10.Map) bool {
	for _, p := range want {
		if v, _ := got.Get(p.Key.(string)); !reflect.DeepEqual(v, p.Value) {
			return false
		}
	}
	return true
}

// Covers a problem reported in rabbitmq/rabbitmq-server#10568
func TestDurableMessagesAreSoOver091(t *testing.T) {
	_, _, address := serve(t, nil)
	c := connectRaw10(t, address, opened()).begin()
	c.publishes(0, "q", 0)
	ch := channel(t, dial(t, address))
	for id, x := range []struct {
		header []byte
		want   uint8
	}{{nil, 1}, {sections10(amqp10.SectionHeader, amqp10.List{false}), 1}, {sections10(amqp10.SectionHeader, amqp10.List{true}), 2}} {
		c.transfer(&wire.Transfer{DeliveryID: wire.Some(uint32(id)), DeliveryTag: []byte{1}}, append(x.header, data10("x")...))
		c.accepted(uint32(id), uint32(id))
		if d, ok, err := ch.Get("q", true); err != nil || !ok || d.DeliveryMode != x.want {
			t.Errorf("%x has mode %d, %v, %v", x.header, d.DeliveryMode, ok, err)
		}
	}
}

func TestCopiesGoWhereTheirAnnotationSays(t *testing.T) {
	_, _, address := serve(t, nil)
	c := connectRaw10(t, address, opened()).begin()
	c.publishes(0, "q", 0)
	c.consumes(1, "copy")
	c.credit(1, 0, 1, nil)
	c.transfer(&wire.Transfer{
		DeliveryID:  wire.Some(0),
		DeliveryTag: []byte{1},
	}, append(sections10(amqp10.SectionMessageAnnotations, pairs10(amqp10.Symbol("x-cc"), amqp10.List{"copy"})), data10("x")...))
	got := map[wire.Code]int{}
	for range 2 {
		_, code, _, _ := c.next()
		got[code]++
	}
	if got[wire.CodeDisposition] != 1 || got[wire.CodeTransfer] != 1 {
		t.Errorf("%v came, want an outcome and the copy", got)
	}
}

// Covers a problem reported in rabbitmq/rabbitmq-amqp-java-client#398
func TestAnExclusiveQueueIsFreeAfterItsConnection(t *testing.T) {
	_, _, address := serve(t, nil)
	first := dialRaw(t, address)
	first.send(1, &wire091.QueueDeclare{Queue: "mine", Exclusive: true})
	first.await(wire091.IDQueueDeclareOk)
	ctx, session := dial10(t, address)
	m := manage(t, ctx, session)
	// RabbitMQ's client matches this error text.
	if status, answer := m.ask("PUT", "/queues/mine", map[string]any{"exclusive": true}); status != "400" ||
		!strings.Contains(fmt.Sprint(answer), "cannot obtain exclusive access") {
		t.Errorf("another connection's queue is declared with %s %v", status, answer)
	}
	_ = first.nc.Close()
	waitFor(t, func() bool {
		status, _ := m.ask("PUT", "/queues/mine", map[string]any{"exclusive": true})
		return status == "201"
	})
}
