package mqtt

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"
	"unicode"

	"github.com/understudy-mq/understudy/amqp/convert"
	"github.com/understudy-mq/understudy/amqp/internal/mqtt/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/internal/replay"
)

func fullMessage() *wire.Message {
	list := wire.Properties(nil).WithUser("b", "1").WithUser("x-a", "2").WithUser("b", "3").WithUser("CC", "4")
	list = list.WithNumber(wire.MessageExpiry, 7).WithNumber(wire.PayloadFormat, 1).WithText(wire.ContentType, "text/plain")
	list = list.WithText(wire.ResponseTopic, "re/p ly").WithText(wire.CorrelationData, "\xff")
	return &wire.Message{QoS: 2, ID: 1, Retain: true, Topic: []byte("a/v1.0"), Properties: list, Payload: []byte("body")}
}

// The message passes through each version of AMQP without its original, as over a shovel.
func TestPropertiesConvertToAMQPAndBack(t *testing.T) {
	for form, want := range map[message.Form]string{
		message.FormAMQP091: "3:=text/plain 38:b=1 38:x-a=2 9:=\xff 8:=re/p ly ",
		message.FormData:    "3:=text/plain 8:=re/p ly 9:=\xff 38:x-a=2 38:x-exchange=x 38:x-routing-key=a.v1.0 38:b=1 38:CC=4 ",
	} {
		o := outgoing{record: *new(encoder).record("x", fullMessage(), false)}
		o.record.Sections = convert.Sections(nil, &o.record, nil, convert.Delivery{})
		o.record.Form = form
		o.decode("x", wire.V5)
		got := ""
		for p := range o.Properties.All {
			got += fmt.Sprintf("%d:%s=%s ", p.ID, p.Name, p.Value)
		}
		if got != want || o.QoS != 1 || o.Retain || string(o.Topic) != "a/v1/0" {
			t.Errorf("form %d: %q in %+v, want %q", form, got, o.Message, want)
		}
	}
}

func TestAMessageWithAnExpiryHasItsArrivalAsTimestamp(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		for will, want := range map[bool]int64{false: time.Now().Unix(), true: 0} {
			x, err := message.ParseProperties(new(encoder).record("x", fullMessage(), will).Properties)
			if err != nil || int64(x.Timestamp) != want {
				t.Errorf("will %t: the timestamp is %d (%v), want %d", will, x.Timestamp, err, want)
			}
		}
	})
}

// FuzzPackets parses its input as a packet of each version. An accepted message must be valid for
// both versions of AMQP, and reach an MQTT subscriber unchanged.
func FuzzPackets(f *testing.F) {
	f.Add(append(fullMessage().AppendHead(nil, wire.V5, 4), "body"...))
	f.Add([]byte("\x10\x1f\x00\x04MQTT\x05\xc6\x00\x3c\x03\x21\x00\x01\x00\x01c\x00\x00\x01w\x00\x00\x00\x01u\x00\x01p"))
	f.Add([]byte("\x82\x11\x00\x01\x02\x0b\x01\x00\x09$share/g/\x01"))
	f.Fuzz(func(t *testing.T, b []byte) {
		_, header, _ := wire.Size(b)
		for version := wire.V31; version <= wire.V5 && header > 0; version++ {
			in := wire.Reader{Rest: b[header:], Version: version}
			r := receiver{connection: &connection{}, terms: terms{version: version}}
			var m wire.Message
			switch wire.TypeOf(b[0]) {
			case wire.Connect:
				m = in.Connect().Will
			case wire.Publish:
				in.Publish(b[0], &m)
			case wire.Subscribe, wire.Unsubscribe:
				in.ID()
				in.Properties(wire.OfSubscribe)
				if r.checkFilters(in, b[0] == byte(wire.Subscribe)) == nil {
					_, _, _ = parseFilter(string(in.Text()))
				}
			default:
				in.Outcome(wire.OfDisconnect)
			}
			if in.End() == nil && wire.IsTopic(m.Topic) {
				checkRoundTrip(t, &m)
			}
		}
	})
}

func checkRoundTrip(t *testing.T, m *wire.Message) {
	o := outgoing{record: *new(encoder).record("x", m, true)}
	if got := core.TopicOf(&o.record); got != string(m.Topic) {
		t.Fatalf("the state machine reads the topic %q as %q", m.Topic, got)
	}
	sections := append(convert.Sections(nil, &o.record, nil, convert.Delivery{}), m.Payload...)
	err := message.CheckProperties(o.record.Properties)
	if err == nil {
		err = amqp10.ParseHead(sections, new(amqp10.Head))
	}
	if err != nil {
		t.Fatal(err)
	}
	o.decode("x", wire.V5)
	if o.original != nil {
		o.Topic = o.original
	}
	want := slices.DeleteFunc(slices.Collect(m.Properties.All), func(p wire.Property) bool { return !wire.OfMessage.Has(p.ID) })
	sameTopic := bytes.Equal(o.Topic, m.Topic) || bytes.ContainsFunc(m.Topic, unicode.IsControl)
	if fmt.Sprint(slices.Collect(o.Properties.All)) != fmt.Sprint(want) || o.QoS != m.QoS || o.Retain != m.Retain || !sameTopic {
		t.Fatalf("%+v came back as %+v", m, o.Message)
	}
}
