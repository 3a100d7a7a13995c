package session

import (
	"bytes"
	"encoding/binary"
	"slices"
	"unicode/utf8"

	"github.com/cespare/xxhash/v2"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A client may use one deduplication id for different messages: it takes the id from its data, or its
// counter starts again. So a publish has a checksum of its destination, properties and body, without the
// parts that a library sets anew when it resends. Every node and release must compute the same checksum.

// volatileProperties are left out of a checksum. The headers are hashed apart, because their order may change.
const volatileProperties = message.PropTimestamp | message.PropMessageID | message.PropExpiration | message.PropHeaders

// The headers that a checksum leaves out: times of sending, the contexts of tracing libraries, and the numbers by which
// Spring AMQP matches confirms and returns. A name that is too general here loses messages, and a missing one only duplicates them.
var (
	// volatileNames has whole names, and volatilePhrases has words that may be anywhere in a name. Both are as from appendWords.
	volatileNames   = phrases("time x-time ce-time cloud-events-time baggage mt-activity-id")
	volatilePhrases = phrases(`timestamp time-stamp sent-at sent-time send-time time-sent published-at publish-time created-at
		creation-time enqueued-at enqueued-time received-time
		trace traceparent tracestate traceid tracecontext tracer span-id spanid span-context ot-baggage uberctx b3 sw8 datadog dd-pathway
		newrelic instana diagnostic-id correlation-context return-correlation returned-message-correlation`)
)

// brokerHeaders change what the broker does with a message, so they count even if their values are timestamps.
var brokerHeaders = []string{"x-opt-delivery-time", "x-delay", "x-expires-at", "x-deduplication-header", "x-stream-filter-value"}

func phrases(text string) (list [][]byte) {
	for _, phrase := range bytes.Fields([]byte(text)) {
		list = append(list, appendWords(nil, phrase))
	}
	return list
}

// appendWords appends the words of a name in lower case, between hyphens: "NServiceBus.TimeSent" is "-nservice-bus-time-sent-".
func appendWords(dst, name []byte) []byte {
	dst = append(dst, '-')
	afterLower := false
	for _, c := range name {
		upper := 'A' <= c && c <= 'Z'
		lower := ('a' <= c && c <= 'z') || ('0' <= c && c <= '9') || c >= utf8.RuneSelf
		switch {
		case upper && afterLower:
			dst = append(dst, '-', c+'a'-'A')
		case upper:
			dst = append(dst, c+'a'-'A')
		case lower:
			dst = append(dst, c)
		default:
			dst = append(dst, '-')
		}
		afterLower = lower
	}
	return append(dst, '-')
}

// volatile reports whether a checksum leaves a header out.
func (d *recogniser) volatile(name []byte, isTimestamp bool) bool {
	if d.stomp && (string(name) == "receipt" || string(name) == "transaction") { // libraries number them by frame
		return true
	}
	if isTimestamp {
		return !slices.Contains(brokerHeaders, string(name))
	}
	d.header = appendWords(d.header[:0], name)
	return slices.ContainsFunc(volatileNames, func(whole []byte) bool { return bytes.Equal(d.header, whole) }) ||
		slices.ContainsFunc(volatilePhrases, func(phrase []byte) bool { return bytes.Contains(d.header, phrase) })
}

// addPiece hashes a piece of a large body. Only its publish shows whether the message has an id.
func (d *recogniser) addPiece(channel uint16, pieces [][]byte) {
	if d.bodies[channel] == nil {
		d.bodies[channel] = xxhash.New()
	}
	for _, b := range pieces {
		_, _ = d.bodies[channel].Write(b) // it never fails
	}
}

// endMessage forgets the pieces of a channel's message.
func (s *Session) endMessage(channel uint16) {
	if s.dedup != nil {
		delete(s.dedup.bodies, channel)
	}
	if s.resends != nil {
		delete(s.resends.bodies, channel)
	}
}

// addChecksum completes a publish that has an id or a sequence number. A bridge needs no checksum, because
// its ids are unique, and it must have none, because it may change a message's headers at each attempt.
func (s *Session) addChecksum(x *entry.Publish, rec *message.Record) {
	d := s.dedup
	if d.bridge || !x.Marked() || (len(x.DedupID) == 0 && !feature.ResendChecksums.In(s.group.o.Level(s.home.Group))) {
		return
	}
	h := d.bodies[x.Channel]
	if h == nil {
		h = &d.hash
		h.Reset()
	}
	p, _ := message.ParseProperties(rec.Properties) // they are validated
	p.Set &^= volatileProperties
	var b []byte
	if rec.Form > message.FormAMQP091 { // its properties are a conversion, which leaves much out
		b = d.appendSections(d.hashed[:0], rec.Sections)
	} else {
		b = binary.BigEndian.AppendUint64(d.hashed[:0], d.hashHeaders(rec.Properties))
	}
	b = message.AppendRecord(b, &message.Record{Exchange: rec.Exchange, RoutingKey: rec.RoutingKey, BodySize: rec.BodySize})
	d.hashed = append(message.AppendProperties(b, &p), d.queue...)
	_, _ = h.Write(rec.Body) // it never fails
	_, _ = h.Write(d.hashed)
	x.SetChecksum(max(h.Sum64(), 1), d.hashed[:0])
}

// hashHeaders returns a hash of the headers that are not volatile, whatever their order.
func (d *recogniser) hashHeaders(properties []byte) (sum uint64) {
	message.CutHeaders(properties, d.hashed, func(key, value []byte) bool {
		if d.volatile(key, value[0] == 'T') {
			return false
		}
		if value[0] == 'F' || value[0] == 'A' { // a table, or an array that may contain one
			nested := message.Table{{Value: message.Value(value)}}
			sortTables(nested)
			value = message.AppendTable(nil, nested)
		}
		d.header = append(append(d.header[:0], key...), value...)
		sum += xxhash.Sum64(d.header)
		return false
	})
	return sum
}

// appendSections appends what counts of the properties, application properties and message annotations of AMQP 1.0.
func (d *recogniser) appendSections(dst, sections []byte) []byte {
	const messageID, absoluteExpiryTime, creationTime, fieldCount = 0, 8, 9, 13
	var head amqp10.Head
	_ = amqp10.ParseSections(sections, &head) // they are validated
	fields := amqp10.FieldsOf(head.Properties)
	for i := range fieldCount {
		if field := fields.Next(); field != nil && i != messageID && i != absoluteExpiryTime && i != creationTime {
			dst = append(append(dst, byte(i)), field...)
		}
	}
	for _, section := range [...][]byte{head.ApplicationProperties, head.MessageAnnotations} {
		var pairs amqp10.Map
		if section != nil {
			parsed, _ := amqp10.Parse(section) // it is validated
			pairs, _ = parsed.(amqp10.Map)
		}
		pairs = slices.DeleteFunc(pairs, func(p amqp10.Pair) bool {
			name, _ := amqp10.Text(p.Key)
			_, isTimestamp := p.Value.(amqp10.Timestamp)
			isID := slices.ContainsFunc(d.names, func(id []byte) bool { return string(id) == name })
			return isID || d.volatile([]byte(name), isTimestamp)
		})
		dst = binary.BigEndian.AppendUint64(dst, d.hashValue(pairs))
	}
	return dst
}

// hashValue returns a hash of a value of AMQP 1.0, whatever the order of its maps.
func (d *recogniser) hashValue(value any) (sum uint64) {
	switch x := value.(type) {
	case amqp10.Map:
		for _, p := range x {
			sum += d.hashValue(amqp10.List{p.Key, p.Value})
		}
		return sum
	case amqp10.List:
		var hashes []byte
		for _, element := range x {
			hashes = binary.BigEndian.AppendUint64(hashes, d.hashValue(element))
		}
		return xxhash.Sum64(hashes)
	}
	d.header = amqp10.Append(d.header[:0], value)
	return xxhash.Sum64(d.header)
}
