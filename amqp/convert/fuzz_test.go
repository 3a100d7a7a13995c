package convert

import (
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// Any sections must convert to valid AMQP 0-9-1 properties, and an AMQP 1.0 client must get the
// bare message unchanged.
func FuzzProperties(f *testing.F) {
	f.Add(sections(amqp10.SectionHeader, amqp10.List{true, uint8(7), uint32(60000)}, amqp10.SectionMessageAnnotations,
		symbols("x-mine", amqp10.Array{int32(1)}, "x-cc", amqp10.List{"a"}),
		amqp10.SectionProperties, amqp10.List{amqp10.UUID{15: 1}, amqp10.Binary("guest"), "to", "subject", "/queues/a%20b", uint64(12)}))
	f.Add(sections(amqp10.SectionApplicationProperties,
		texted("u8", uint8(1), "u16", uint16(1), "u32", uint32(1), "i8", int8(1),
			"f", float32(1), "n", nil, "b", true, "s", amqp10.Binary("\xff"))))
	f.Add(sections(amqp10.SectionMessageAnnotations,
		symbols("x-a", amqp10.Array{amqp10.Described{Descriptor: uint64(1)}}, "x-b", amqp10.Array{nil})))
	for deep, n := (amqp10.List{}), 0; n < 35; n++ {
		f.Add(sections(amqp10.SectionApplicationProperties, texted("deep", deep)))
		deep = amqp10.List{deep}
	}
	f.Add(sections(amqp10.SectionApplicationProperties, texted("many", make(amqp10.List, 70000))))
	f.Fuzz(func(t *testing.T, b []byte) {
		var h amqp10.Head
		if whole := append(slices.Clone(b), sections(amqp10.SectionData, amqp10.Binary(""))...); amqp10.ParseHead(whole, &h) != nil ||
			amqp10.ParseSections(b, &h) != nil {
			return
		}
		for _, form := range []message.Form{message.FormData, message.FormSections} {
			list, err := Properties(nil, &h, form)
			if err != nil {
				continue
			}
			if err := message.CheckProperties(list); err != nil {
				t.Fatalf("%x becomes properties that are none: %v", b, err)
			}
			r := message.Record{Form: form, Properties: list, Sections: b}
			got := readable(t, &r)
			if string(got[len(got)-len(b)+h.Bare:]) != string(b[h.Bare:]) {
				t.Errorf("%x comes back as %x", b, got)
			}
		}
	})
}

// Any AMQP 0-9-1 properties must convert to valid AMQP 1.0 sections.
func FuzzSections(f *testing.F) {
	p := message.Properties{
		Set:       message.PropHeaders | message.PropMessageID | message.PropType | message.PropTimestamp | message.PropExpiration,
		MessageID: "urn:uuid:0",
		Type:      "t",
		Headers: message.AppendTable(nil, message.Table{
			{Key: "a", Value: int64(1)},
			{Key: "x-b", Value: []any{"c", message.Table{}}},
			{Key: "CC", Value: []any{"k"}},
		}),
	}
	f.Add(message.AppendProperties(nil, &p), "x", "k")
	p = message.Properties{
		Set:         message.PropMessageID | message.PropAppID | message.PropContentType,
		MessageID:   "\xff",
		AppID:       "\xfe",
		ContentType: "\xfd",
	}
	f.Add(message.AppendProperties(nil, &p), "\xff", "\xff")
	f.Add(message.AppendProperties(nil, &message.Properties{
		Set:     message.PropHeaders,
		Headers: message.AppendTable(nil, message.Table{{Key: "\xff", Value: int8(1)}, {Key: "x-\xff", Value: nil}}),
	}), "", "")
	f.Fuzz(func(t *testing.T, list []byte, exchange, key string) {
		if message.CheckProperties(list) != nil {
			return
		}
		checkConversion(t, readable(t, &message.Record{
			Form:       message.FormAMQP091,
			Exchange:   []byte(exchange),
			RoutingKey: []byte(key),
			Properties: list,
		}))
	})
}

func FuzzBody(f *testing.F) {
	f.Add(sections(amqp10.SectionMessageAnnotations, symbols(string(keyType), "t"), amqp10.SectionData,
		amqp10.Binary("a"), amqp10.SectionData, amqp10.Binary("b")))
	f.Add(sections(amqp10.SectionValue, "a", amqp10.SectionFooter, amqp10.Map{}))
	f.Fuzz(checkConversion)
}

// checkConversion converts a whole AMQP 1.0 message to AMQP 0-9-1, and the result back.
func checkConversion(t *testing.T, b []byte) {
	var h amqp10.Head
	var body amqp10.Body
	if amqp10.ParseHead(b, &h) != nil || body.Take(b[h.Body:]) != nil || body.Whole() != nil {
		return
	}
	list, err := Properties(nil, &h, message.FormSections)
	if err != nil {
		return
	}
	r := message.Record{Form: message.FormSections, Properties: list, Sections: b[:h.Body], Body: b[h.Body:]}
	Body(&r, nil)
	if err := message.CheckProperties(r.Properties); err != nil || r.BodySize != uint64(len(r.Body)) {
		t.Fatalf("%x becomes %+v: %v", b, r, err)
	}
	r.Form, r.Sections = message.FormAMQP091, nil
	if back := append(Sections(nil, &r, nil, Delivery{}), r.Body...); amqp10.ParseHead(back, &h) != nil {
		t.Errorf("%x comes back as %x, which is no message", b, back)
	}
}

// readable returns the AMQP 1.0 sections before a record's body, and checks that they can be
// parsed.
func readable(t *testing.T, r *message.Record) []byte {
	t.Helper()
	b := Sections(nil, r, nil, Delivery{})
	var h amqp10.Head
	whole := amqp10.AppendDataHead(b[:len(b):len(b)], 0)
	if err := amqp10.ParseHead(whole, &h); err != nil {
		t.Fatalf("%x is no message: %v", b, err)
	}
	written := [][]byte{h.Header, h.MessageAnnotations}
	if r.Form == message.FormAMQP091 { // other forms keep the publisher's own sections
		written = append(written, h.Properties, h.ApplicationProperties)
	}
	for _, s := range written {
		if s == nil {
			continue
		}
		if _, err := amqp10.Parse(s); err != nil {
			t.Fatalf("%x has a section that cannot be read: %v", b, err)
		}
	}
	return b
}
