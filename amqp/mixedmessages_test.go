package amqp_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// look is a message as a client sees it, as rendered values by field name.
type look map[string]string

// differs describes the differences between l and want, or returns "" if there are none.
func (l look) differs(want look) string {
	var wrong []string
	for _, m := range []look{l, want} {
		for k := range m {
			if l[k] != want[k] {
				wrong = append(wrong, fmt.Sprintf("%s is %.200q, not %.200q", k, l[k], want[k]))
			}
		}
	}
	slices.Sort(wrong)
	return strings.Join(slices.Compact(wrong), "\n  ")
}

// shown renders a value with its type, independently of the order in tables and maps.
func shown(value any) string {
	items := func(list []any) string {
		var out []string
		for _, v := range list {
			out = append(out, shown(v))
		}
		return "[" + strings.Join(out, " ") + "]"
	}
	pairs := func(out []string) string {
		slices.Sort(out)
		return "{" + strings.Join(out, " ") + "}"
	}
	switch x := value.(type) {
	case []any:
		return items(x)
	case amqp10.List:
		return items(x)
	case amqp10.Array:
		return "array" + items(x)
	case amqp10.Map:
		var out []string
		for _, p := range x {
			out = append(out, shown(p.Key)+"="+shown(p.Value))
		}
		return pairs(out)
	case message.Table:
		var out []string
		for _, f := range x {
			out = append(out, f.Key+"="+shown(f.Value))
		}
		return pairs(out)
	case string, amqp10.Symbol, amqp10.Binary, []byte:
		return fmt.Sprintf("%T %q", value, value)
	}
	return fmt.Sprintf("%T %v", value, value)
}

// content is a message as it was published, over either protocol.
type content interface {
	over091() look
	over10() look
	route() routed
}

// routed has the fields of a message that decide its routing and lifetime.
type routed struct {
	copies, blind []string
	headers       map[string]any // only headers of simple types
	priority, ttl int            // -1: no priority
	delay         int32          // the delay at a delayed-message exchange
}

// content091 is a message of AMQP 0-9-1.
type content091 struct {
	p       message.Properties
	headers message.Table
	body    string
}

func chance(rng *rand.Rand, of int) bool { return rng.IntN(of) == 0 }

func pick[T any](rng *rand.Rand, from ...T) T { return from[rng.IntN(len(from))] }

const (
	uuidText = "urn:uuid:00010203-0405-0607-0809-0a0b0c0d0e0f"
	hour     = 3_600_000
)

var uuidValue = amqp10.UUID{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15}

// value091 returns a random field value of any AMQP 0-9-1 type.
func value091(rng *rand.Rand, depth int) any {
	switch n := rng.IntN(19); {
	case n == 17 && depth < 2:
		return []any{value091(rng, depth+1), value091(rng, depth+1)}
	case n == 18 && depth < 2:
		return message.Table{{Key: "one", Value: value091(rng, depth+1)}, {Key: "x-two", Value: value091(rng, depth+1)}}
	}
	return pick[any](rng, nil, true, false, int8(-3), uint8(200), int16(-300), uint16(60000),
		int32(-70000), uint32(1<<31), int64(-1<<40), float32(1.5), -2.25,
		"text", "", "ü", "\xff", "with\x00nul", strings.Repeat("x", 4097), message.Timestamp(1_700_000_000),
		[]byte{0, 255}, message.Decimal{Scale: 2, Value: 314})
}

func make091(rng *rand.Rand, number int) *content091 {
	x := &content091{body: fmt.Sprintf("message %d", number)}
	put := func(which message.Property, set func()) {
		if chance(rng, 3) {
			x.p.Set |= which
			set()
		}
	}
	put(message.PropContentType, func() { x.p.ContentType = "text/plain" })
	put(message.PropContentEncoding, func() { x.p.ContentEncoding = "gzip" })
	put(message.PropDeliveryMode, func() { x.p.DeliveryMode = uint8(1 + rng.IntN(2)) })
	put(message.PropPriority, func() { x.p.Priority = uint8(rng.IntN(10)) })
	put(message.PropCorrelationID, func() { x.p.CorrelationID = pick(rng, "correlation", uuidText, "urn:uuid:none") })
	put(message.PropReplyTo, func() { x.p.ReplyTo = pick(rng, "replies", "a/b c", "ü") })
	put(message.PropMessageID, func() { x.p.MessageID = pick(rng, "id", uuidText, strings.Repeat("i", 255)) })
	put(message.PropTimestamp, func() { x.p.Timestamp = 1_700_000_001 })
	put(message.PropType, func() { x.p.Type = "kind" })
	put(message.PropUserID, func() { x.p.UserID = "guest" })
	put(message.PropAppID, func() { x.p.AppID = "app" })
	if chance(rng, 4) {
		x.p.Set |= message.PropExpiration
		x.p.Expiration = pick(rng, "1000", "2500", fmt.Sprint(hour))
	}
	put(message.PropHeaders, func() {
		for _, key := range []string{"a", "b", "c", "x-a", "x-b", "x-seen"} {
			if chance(rng, 3) {
				x.headers = append(x.headers, message.Field{Key: key, Value: value091(rng, 0)})
			}
		}
		x.headers = append(x.headers, message.Field{
			Key:   "colour",
			Value: pick(rng, "red", "blue"),
		}, message.Field{Key: "size", Value: int32(rng.IntN(2))})
		if chance(rng, 4) {
			x.headers = append(x.headers, message.Field{Key: "x-delay", Value: pick[int32](rng, 1000, 2500)})
		}
		for _, key := range []string{"CC", "BCC"} {
			if chance(rng, 4) {
				x.headers = append(x.headers, message.Field{Key: key, Value: []any{pick(rng, keys...)}})
			}
		}
	})
	if chance(rng, 8) { // a body of encoded AMQP 1.0 sections
		x.p.Set |= message.PropType
		x.p.Type, x.body = "amqp-1.0", string(sections10(amqp10.SectionValue, x.body))
	}
	x.p.Headers = message.AppendTable(nil, x.headers)
	return x
}

func (x *content091) over091() look {
	l := look{"body": x.body}
	for _, f := range x.headers {
		if f.Key != "BCC" {
			l["headers."+f.Key] = shown(f.Value)
		}
	}
	addProperties(l, &x.p)
	return l
}

// addProperties adds all message properties except the headers to l, the fields that a client sees.
func addProperties(l look, p *message.Properties) {
	for which, value := range map[message.Property]any{
		message.PropContentType:     p.ContentType,
		message.PropContentEncoding: p.ContentEncoding,
		message.PropDeliveryMode:    p.DeliveryMode,
		message.PropPriority:        p.Priority,
		message.PropCorrelationID:   p.CorrelationID,
		message.PropReplyTo:         p.ReplyTo,
		message.PropExpiration:      p.Expiration,
		message.PropMessageID:       p.MessageID,
		message.PropTimestamp:       p.Timestamp,
		message.PropType:            p.Type,
		message.PropUserID:          p.UserID,
		message.PropAppID:           p.AppID,
	} {
		if p.Has(which) {
			l[names091[which]] = fmt.Sprint(value)
		}
	}
}

var names091 = map[message.Property]string{
	message.PropContentType:     "content-type",
	message.PropContentEncoding: "content-encoding",
	message.PropDeliveryMode:    "delivery-mode",
	message.PropPriority:        "priority",
	message.PropCorrelationID:   "correlation-id",
	message.PropReplyTo:         "reply-to",
	message.PropExpiration:      "expiration",
	message.PropMessageID:       "message-id",
	message.PropTimestamp:       "timestamp",
	message.PropType:            "type",
	message.PropUserID:          "user-id",
	message.PropAppID:           "app-id",
}

// names10 are the field names of the properties section.
var names10 = []string{
	"message-id", "user-id", "to", "subject", "reply-to", "correlation-id", "content-type",
	"content-encoding", "absolute-expiry-time", "creation-time",
	"group-id", "group-sequence", "reply-to-group-id",
}

func idTo10(id string) any {
	if id == uuidText {
		return uuidValue
	}
	return id
}

func (x *content091) over10() look {
	p := &x.p
	l := look{"durable": fmt.Sprint(p.DeliveryMode == 2)}
	put := func(which message.Property, field string, value any) {
		if p.Has(which) {
			l[field] = shown(value)
		}
	}
	put(message.PropPriority, "priority", p.Priority)
	if ttl, err := strconv.Atoi(p.Expiration); err == nil {
		put(message.PropExpiration, "ttl", uint32(ttl))
	}
	put(message.PropMessageID, "message-id", idTo10(p.MessageID))
	put(message.PropCorrelationID, "correlation-id", idTo10(p.CorrelationID))
	put(message.PropUserID, "user-id", amqp10.Binary(p.UserID))
	put(message.PropReplyTo, "reply-to", "/queues/"+url.PathEscape(p.ReplyTo))
	put(message.PropContentType, "content-type", amqp10.Symbol(p.ContentType))
	put(message.PropContentEncoding, "content-encoding", amqp10.Symbol(p.ContentEncoding))
	put(message.PropTimestamp, "creation-time", amqp10.Timestamp(p.Timestamp*1000))
	put(message.PropAppID, "group-id", p.AppID)
	if l["body"] = string(sections10(amqp10.SectionData, amqp10.Binary(x.body))); p.Type == "amqp-1.0" {
		l["body"] = x.body
	} else {
		put(message.PropType, "annotation x-basic-type", p.Type)
	}
	for _, f := range x.headers {
		value, twin := valueTo10(f.Value)
		complex := strings.HasPrefix(shown(value), "[") || strings.HasPrefix(shown(value), "{")
		switch {
		case !twin, f.Key == "BCC":
		case f.Key == "CC":
			l["annotation x-cc"] = shown(value)
		case strings.HasPrefix(f.Key, "x-"):
			l["annotation "+f.Key] = shown(value)
		case !complex:
			l["property "+f.Key] = shown(value)
		}
	}
	return l
}

func valueTo10(value any) (_ any, twin bool) {
	switch x := value.(type) {
	case string:
		if len(x) > 4096 || strings.Contains(x, "\x00") || strings.Contains(x, "\xff") {
			return amqp10.Binary(x), true
		}
	case message.Timestamp:
		return amqp10.Timestamp(x * 1000), true
	case []byte:
		return amqp10.Binary(x), true
	case message.Decimal:
		return nil, false
	case []any:
		list := amqp10.List{}
		for _, v := range x {
			if v, twin := valueTo10(v); twin {
				list = append(list, v)
			}
		}
		return list, true
	case message.Table:
		m := amqp10.Map{}
		for _, f := range x {
			if v, twin := valueTo10(f.Value); twin {
				m = append(m, amqp10.Pair{Key: f.Key, Value: v})
			}
		}
		return m, true
	}
	return value, true
}

func (x *content091) route() routed {
	r := routed{headers: map[string]any{}, priority: -1}
	if x.p.Set&message.PropPriority != 0 {
		r.priority = int(x.p.Priority)
	}
	r.ttl, _ = strconv.Atoi(x.p.Expiration)
	for _, f := range x.headers {
		switch f.Key {
		case "CC":
			r.copies = []string{f.Value.([]any)[0].(string)}
		case "BCC":
			r.blind = []string{f.Value.([]any)[0].(string)}
		case "x-delay":
			r.delay = f.Value.(int32)
		default:
			r.headers[f.Key] = f.Value
		}
	}
	return r
}

// content10 is a message of AMQP 1.0.
type content10 struct {
	header                   amqp10.List // durable, priority, ttl; nil for none
	annotations, application amqp10.Map
	properties               amqp10.List
	bare                     []byte // the encoded message from the properties section on
	body                     []byte // the encoded message from the body on
	data                     string // the body's content, if it has only data sections
	isData                   bool
}

// value10 returns a random AMQP 1.0 value. If simple is set, it is not a compound value.
func value10(rng *rand.Rand, simple bool) any {
	if !simple && chance(rng, 3) {
		return pick[any](rng, amqp10.List{value10(rng, true), value10(rng, true)}, amqp10.Array{int32(1), int32(2)},
			amqp10.Map{{Key: "one", Value: value10(rng, true)}, {Key: amqp10.Symbol("two"), Value: value10(rng, true)}})
	}
	return pick[any](rng, nil, true, uint8(1), uint16(2), uint32(3), uint64(4),
		int8(-1), int16(-2), int32(-3), int64(-4), float32(0.5), 0.25,
		"text", "", "ü", strings.Repeat("y", 5000), amqp10.Symbol("symbol"), amqp10.Binary{1, 255},
		amqp10.Timestamp(1_700_000_000_000), amqp10.Char('c'), uuidValue)
}

func make10(rng *rand.Rand, number int, to string) *content10 {
	x := &content10{}
	if !chance(rng, 3) {
		x.header = amqp10.List{nil, nil, nil}
		for i, value := range []any{
			chance(rng, 2), uint8(rng.IntN(10)), pick[any](rng, nil, nil, nil, uint32(1000), uint32(2500), uint32(hour)),
		} {
			if !chance(rng, 3) {
				x.header[i] = value
			}
		}
	}
	symbol := func(key string, value any) {
		x.annotations = append(x.annotations, amqp10.Pair{Key: amqp10.Symbol(key), Value: value})
	}
	if chance(rng, 2) {
		for _, key := range []string{"x-a", "x-b", "x-seen", "mine"} {
			if chance(rng, 3) {
				symbol(key, value10(rng, false))
			}
		}
		if chance(rng, 4) {
			symbol("x-basic-type", "kind")
		}
		if chance(rng, 4) {
			symbol("x-delay", pick[int32](rng, 1000, 2500))
		}
		if chance(rng, 3) {
			symbol("x-cc", amqp10.List{pick(rng, keys...)})
		}
	}
	if to != "" || chance(rng, 2) {
		x.properties = make(amqp10.List, len(names10))
		for i, value := range []any{
			pick[any](rng, "id", uint64(7), uuidValue, amqp10.Binary{1, 255}, strings.Repeat("i", 256)),
			amqp10.Binary("guest"), "somewhere", "subject",
			pick(rng, "/queues/a%2Fb%20c", "elsewhere"), pick[any](rng, "correlation", uint64(1<<63), uuidValue, amqp10.Binary("b")),
			amqp10.Symbol("text/plain"),
			amqp10.Symbol("gzip"), amqp10.Timestamp(1_800_000_000_000),
			amqp10.Timestamp(1_700_000_001_234), "group", uint32(5), "other group",
		} {
			if chance(rng, 2) {
				x.properties[i] = value
			}
		}
		if to != "" {
			x.properties[2] = to
		}
	}
	if chance(rng, 2) {
		for _, key := range []string{"a", "b", "c", "x-c"} {
			if chance(rng, 3) {
				x.application = append(x.application, amqp10.Pair{Key: key, Value: value10(rng, true)})
			}
		}
		x.application = append(x.application, amqp10.Pair{Key: "colour", Value: pick(rng, "red", "blue")},
			amqp10.Pair{Key: "size", Value: int32(rng.IntN(2))})
	}
	text := fmt.Sprintf("message %d", number)
	switch rng.IntN(6) {
	case 0:
		x.body = sections10(amqp10.SectionValue, text)
	case 1:
		x.body = sections10(amqp10.SectionValue, amqp10.Map{{Key: text, Value: value10(rng, false)}})
	case 2:
		x.body = sections10(amqp10.SectionSequence, amqp10.List{text}, amqp10.SectionSequence, amqp10.List{value10(rng, false)})
	case 3:
		x.data, x.isData = text, true
		x.body = sections10(amqp10.SectionData, amqp10.Binary(text[:3]), amqp10.SectionData, amqp10.Binary(text[3:]))
	default:
		x.data, x.isData = text, true
		x.body = sections10(amqp10.SectionData, amqp10.Binary(text))
	}
	if chance(rng, 6) {
		x.body = append(x.body, sections10(amqp10.SectionFooter, amqp10.Map{{Key: amqp10.Symbol("x-sum"), Value: uint32(9)}})...)
	}
	if x.properties != nil {
		x.bare = sections10(amqp10.SectionProperties, x.properties)
	}
	if x.application != nil {
		x.bare = append(x.bare, sections10(amqp10.SectionApplicationProperties, x.application)...)
	}
	x.bare = append(x.bare, x.body...)
	return x
}

func (x *content10) encoded(rng *rand.Rand) (b []byte) {
	if x.header != nil {
		b = sections10(amqp10.SectionHeader, x.header)
	}
	if chance(rng, 6) {
		b = append(b, sections10(amqp10.SectionDeliveryAnnotations, amqp10.Map{{Key: amqp10.Symbol("x-hop"), Value: int32(1)}})...)
	}
	if x.annotations != nil {
		b = append(b, sections10(amqp10.SectionMessageAnnotations, x.annotations)...)
	}
	return append(b, x.bare...)
}

// head returns the header's fields, with defaults for absent ones.
func (x *content10) head() (durable bool, priority uint8, ttl any) {
	priority = 4
	if x.header != nil {
		durable, _ = x.header[0].(bool)
		if p, ok := x.header[1].(uint8); ok {
			priority = p
		}
		ttl = x.header[2]
	}
	return durable, priority, ttl
}

func (x *content10) over10() look {
	durable, priority, ttl := x.head()
	l := look{"durable": fmt.Sprint(durable), "priority": shown(priority), "bare": string(x.bare)}
	if ttl != nil {
		l["ttl"] = shown(ttl)
	}
	for _, p := range x.annotations {
		l["annotation "+string(p.Key.(amqp10.Symbol))] = shown(p.Value)
	}
	return l
}

func (x *content10) over091() look {
	durable, priority, ttl := x.head()
	l := look{"delivery-mode": map[bool]string{true: "2", false: "1"}[durable], "priority": fmt.Sprint(priority), "body": x.data}
	if ttl != nil {
		l["expiration"] = fmt.Sprint(ttl)
	}
	for i, value := range x.properties {
		text := fmt.Sprint(value)
		octets, isOctets := value.(amqp10.Binary)
		switch field := names10[i]; {
		case value == nil:
		case field == "user-id":
			l[field] = string(octets)
		case field == "message-id" || field == "correlation-id":
			switch {
			case value == uuidValue:
				l[field] = uuidText
			case isOctets:
				l["headers.x-"+field] = shown([]byte(octets))
			case len(text) > 255:
				l["headers.x-"+field] = shown(text)
			default:
				l[field] = text
			}
		case field == "reply-to" && text == "/queues/a%2Fb%20c":
			l[field] = "a/b c"
		case field == "creation-time":
			l["timestamp"] = "1700000001"
		case field == "group-id":
			l["app-id"] = text
		case field == "reply-to" || field == "content-type" || field == "content-encoding":
			l[field] = text
		}
	}
	for _, p := range x.application {
		if value, twin := valueTo091(p.Value); twin {
			l["headers."+p.Key.(string)] = shown(value)
		}
	}
	for _, p := range x.annotations {
		value, twin := valueTo091(p.Value)
		switch key := string(p.Key.(amqp10.Symbol)); {
		case key == "x-basic-type":
			l["type"] = "kind"
		case key == "x-cc":
			l["headers.CC"] = shown(value)
		case twin && strings.HasPrefix(key, "x-"):
			l["headers."+key] = shown(value)
		}
	}
	if !x.isData {
		l["type"], l["body"] = "amqp-1.0", string(x.body)
	}
	return l
}

func valueTo091(value any) (_ any, twin bool) {
	all := func(values []any) (any, bool) {
		list := []any{}
		for _, v := range values {
			if v, twin := valueTo091(v); twin {
				list = append(list, v)
			}
		}
		return list, true
	}
	switch x := value.(type) {
	case uint64:
		return int64(x), true
	case amqp10.Symbol:
		return string(x), true
	case amqp10.Binary:
		return string(x), true
	case amqp10.Timestamp:
		return message.Timestamp(x / 1000), true
	case amqp10.List:
		return all(x)
	case amqp10.Array:
		return all(x)
	case amqp10.Map:
		t := message.Table{}
		for _, p := range x {
			key, _ := amqp10.Text(p.Key)
			if v, twin := valueTo091(p.Value); twin {
				t = append(t, message.Field{Key: key, Value: v})
			}
		}
		return t, true
	case amqp10.Char, amqp10.UUID:
		return nil, false
	}
	return value, true
}

func (x *content10) route() routed {
	_, priority, ttl := x.head()
	r := routed{headers: map[string]any{}, priority: int(priority)}
	if ttl != nil {
		r.ttl = int(ttl.(uint32))
	}
	for _, p := range x.application {
		r.headers[p.Key.(string)] = p.Value
	}
	for _, p := range x.annotations {
		switch p.Key {
		case amqp10.Symbol("x-cc"):
			r.copies = []string{p.Value.(amqp10.List)[0].(string)}
		case amqp10.Symbol("x-delay"):
			r.delay = p.Value.(int32)
		}
	}
	return r
}

// seen091 decodes a message that was received over AMQP 0-9-1.
func seen091(properties, body []byte) (look, error) {
	p, err := message.ParseProperties(properties)
	if err != nil {
		return nil, err
	}
	headers, err := message.ParseTable(p.Headers)
	l := look{"body": string(body)}
	addProperties(l, &p)
	for _, f := range headers {
		l["headers."+f.Key] = shown(f.Value)
	}
	return l, err
}

// seen10 decodes a message that was received over AMQP 1.0, and includes the raw bytes of its bare
// message.
func seen10(h *amqp10.Head, whole []byte) (l look, err error) {
	l = look{"bare": string(whole[h.Bare:]), "body": string(whole[h.Body:])}
	parsed := func(b []byte) any {
		if b == nil {
			return nil
		}
		value, wrong := amqp10.Parse(b)
		if wrong != nil {
			err = wrong
		}
		return value
	}
	for i, value := range parsed(h.Header).(amqp10.List) {
		switch i {
		case 0:
			l["durable"] = fmt.Sprint(value)
		case 1, 2:
			if value != nil {
				l[[]string{"", "priority", "ttl"}[i]] = shown(value)
			}
		case 3:
			l["first"] = fmt.Sprint(value)
		case 4:
			l["failed"] = fmt.Sprint(value)
		}
	}
	properties, _ := parsed(h.Properties).(amqp10.List)
	for i, value := range properties {
		if value != nil {
			l[names10[i]] = shown(value)
		}
	}
	for prefix, section := range map[string][]byte{"annotation ": h.MessageAnnotations, "property ": h.ApplicationProperties} {
		m, _ := parsed(section).(amqp10.Map)
		for _, p := range m {
			key, _ := amqp10.Text(p.Key)
			l[prefix+key] = shown(p.Value)
		}
	}
	return l, err
}

// unlike describes how a received message differs from want, or returns "". It compares the AMQP
// 1.0 bare message by its raw bytes if want has them, and otherwise by its decoded fields.
func (l look) unlike(want look) string {
	l = maps.Clone(l)
	if _, octets := want["bare"]; !octets {
		delete(l, "bare")
		return l.differs(want)
	}
	maps.DeleteFunc(l, func(k, _ string) bool {
		return k == "body" || strings.HasPrefix(k, "property ") || slices.Contains(names10, k)
	})
	return l.differs(want)
}
