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

// The headers in which a publisher says whose trace a message belongs to: W3C's, as OpenTelemetry's
// instrumentations write it, and MassTransit's, which has the same form.
const (
	headerParent   = endpoint.HeaderTrace
	headerActivity = "MT-Activity-Id"
	parentBytesMax = 128
)

// parent is what a publisher says of its span; the zero one is nothing.
type parent struct {
	trace   trace.TraceID
	span    trace.SpanID
	sampled bool
}

// read reads the headers of a message. What is no context counts as none; malformed says that there
// was one.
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

// parse reads 00-TRACE-SPAN-FLAGS. Of later versions, which may say more behind that, it takes the
// same.
func (p *parent) parse(b []byte) bool {
	const length = 2 + 1 + 32 + 1 + 16 + 1 + 2
	if len(b) < length || b[2] != '-' || b[35] != '-' || b[52] != '-' {
		return false
	}
	version := digits[b[0]]<<4 | digits[b[1]]
	flags := digits[b[54]]
	if digits[b[0]]|digits[b[1]]|digits[b[53]]|flags > 15 || version == 0xff || len(b) > length && (version == 0 || b[length] != '-') {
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
	if p.sampled = flags&1 != 0; p.sampled { // the ids of others are of no use
		_, _ = hex.Decode(p.trace[:], b[3:35])
		_, _ = hex.Decode(p.span[:], b[36:52])
	}
	return true
}

// Every message of an instrumented publisher has its ids checked, so they are looked at in words of
// eight characters.
const each, zeros = 0x0101010101010101, each * '0'

func word(b []byte) uint64 { return binary.LittleEndian.Uint64(b) }

// strays is 0 for a word of lower-case digits. Adding 0x80-c to an ASCII character sets its high
// bit if it is c or above.
func strays(x uint64) uint64 {
	digit := (x + each*(0x80-'0')) &^ (x + each*(0x7f-'9'))
	letter := (x + each*(0x80-'a')) &^ (x + each*(0x7f-'f'))
	return (^(digit | letter) | x) & (each * 0x80)
}

// digits are the values of characters, 0xff for those that are none.
var digits = func() (of [256]byte) {
	for c := range of {
		of[c] = 0xff
		if i := strings.IndexByte("0123456789abcdef", byte(c)); i >= 0 {
			of[c] = byte(i)
		}
	}
	return of
}()

// origin is what a publish's command says of its trace, for whoever tells of the message later.
type origin struct {
	trace  trace.TraceID
	parent trace.SpanID // the publisher's, zero for a trace that begins here
	began  time.Time    // when the message had come in
	node   uint64       // that took it in
}

// format is the first octet of an encoded origin. Of others nothing is told.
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

// ID is the id of the trace that a publish has named so (entry.Publish.Trace), "" where a newer
// version has said it.
func ID(text string) string {
	o, ok := decode(text)
	if !ok {
		return ""
	}
	return o.trace.String()
}
