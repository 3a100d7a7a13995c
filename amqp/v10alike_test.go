package amqp_test

import (
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// Messages whose encodings begin with the same bytes share a cached parse of their sections, but
// each must be delivered as it was sent.
func TestMessagesWithTheSameLeadingSectionsAreDeliveredUnchanged(t *testing.T) {
	head := func(durable bool, id any) []byte {
		b := amqp10.AppendSection(nil, amqp10.SectionHeader, amqp10.List{durable})
		if id != nil {
			b = amqp10.AppendSection(b, amqp10.SectionProperties, amqp10.List{id})
		}
		return b
	}
	data := func(text string) []byte { return amqp10.AppendSection(nil, amqp10.SectionData, amqp10.Binary(text)) }
	value := amqp10.AppendSection(nil, amqp10.SectionValue, "value")
	messages := [][]byte{
		data("bare"), data("a"), data("longer"),
		slices.Concat(head(true, nil), data("one")), slices.Concat(head(true, nil), data("two")),
		slices.Concat(head(true, nil), data("two"), data("more")),
		slices.Concat(head(true, nil), value), slices.Concat(head(true, nil), data("three")),
		slices.Concat(head(false, nil), data("three")),
		slices.Concat(head(true, "id"), data("x")), slices.Concat(head(true, "id"), data("y")), slices.Concat(head(true, "no"), data("z")),
		data("bare"),
	}
	c := dialRaw10(t, opened())
	c.publishes(0, "q", 0)
	c.consumes(1, "q")
	for i, m := range messages {
		c.transfer(&wire.Transfer{DeliveryID: wire.Some(uint32(i)), DeliveryTag: []byte{byte(i)}, Settled: true}, m)
	}
	c.credit(1, 0, uint32(len(messages)), nil)
	for i, m := range messages {
		var sent amqp10.Head
		if err := amqp10.ParseHead(m, &sent); err != nil {
			t.Fatal(err)
		}
		_, h, whole := c.received()
		if got, want := whole[h.Bare:], m[sent.Bare:]; string(got) != string(want) {
			t.Errorf("message %d came as %q, want %q", i, got, want)
		}
		durable := amqp10.FieldsOf(h.Header)
		wants := amqp10.FieldsOf(sent.Header)
		if amqp10.True(durable.Next()) != amqp10.True(wants.Next()) {
			t.Errorf("message %d came with the header %q", i, h.Header)
		}
	}
}
