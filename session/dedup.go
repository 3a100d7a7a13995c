package session

import (
	"bytes"
	"fmt"
	"strconv"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// The headers by which a client says how to recognise a publish that it sends again. They are
// addressed to the broker and taken out: an application that publishes what it received, headers
// and all, must not have its retry swallowed.
const (
	headerDedupID   = "x-dedup-id"
	annotationDedup = "x-opt-dedup-id" // of AMQP 1.0
	headerPublisher = "x-pub-name"
	headerSequence  = "x-pub-seq"
	// headerQueue names the queue that a message of another broker goes to, whose exchange and key it
	// keeps. Only administrators may.
	headerQueue = "x-pub-queue"
)

// dedupIDMax bounds a dedup id, in bytes.
const dedupIDMax = 1024

// recogniser finds out of a named session's publishes how to recognise them.
type recogniser struct {
	names     [][]byte // of headers with a dedup id
	byMessage bool     // the message-id property is one
	bridge    bool     // other headers are the message's own, and publishes are ordered
	scratch   []byte   // of the properties without those headers

	// Of the publish at hand:
	id        []byte
	publisher []byte
	sequence  uint64
	numbered  bool
	queue     []byte
	wrong     string
}

func newRecogniser(r *Request) *recogniser {
	if r.bridge {
		return &recogniser{bridge: true, names: [][]byte{[]byte(annotationDedup)}}
	}
	if r.Dedup == DedupOff {
		return nil
	}
	d := &recogniser{byMessage: r.Dedup == DedupMessageID, names: [][]byte{[]byte(headerDedupID), []byte(annotationDedup)}}
	for _, name := range r.DedupHeaders {
		d.names = append(d.names, []byte(name))
	}
	return d
}

// recognise moves what a publish is known by out of its record, to id, publisher and sequence.
// wrong is a text for the client about a value that is none, "" for nothing.
func (d *recogniser) recognise(rec *message.Record) (wrong string) {
	d.id = d.id[:0]
	d.publisher = d.publisher[:0]
	d.sequence = 0
	d.numbered = false
	d.queue = d.queue[:0]
	d.wrong = ""
	if !message.HasAny(rec.Properties, message.PropHeaders|message.PropMessageID) {
		return ""
	}
	if d.mentioned(rec.Properties) {
		if cut := message.CutHeaders(rec.Properties, d.scratch, d.take); len(cut) != len(rec.Properties) {
			rec.Properties = cut
			d.scratch = cut
			if d.bridge {
				rec.Properties = withoutEmptyHeaders(cut)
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
		}
	}
	return d.wrong
}

// withoutEmptyHeaders removes a table that held only a bridge's own headers.
func withoutEmptyHeaders(properties []byte) []byte {
	p, err := message.ParseProperties(properties)
	if err != nil || len(p.Headers) > 0 {
		return properties
	}
	p.Set &^= message.PropHeaders
	return message.AppendProperties(nil, &p)
}

// mentioned is a quick look whether one of the headers may be there.
func (d *recogniser) mentioned(properties []byte) bool {
	for _, name := range d.names {
		if bytes.Contains(properties, name) {
			return true
		}
	}
	return bytes.Contains(properties, []byte("x-pub-"))
}

// take takes one header, if it is one of ours.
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

// positive is a whole number above 0, or the text of one, as libraries that have no integers send
// it.
func positive(value any) (uint64, bool) {
	n, _ := message.Integer(value)
	if text, ok := value.(string); ok {
		n, _ = strconv.ParseInt(text, 10, 64)
	}
	return uint64(n), n > 0
}
