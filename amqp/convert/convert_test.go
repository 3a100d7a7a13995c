package convert

import (
	"bytes"
	"reflect"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

func symbols(pairs ...any) amqp10.Map {
	var m amqp10.Map
	for i := 0; i < len(pairs); i += 2 {
		m = append(m, amqp10.Pair{Key: amqp10.Symbol(pairs[i].(string)), Value: pairs[i+1]})
	}
	return m
}

func texted(pairs ...any) amqp10.Map {
	m := symbols(pairs...)
	for i := range m {
		m[i].Key, _ = amqp10.Text(m[i].Key)
	}
	return m
}

func sections(parts ...any) (b []byte) {
	for i := 0; i < len(parts); i += 2 {
		b = amqp10.AppendSection(b, parts[i].(amqp10.Section), parts[i+1])
	}
	return b
}

// over091 returns what a 0-9-1 client sees of a message of AMQP 1.0.
func over091(t *testing.T, b []byte, form message.Form) (message.Properties, message.Table) {
	t.Helper()
	var h amqp10.Head
	if err := amqp10.ParseSections(b, &h); err != nil {
		t.Fatal(err)
	}
	list, err := Properties(nil, &h, form)
	if err == nil {
		err = message.CheckProperties(list)
	}
	if err != nil {
		t.Fatal(err)
	}
	p, _ := message.ParseProperties(list)
	headers, _ := message.ParseTable(p.Headers)
	return p, headers
}

func TestSectionsBecomeProperties(t *testing.T) {
	p, headers := over091(t, sections(
		amqp10.SectionHeader, amqp10.List{true, uint8(7), uint32(60000)},
		amqp10.SectionMessageAnnotations,
		symbols("x-mine", amqp10.Array{int32(1)}, "x-basic-type", "order", "x-exchange",
			"forged", "other", "no", "x-cc", amqp10.List{"a", "b"}),
		amqp10.SectionProperties, amqp10.List{amqp10.UUID{15: 1}, amqp10.Binary("guest"), "to", "subject", "/queues/a%20b", uint64(12),
			amqp10.Symbol("text/plain"), amqp10.Symbol("gzip"), nil, amqp10.Timestamp(1735689600500), "app"},
		amqp10.SectionApplicationProperties,
		texted("n", int32(5), "big", uint64(6), "when", amqp10.Timestamp(2000), "odd", amqp10.Char('x')),
	), message.FormData)
	want := message.Properties{
		Set:             p.Set,
		ContentType:     "text/plain",
		ContentEncoding: "gzip",
		DeliveryMode:    2,
		Priority:        7,
		CorrelationID:   "12",
		ReplyTo:         "a b",
		Expiration:      "60000",
		MessageID:       "urn:uuid:00000000-0000-0000-0000-000000000001",
		Timestamp:       1735689600,
		Type:            "order",
		UserID:          "guest",
		AppID:           "app",
		Headers:         p.Headers,
	}
	if !reflect.DeepEqual(p, want) {
		t.Errorf("properties %+v,\nwant %+v", p, want)
	}
	wantHeaders := message.Table{{Key: "n", Value: int32(5)}, {Key: "big", Value: int64(6)}, {Key: "when", Value: message.Timestamp(2)},
		{Key: "x-mine", Value: []any{int32(1)}}, {Key: "CC", Value: []any{"a", "b"}}}
	if !reflect.DeepEqual(headers, wantHeaders) {
		t.Errorf("headers %+v,\nwant %+v", headers, wantHeaders)
	}
}

func TestOnlyTheHeaderSectionMakesAMessageDurable(t *testing.T) {
	for name, c := range map[string]struct {
		message []byte
		want    uint8
	}{
		"no header":       {nil, 1},
		"not durable":     {sections(amqp10.SectionHeader, amqp10.List{false}), 1},
		"an empty header": {sections(amqp10.SectionHeader, amqp10.List{}), 1},
		"durable":         {sections(amqp10.SectionHeader, amqp10.List{true}), 2},
	} {
		if p, _ := over091(t, c.message, message.FormData); p.DeliveryMode != c.want {
			t.Errorf("%s: delivery mode %d, want %d", name, p.DeliveryMode, c.want)
		}
	}
}

func TestLongIdsBecomeHeaders(t *testing.T) {
	long := strings.Repeat("x", 300)
	p, headers := over091(t, sections(amqp10.SectionProperties, amqp10.List{long, nil, nil, nil, nil, amqp10.Binary{1, 2}}),
		message.FormData)
	want := message.Table{{Key: "x-message-id", Value: long}, {Key: "x-correlation-id", Value: []byte{1, 2}}}
	if p.MessageID != "" || !reflect.DeepEqual(headers, want) {
		t.Errorf("%+v with headers %+v", p, headers)
	}
}

func TestABareMessageSurvivesARoundTrip(t *testing.T) {
	bare := sections(amqp10.SectionProperties, amqp10.List{"id", nil, "to"}, amqp10.SectionApplicationProperties,
		texted("a", uint16(1)), amqp10.SectionValue, "v")
	var h amqp10.Head
	all := append(sections(amqp10.SectionHeader, amqp10.List{true}, amqp10.SectionMessageAnnotations,
		symbols("x-a", "1", "mine", true)), bare...)
	if err := amqp10.ParseHead(all, &h); err != nil {
		t.Fatal(err)
	}
	list, err := Properties(nil, &h, message.FormSections)
	if err != nil {
		t.Fatal(err)
	}
	r := message.Record{
		Form:       message.FormSections,
		Exchange:   []byte("x"),
		RoutingKey: []byte("k"),
		Properties: list,
		Sections:   all[:h.Body],
		Body:       all[h.Body:],
	}
	got := append(Sections(nil, &r, nil, Delivery{Failed: 2}), r.Body...)
	if !bytes.HasSuffix(got, bare) {
		t.Fatalf("%x does not end in %x", got, bare)
	}
	if err := amqp10.ParseHead(got, &h); err != nil {
		t.Fatal(err)
	}
	head, _ := amqp10.Parse(h.Header)
	if want := (amqp10.List{true, uint8(4), nil, false, uint32(2)}); !reflect.DeepEqual(head, want) {
		t.Errorf("header %+v, want %+v", head, want)
	}
	annotations, _ := amqp10.Parse(h.MessageAnnotations)
	if want := symbols("x-a", "1", "mine", true, "x-exchange", "x", "x-routing-key", "k"); !reflect.DeepEqual(annotations, want) {
		t.Errorf("annotations %+v, want %+v", annotations, want)
	}
}

func TestTheBrokersHeadersBecomeAnnotations(t *testing.T) {
	r := message.Record{Form: message.FormSections, Exchange: []byte("x"), RoutingKey: []byte("k"),
		Sections: sections(amqp10.SectionMessageAnnotations, symbols("x-delay", uint64(5)),
			amqp10.SectionApplicationProperties, texted("x-other", "its own"))}
	headers := message.Table{
		{Key: "x-other", Value: "its own"},
		{Key: "x-delay", Value: int32(-5)},
		{Key: "x-first-death-queue", Value: "a"},
		{Key: "x-last-death-reason", Value: "expired"},
		{Key: "x-delivery-count", Value: int64(2)},
	}
	r.Properties = message.AppendProperties(nil, &message.Properties{Set: message.PropHeaders, Headers: message.AppendTable(nil, headers)})
	var h amqp10.Head
	if err := amqp10.ParseSections(Sections(nil, &r, nil, Delivery{}), &h); err != nil {
		t.Fatal(err)
	}
	want := symbols("x-delay", int32(-5), "x-first-death-queue", "a", "x-last-death-reason", "expired",
		"x-delivery-count", int64(2), "x-exchange", "x", "x-routing-key", "k")
	if got, _ := amqp10.Parse(h.MessageAnnotations); !reflect.DeepEqual(got, want) {
		t.Errorf("annotations %+v, want %+v", got, want)
	}
}

func TestDataInSectionsKeepsTheTypeOfItsMessage(t *testing.T) {
	for kind, annotations := range map[string]amqp10.Map{"": symbols("x-a", "b"), "order": symbols("x-basic-type", "order")} {
		r := message.Record{
			Form:     message.FormSections,
			Sections: sections(amqp10.SectionMessageAnnotations, annotations),
			Body:     sections(amqp10.SectionData, amqp10.Binary("a"), amqp10.SectionData, amqp10.Binary("b")),
		}
		var h amqp10.Head
		if err := amqp10.ParseSections(r.Sections, &h); err != nil {
			t.Fatal(err)
		}
		r.Properties, _ = Properties(nil, &h, r.Form)
		Body(&r, nil)
		p, err := message.ParseProperties(r.Properties)
		if err != nil || p.Type != kind || p.Has(message.PropType) != (kind != "") || string(r.Body) != "ab" {
			t.Errorf("%q of type %q, want ab of type %q; %v", r.Body, p.Type, kind, err)
		}
	}
}

func TestPropertiesBecomeSections(t *testing.T) {
	headers := message.Table{
		{Key: "n", Value: int64(5)},
		{Key: "x-mine", Value: message.Table{{Key: "a", Value: "b"}}},
		{Key: "list", Value: []any{"lost"}},
		{
			Key: "x-death",
			Value: []any{message.Table{{Key: "count", Value: int64(2)}, {Key: "reason", Value: "expired"}, {Key: "queue", Value: "q"},
				{Key: "time", Value: message.Timestamp(3)}, {Key: "exchange", Value: ""}, {Key: "routing-keys", Value: []any{"q"}}}},
		},
	}
	p := message.Properties{
		Set: message.PropHeaders | message.PropDeliveryMode | message.PropMessageID |
			message.PropExpiration | message.PropReplyTo | message.PropType,
		Headers:      message.AppendTable(nil, headers),
		DeliveryMode: 2,
		MessageID:    "m",
		Expiration:   "100",
		ReplyTo:      "a b",
		Type:         "order",
	}
	r := message.Record{
		Form:       message.FormAMQP091,
		Exchange:   []byte("x"),
		RoutingKey: []byte("k"),
		Properties: message.AppendProperties(nil, &p),
		BodySize:   4,
	}
	got := append(Sections(nil, &r, nil, Delivery{First: true}), "body"...)
	var h amqp10.Head
	if err := amqp10.ParseHead(got, &h); err != nil {
		t.Fatal(err)
	}
	death := amqp10.Array{symbols("queue", "q", "reason", "expired", "count", uint64(2),
		"first-time", amqp10.Timestamp(3000), "last-time", amqp10.Timestamp(3000),
		"exchange", "", "routing-keys", amqp10.List{"q"})}
	for _, c := range []struct {
		name  string
		value []byte
		want  any
	}{
		{"header", h.Header, amqp10.List{true, nil, uint32(100), true, uint32(0)}},
		{"annotations", h.MessageAnnotations,
			symbols("x-mine", texted("a", "b"), "x-basic-type", "order", "x-exchange", "x", "x-routing-key", "k", "x-opt-deaths", death)},
		{"properties", h.Properties, amqp10.List{"m", nil, nil, nil, "/queues/a%20b"}},
		{"application-properties", h.ApplicationProperties, texted("n", int64(5))},
	} {
		if value, err := amqp10.Parse(c.value); err != nil || !reflect.DeepEqual(value, c.want) {
			t.Errorf("%s %+v, %v,\nwant %+v", c.name, value, err, c.want)
		}
	}
	if data, ok := amqp10.Data(got[h.Body:]); !ok || string(data) != "body" {
		t.Errorf("body %q, %v", data, ok)
	}
}

func TestAnyTimestampConvertsToAValidTime(t *testing.T) {
	for seconds, want := range map[message.Timestamp]amqp10.Timestamp{
		0:          0,
		1735689600: 1735689600000,
		1<<63 - 1:  9223372036854775000,
		1<<64 - 1:  9223372036854775000,
	} {
		p := message.Properties{Set: message.PropTimestamp, Timestamp: seconds}
		r := message.Record{Form: message.FormAMQP091, Properties: message.AppendProperties(nil, &p)}
		var h amqp10.Head
		if err := amqp10.ParseHead(Sections(nil, &r, nil, Delivery{}), &h); err != nil {
			t.Fatal(err)
		}
		value, _ := amqp10.Parse(h.Properties)
		if list := value.(amqp10.List); list[len(list)-1] != want {
			t.Errorf("%d s are %v, want %d", seconds, list, want)
		}
	}
}

func TestSectionsOfDataAreJoinedForOthers(t *testing.T) {
	for name, c := range map[string]struct {
		body []byte
		want string
		kind string
	}{
		"two of data": {sections(amqp10.SectionData, amqp10.Binary("ab"), amqp10.SectionData,
			amqp10.Binary("c"), amqp10.SectionFooter, amqp10.Map{}), "abc", ""},
		"a value": {sections(amqp10.SectionValue, "v"), string(sections(amqp10.SectionValue, "v")), TypeSections},
	} {
		p := message.Properties{Set: message.PropType, Type: TypeSections}
		r := message.Record{Form: message.FormSections, Properties: message.AppendProperties(nil, &p), Body: c.body[5:]}
		Body(&r, [][]byte{c.body[:5]})
		p, err := message.ParseProperties(r.Properties)
		if err != nil || string(r.Body) != c.want || r.BodySize != uint64(len(c.want)) || p.Type != c.kind {
			t.Errorf("%s: %q of type %q, %v", name, r.Body, p.Type, err)
		}
	}
}
