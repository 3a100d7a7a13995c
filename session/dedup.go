package session

import (
	"bytes"
	"fmt"
	"strconv"

	"github.com/cespare/xxhash/v2"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// The headers with which a client identifies a publish for deduplication. The broker removes them
// from the message. Otherwise an application that republishes a received message with its headers
// would have it dropped as a duplicate.
const (
	headerDedupID   = "x-dedup-id"
	annotationDedup = "x-opt-dedup-id" // the AMQP 1.0 message annotation
	headerPublisher = "x-pub-name"
	headerSequence  = "x-pub-seq"
	// headerQueue names the destination queue of a message from another broker. The message keeps its
	// exchange and routing key. Only administrators may set this header.
	headerQueue = "x-pub-queue"
	// headerExpiration may accompany headerQueue. It has the expiration that consumers are to see, or ""
	// for none. The property expiration then only sets the message's remaining lifetime.
	headerExpiration = "x-pub-expiration"
)

// dedupIDMax bounds a dedup id, in bytes.
const dedupIDMax = 1024

// recogniser extracts the deduplication ids from the publishes of a named session.
type recogniser struct {
	names      [][]byte // names of the headers that carry a dedup id
	byMessage  bool     // the message-id property also serves as a dedup id
	bridge     bool     // the client is a bridge (see IsBridge)
	presettled bool     // the client is a bridge with BridgePresettled
	stomp      bool     // the client speaks STOMP
	scratch    []byte   // buffer for the properties without the dedup headers

	// The following fields serve addChecksum.
	bodies         map[uint16]*xxhash.Digest // by channel, the pieces of an unfinished message
	hash           xxhash.Digest
	hashed, header []byte // buffers

	// The following fields describe the current publish.
	id          []byte
	fromMessage bool // id is the message id
	publisher   []byte
	sequence    uint64
	numbered    bool
	queue       []byte
	wrong       string
}

func newRecogniser(r *Request) *recogniser {
	if r.bridge {
		return &recogniser{bridge: true, presettled: r.presettled, names: [][]byte{[]byte(annotationDedup)}}
	}
	if r.Dedup == DedupOff {
		return nil
	}
	d := &recogniser{byMessage: r.Dedup == DedupMessageID, names: [][]byte{[]byte(headerDedupID), []byte(annotationDedup)}}
	d.bodies = map[uint16]*xxhash.Digest{}
	for _, name := range r.DedupHeaders {
		d.names = append(d.names, []byte(name))
	}
	return d
}

// recognise moves the deduplication headers from rec into d's fields. It returns an error text for
// the client if a value is invalid, and "" otherwise.
func (d *recogniser) recognise(rec *message.Record) (wrong string) {
	d.id = d.id[:0]
	d.publisher = d.publisher[:0]
	d.sequence = 0
	d.numbered = false
	d.fromMessage = false
	d.queue = d.queue[:0]
	d.wrong = ""
	if !message.HasAny(rec.Properties, message.PropHeaders|message.PropMessageID) {
		return ""
	}
	if d.mentioned(rec.Properties) {
		if rest := message.CutHeaders(rec.Properties, d.scratch, d.take); len(rest) != len(rec.Properties) {
			rec.Properties = rest
			d.scratch = rest
			if d.bridge {
				rec.Properties = withoutEmptyHeaders(rest)
			}
		}
	}
	switch {
	case d.wrong != "":
	case d.bridge && len(d.id) > 0:
		d.publisher = append(d.publisher, entry.PublisherOrdered...)
	case len(d.publisher) > 0 != d.numbered:
		d.wrong = fmt.Sprintf("%s and %s must be set together", headerPublisher, headerSequence)
	case d.byMessage && len(d.id) == 0 && !d.numbered:
		if p, err := message.ParseProperties(rec.Properties); err == nil {
			d.id = append(d.id, p.MessageID...)
			d.fromMessage = len(d.id) > 0
		}
	}
	return d.wrong
}

// withoutEmptyHeaders removes the headers property if it is empty, as it is when a message had only
// the headers that a bridge added for the broker.
func withoutEmptyHeaders(properties []byte) []byte {
	p, err := message.ParseProperties(properties)
	if err != nil || len(p.Headers) > 0 {
		return properties
	}
	p.Set &^= message.PropHeaders
	return message.AppendProperties(nil, &p)
}

// mentioned reports, without parsing, whether properties may contain a deduplication header.
func (d *recogniser) mentioned(properties []byte) bool {
	for _, name := range d.names {
		if bytes.Contains(properties, name) {
			return true
		}
	}
	return bytes.Contains(properties, []byte("x-pub-"))
}

// take stores the value of a header that is addressed to the broker, and reports whether key names
// such a header.
func (d *recogniser) take(key, value []byte) bool {
	switch name := string(key); {
	case d.bridge:
	case name == headerPublisher:
		name, ok := message.Value(value).(string)
		if !ok || name == "" || len(name) > entry.PublisherBytesMax {
			d.fail("%s must be text of 1 to %d bytes", headerPublisher, entry.PublisherBytesMax)
		}
		d.publisher = append(d.publisher[:0], name...)
		return true
	case name == headerSequence:
		n, ok := positive(message.Value(value))
		if !ok {
			d.fail("%s must be a whole number from 1 to 9223372036854775807", headerSequence)
		}
		d.sequence = n
		d.numbered = true
		return true
	}
	if string(key) == headerQueue {
		name, ok := message.Value(value).(string)
		if !ok || name == "" || len(name) > 255 {
			d.fail("%s must be a queue name", headerQueue)
		}
		d.queue = append(d.queue[:0], name...)
		return true
	}
	for _, name := range d.names {
		if bytes.Equal(key, name) {
			text, ok := textOf(message.Value(value))
			if !ok || text == "" || len(text) > dedupIDMax {
				d.fail("%s must be text of 1 to %d bytes, or a whole number", name, dedupIDMax)
			}
			d.id = append(d.id[:0], text...)
			return true
		}
	}
	return false
}

func (d *recogniser) fail(format string, args ...any) {
	if d.wrong == "" {
		d.wrong = fmt.Sprintf(format, args...)
	}
}

// positive converts value to an integer above 0. It accepts decimal text too, because some client
// libraries cannot send integers.
func positive(value any) (uint64, bool) {
	n, _ := message.Integer(value)
	if text, ok := value.(string); ok {
		n, _ = strconv.ParseInt(text, 10, 64)
	}
	return uint64(n), n > 0
}
