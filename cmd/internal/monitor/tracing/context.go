package tracing

import (
	"encoding/binary"
	"encoding/hex"
	"strings"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/core/message"
)

// The headers that carry a publisher's trace context: the W3C header, which OpenTelemetry's
// instrumentations write, and MassTransit's, which has the same format.
const (
	headerParent   = endpoint.HeaderTrace
	headerActivity = "MT-Activity-Id"
	parentBytesMax = 128
)

// parent is the publisher's span context. The zero value means that there is none.
type parent struct {
	trace   trace.TraceID
	span    trace.SpanID
	sampled bool
}

// read finds the trace context in a message's headers. An invalid context is treated as absent, and
// sets malformed.
func (p *parent) read(properties []byte) (found, malformed bool) {
	if !message.HasAny(properties, message.PropHeaders) {
		return false, false
	}
	value := message.Header(properties, headerParent)
	if value == nil {
		value = message.Header(properties, headerActivity)
	}
	if value == nil {
		return false, false
	}
	found = len(value) <= parentBytesMax && (value[0] == 'S' || value[0] == 'x') && p.parse(value[5:])
	return found, !found
}

// parse parses a traceparent, 00-TRACE-SPAN-FLAGS. It ignores any fields that later versions
// append.
func (p *parent) parse(b []byte) bool {
	const length = 2 + 1 + 32 + 1 + 16 + 1 + 2
	if len(b) < length || b[2] != '-' || b[35] != '-' || b[52] != '-' {
		return false
	}
	version := digits[b[0]]<<4 | digits[b[1]]
	flags := digits[b[54]]
	if digits[b[0]]|digits[b[1]]|digits[b[53]]|flags > 15 || version == 0xff || (len(b) > length && (version == 0 || b[length] != '-')) {
		return false
	}
	t1 := word(b[3:])
	t2 := word(b[11:])
	t3 := word(b[19:])
	t4 := word(b[27:])
	s1 := word(b[36:])
	s2 := word(b[44:])
	if strays(t1)|strays(t2)|strays(t3)|strays(t4)|strays(s1)|strays(s2) != 0 || t1|t2|t3|t4 == zeros || s1|s2 == zeros {
		return false
	}
	if p.sampled = flags&1 != 0; p.sampled { // the ids are needed only for sampled messages
		_, _ = hex.Decode(p.trace[:], b[3:35])
		_, _ = hex.Decode(p.span[:], b[36:52])
	}
	return true
}

// The ids of every message from an instrumented publisher are validated, so for speed they are
// checked eight characters at a time.
const each, zeros = 0x0101010101010101, each * '0'

func word(b []byte) uint64 { return binary.LittleEndian.Uint64(b) }

// strays returns 0 if all eight bytes of x are lower-case hex digits. Adding 0x80-c to an ASCII
// character sets its high bit if it is c or above.
func strays(x uint64) uint64 {
	digit := (x + each*(0x80-'0')) &^ (x + each*(0x7f-'9'))
	letter := (x + each*(0x80-'a')) &^ (x + each*(0x7f-'f'))
	return (^(digit | letter) | x) & (each * 0x80)
}

// digits maps a lower-case hex digit to its value, and any other character to 0xff.
var digits = func() (of [256]byte) {
	for c := range of {
		of[c] = 0xff
		if i := strings.IndexByte("0123456789abcdef", byte(c)); i >= 0 {
			of[c] = byte(i)
		}
	}
	return of
}()

// origin is the trace context that is stored in a publish command, so that any node can export the
// message's later spans.
type origin struct {
	trace  trace.TraceID
	parent trace.SpanID // the publisher's span; zero if the broker started the trace
	began  time.Time    // when the broker received the message
	node   uint64       // the node that received the message
}

// format is the version byte of the trace context that is stored with a message. Contexts of other
// versions produce no spans.
const format = 1

func (o *origin) encode() []byte {
	b := append(make([]byte, 0, 48), format)
	b = append(append(b, o.trace[:]...), o.parent[:]...)
	b = binary.BigEndian.AppendUint64(b, uint64(o.began.UnixNano()))
	return binary.AppendUvarint(b, o.node)
}

func decode(text string) (o origin, ok bool) {
	b := []byte(text)
	if len(b) < 34 || b[0] != format {
		return o, false
	}
	copy(o.trace[:], b[1:])
	copy(o.parent[:], b[17:])
	o.began = time.Unix(0, int64(binary.BigEndian.Uint64(b[25:])))
	o.node, _ = binary.Uvarint(b[33:])
	return o, o.trace.IsValid()
}

// ID returns the trace id in a message's stored trace context (entry.Publish.Trace), or "" if a
// newer version encoded it.
func ID(text string) string {
	o, ok := decode(text)
	if !ok {
		return ""
	}
	return o.trace.String()
}
