package tracing

import (
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
)

// wire is an encoded OTLP protocol buffer. Spans are encoded directly, because the SDK needs about
// a hundred allocations for each. That was a third of the broker's CPU time with 1 % of messages
// traced.
type wire []byte

func (m *wire) octets(field protowire.Number, b []byte) {
	*m = protowire.AppendBytes(protowire.AppendTag(*m, field, protowire.BytesType), b)
}

// text appends a string field. It replaces invalid UTF-8, for which a collector would reject the
// whole request.
func (m *wire) text(field protowire.Number, s string) {
	if !utf8.ValidString(s) {
		s = strings.ToValidUTF8(s, "\ufffd")
	}
	*m = protowire.AppendString(protowire.AppendTag(*m, field, protowire.BytesType), s)
}

func (m *wire) number(field protowire.Number, n uint64) {
	*m = protowire.AppendVarint(protowire.AppendTag(*m, field, protowire.VarintType), n)
}

func (m *wire) flags(field protowire.Number, n uint32) {
	*m = protowire.AppendFixed32(protowire.AppendTag(*m, field, protowire.Fixed32Type), n)
}

func (m *wire) time(field protowire.Number, at time.Time) {
	*m = protowire.AppendFixed64(protowire.AppendTag(*m, field, protowire.Fixed64Type), uint64(at.UnixNano()))
}

// within wraps the bytes that write appends in a length-delimited field.
func (m *wire) within(field protowire.Number, write func()) {
	from := len(*m)
	write()
	var head [16]byte
	*m = slices.Insert(*m, from, protowire.AppendVarint(protowire.AppendTag(head[:0], field, protowire.BytesType), uint64(len(*m)-from))...)
}

// The field numbers of a span and of its nested messages.
const (
	spansOfScope protowire.Number = 2

	spanTrace, spanID, spanParent, spanName, spanKind protowire.Number = 1, 2, 4, 5, 6
	spanStart, spanEnd, spanAttributes                protowire.Number = 7, 8, 9
	spanEvents, spanLinks, spanStatus, spanFlags      protowire.Number = 11, 13, 15, 16

	eventTime, eventName                   protowire.Number = 1, 2
	linkTrace, linkSpan, linkFlags         protowire.Number = 1, 2, 6
	statusMessage, statusCode              protowire.Number = 2, 3
	attributeKey, attributeValue           protowire.Number = 1, 2
	valueOfText, valueOfTruth, valueOfWord protowire.Number = 1, 2, 3
)

// OTLP's values for a span's kind, status and flags.
const (
	kindInternal, kindProducer, kindConsumer = 1, 4, 5
	statusError                              = 2
	flagSampled, flagKnown, flagRemote       = 1, 0x100, 0x200 // flagKnown means that flagRemote is valid
)

// attributes appends attributes to an encoded span.
type attributes struct{ *wire }

func (a attributes) add(key string, value func()) {
	a.within(spanAttributes, func() {
		a.wire.text(attributeKey, key)
		a.within(attributeValue, value)
	})
}

// shortMax is the largest combined size of a key and a value for which every length prefix in the
// attribute takes one byte.
const shortMax = 120

// short appends the encoding of a small attribute up to its value. It is a fast path for attributes
// whose length prefixes each take one byte, which make up most of a span.
func (a attributes) short(key string, valueBytes int) []byte {
	const long = byte(protowire.BytesType)
	b := append(*a.wire, byte(spanAttributes)<<3|long, byte(4+len(key)+valueBytes), byte(attributeKey)<<3|long, byte(len(key)))
	return append(append(b, key...), byte(attributeValue)<<3|long, byte(valueBytes))
}

func (a attributes) text(key, v string) {
	if len(key)+len(v) > shortMax || !utf8.ValidString(v) {
		a.add(key, func() { a.wire.text(valueOfText, v) })
		return
	}
	*a.wire = append(append(a.short(key, 2+len(v)), byte(valueOfText)<<3|byte(protowire.BytesType), byte(len(v))), v...)
}

func (a attributes) number(key string, n uint64) {
	*a.wire = protowire.AppendVarint(append(a.short(key, 1+protowire.SizeVarint(n)), byte(valueOfWord)<<3), n)
}

func (a attributes) truth(key string) { *a.wire = append(a.short(key, 2), byte(valueOfTruth)<<3, 1) }
