package convert

import (
	"bytes"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// Delivery has the values of a message's header and annotations that differ between deliveries.
type Delivery struct {
	First  bool   // the message was never delivered before
	Failed uint32 // number of earlier failed deliveries
	Read   bool   // the message is from a stream, and has its offset in a header
	// Remarks is an encoded field table of the annotations that consumers added with a modified
	// outcome.
	Remarks []byte
	// ReceivedTime repeats the header message.HeaderReceived as an annotation.
	ReceivedTime bool
}

// Sections appends the AMQP 1.0 encoding of everything that precedes a record's body. core.Render
// must have been called for r. parts are the pieces of the body that precede r.Body.
func Sections(dst []byte, r *message.Record, parts [][]byte, d Delivery) []byte {
	x, _ := message.ParseHandling(r.Properties) // the properties were validated at publish
	dst = header(dst, &x, d)
	if r.Form == message.FormAMQP091 {
		if x.Set&^(message.PropDeliveryMode|message.PropPriority|message.PropExpiration) == 0 {
			return amqp10.AppendDataHead(route(dst, r), r.BodySize)
		}
		return foreign(dst, r, parts, d)
	}
	var h amqp10.Head
	if err := amqp10.ParseSections(r.Sections, &h); err != nil {
		return append(dst, r.Sections...)
	}
	if h.MessageAnnotations == nil && d.Remarks == nil && !d.Read && !d.ReceivedTime && !mayHaveHistory(x.Headers) {
		dst = route(dst, r)
	} else {
		own, _ := parseMap("", h.MessageAnnotations)
		said, _ := message.ParseTable(d.Remarks)
		headers, _ := message.ParseTable(x.Headers)
		own = remarked(remarked(own, said), ofBroker(headers))
		dst = amqp10.AppendSection(dst, amqp10.SectionMessageAnnotations, d.annotations(own, r, headers))
	}
	return append(dst, r.Sections[h.Bare:]...)
}

// route appends the annotations that every message has: its exchange and routing key.
func route(dst []byte, r *message.Record) []byte {
	dst, at := amqp10.BeginSection(dst, amqp10.SectionMessageAnnotations)
	dst = amqp10.AppendString(amqp10.AppendSymbol(dst, keyExchange), text(r.Exchange))
	dst = amqp10.AppendString(amqp10.AppendSymbol(dst, keyRoutingKey), text(r.RoutingKey))
	return amqp10.Finish(dst, at, 4)
}

func header(dst []byte, x *message.Handling, d Delivery) []byte {
	dst, at := amqp10.BeginSection(dst, amqp10.SectionHeader)
	dst = amqp10.AppendBool(dst, x.DeliveryMode == 2)
	if x.Set&message.PropPriority != 0 {
		dst = amqp10.AppendUbyte(dst, x.Priority)
	} else {
		dst = amqp10.AppendNull(dst)
	}
	if ttl, ok := milliseconds(x.Expiration); ok {
		dst = amqp10.AppendUint(dst, ttl)
	} else {
		dst = amqp10.AppendNull(dst)
	}
	return amqp10.Finish(amqp10.AppendUint(amqp10.AppendBool(dst, d.First), d.Failed), at, 5)
}

// milliseconds parses the expiration property of an AMQP 0-9-1 message.
func milliseconds(text []byte) (uint32, bool) {
	if len(text) == 0 {
		return 0, false
	}
	n, err := strconv.ParseUint(string(text), 10, 32)
	return uint32(n), err == nil
}

// mayHaveHistory reports whether encoded headers may record deaths or earlier deliveries.
func mayHaveHistory(headers []byte) bool {
	return bytes.Contains(headers, []byte(headerDeaths)) || bytes.Contains(headers, []byte(headerCount)) ||
		bytes.Contains(headers, []byte(headerAcquired))
}

// ofBroker returns the headers in which the broker records a message's history, except x-death. A
// negative x-delay is one of them: it marks a delay that has elapsed.
func ofBroker(headers message.Table) (told message.Table) {
	for _, f := range headers {
		delay, _ := message.Integer(f.Value)
		delayPassed := f.Key == headerDelay && delay < 0
		death := strings.HasPrefix(f.Key, "x-first-death-") || strings.HasPrefix(f.Key, "x-last-death-")
		if delayPassed || death || f.Key == headerCount || f.Key == headerAcquired || f.Key == message.HeaderOffset {
			told = append(told, f)
		}
	}
	return told
}

// remarked merges said, the annotations that consumers added with modified outcomes, into the
// publisher's annotations, replacing those with the same key.
func remarked(own amqp10.Map, said message.Table) amqp10.Map {
	if len(said) == 0 {
		return own
	}
	last := make(map[string]int, len(said)) // the last field with a key wins
	for i, f := range said {
		last[string(symbol(f.Key))] = i
	}
	own = slices.DeleteFunc(own, func(p amqp10.Pair) bool {
		key, _ := amqp10.Text(p.Key)
		_, replaced := last[key]
		return replaced
	})
	for i, f := range said {
		key := symbol(f.Key)
		if value, ok := to10(f.Value); ok && last[string(key)] == i {
			own = append(own, amqp10.Pair{Key: key, Value: value})
		}
	}
	return own
}

// annotations returns the publisher's message annotations together with the broker's.
func (d Delivery) annotations(own amqp10.Map, r *message.Record, headers message.Table) amqp10.Map {
	own = slices.DeleteFunc(withArrays(own), func(p amqp10.Pair) bool {
		key, _ := amqp10.Text(p.Key)
		return key == keyExchange || key == keyRoutingKey || key == keyDeaths || key == keyDedup
	})
	own = append(own, amqp10.Pair{Key: amqp10.Symbol(keyExchange), Value: string(text(r.Exchange))},
		amqp10.Pair{Key: amqp10.Symbol(keyRoutingKey), Value: string(text(r.RoutingKey))})
	if d.ReceivedTime {
		own = withReceivedTime(own, headers)
	}
	if list, ok := headers.Get(headerDeaths); ok {
		if deaths := deathsOf(list); len(deaths) > 0 {
			own = append(own, amqp10.Pair{Key: amqp10.Symbol(keyDeaths), Value: deaths})
		}
	}
	return own
}

// withReceivedTime sets the annotation with a message's time of arrival, if the headers have that
// time.
func withReceivedTime(own amqp10.Map, headers message.Table) amqp10.Map {
	value, _ := headers.Get(message.HeaderReceived)
	at, ok := message.Integer(value)
	if !ok {
		return own
	}
	own = slices.DeleteFunc(own, func(p amqp10.Pair) bool {
		key, _ := amqp10.Text(p.Key)
		return key == keyReceived
	})
	return append(own, amqp10.Pair{Key: amqp10.Symbol(keyReceived), Value: amqp10.Timestamp(at)})
}

// deathsOf converts the x-death header to its AMQP 1.0 form.
func deathsOf(list any) amqp10.Array {
	items, _ := list.([]any)
	var out amqp10.Array
	for _, item := range items {
		t, ok := item.(message.Table)
		if !ok {
			continue
		}
		get := func(key string) any {
			v, _ := t.Get(key)
			v, _ = to10(v)
			return v
		}
		count, _ := get("count").(int64)
		m := amqp10.Map{
			{Key: amqp10.Symbol("queue"), Value: get("queue")}, {Key: amqp10.Symbol("reason"), Value: get("reason")},
			{Key: amqp10.Symbol("count"), Value: uint64(count)}, {Key: amqp10.Symbol("first-time"), Value: get("time")},
			{Key: amqp10.Symbol("last-time"), Value: get("time")}, {Key: amqp10.Symbol("exchange"), Value: get("exchange")},
			{Key: amqp10.Symbol("routing-keys"), Value: get("routing-keys")},
		}
		if text, _ := get("original-expiration").(string); text != "" {
			if ttl, err := strconv.ParseUint(text, 10, 32); err == nil {
				m = append(m, amqp10.Pair{Key: amqp10.Symbol("ttl"), Value: uint32(ttl)})
			}
		}
		out = append(out, m)
	}
	return out
}

// areSections reports whether a body consists of valid AMQP 1.0 sections. The type TypeSections is
// no proof, because any publisher can set it.
func areSections(parts [][]byte, last []byte) bool {
	var b amqp10.Body
	for _, piece := range parts {
		if b.Take(piece) != nil {
			return false
		}
	}
	return b.Take(last) == nil && b.Whole() == nil
}

// foreign appends the sections of a message that was published over AMQP 0-9-1, up to the octets of
// its body.
func foreign(dst []byte, r *message.Record, parts [][]byte, d Delivery) []byte {
	p, _ := message.ParseProperties(r.Properties)
	headers, _ := message.ParseTable(p.Headers)
	encoded := p.Type == TypeSections && areSections(parts, r.Body)
	var own, application amqp10.Map
	for _, f := range headers {
		value, ok := to10(f.Value)
		switch {
		case !ok || f.Key == headerDeaths || f.Key == "BCC":
		case f.Key == "CC":
			own = append(own, amqp10.Pair{Key: amqp10.Symbol(keyCopies), Value: value})
		case strings.HasPrefix(f.Key, "x-"):
			own = append(own, amqp10.Pair{Key: symbol(f.Key), Value: value})
		case isSimple(value):
			application = append(application, amqp10.Pair{Key: text(f.Key), Value: value})
		}
	}
	if p.Has(message.PropType) && !encoded {
		own = append(own, amqp10.Pair{Key: amqp10.Symbol(keyType), Value: text(p.Type)})
	}
	dst = amqp10.AppendSection(dst, amqp10.SectionMessageAnnotations, d.annotations(own, r, headers))
	if list := properties10(&p); list != nil {
		dst = amqp10.AppendSection(dst, amqp10.SectionProperties, list)
	}
	if p.Has(message.PropHeaders) && len(application) > 0 {
		dst = amqp10.AppendSection(dst, amqp10.SectionApplicationProperties, application)
	}
	if encoded {
		return dst
	}
	return amqp10.AppendDataHead(dst, r.BodySize)
}

func isSimple(value any) bool {
	switch value.(type) {
	case amqp10.List, amqp10.Map, amqp10.Array:
		return false
	}
	return true
}

// properties10 returns the properties section, nil for an empty one.
func properties10(p *message.Properties) amqp10.List {
	list := make(amqp10.List, 11)
	set := func(at int, which message.Property, value any) {
		if p.Has(which) {
			list[at] = value
		}
	}
	set(0, message.PropMessageID, idOf(p.MessageID))
	set(1, message.PropUserID, amqp10.Binary(p.UserID))
	set(4, message.PropReplyTo, Queue(p.ReplyTo))
	set(5, message.PropCorrelationID, idOf(p.CorrelationID))
	set(6, message.PropContentType, symbol(p.ContentType))
	set(7, message.PropContentEncoding, symbol(p.ContentEncoding))
	set(9, message.PropTimestamp, milliTime(p.Timestamp))
	set(10, message.PropAppID, text(p.AppID))
	for n := len(list); n > 0; n-- {
		if list[n-1] != nil {
			return list[:n]
		}
	}
	return nil
}

// idOf converts an AMQP 0-9-1 id: a urn:uuid becomes a UUID, invalid UTF-8 a binary, and anything
// else a string.
func idOf(text string) any {
	digits, isURN := strings.CutPrefix(text, uuidPrefix)
	if b, err := hex.DecodeString(strings.ReplaceAll(digits, "-", "")); isURN && err == nil && len(b) == 16 {
		return amqp10.UUID(b)
	}
	if !utf8.ValidString(text) {
		return amqp10.Binary(text)
	}
	return text
}
