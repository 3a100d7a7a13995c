package bridge

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/convert"
	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	values "github.com/understudy-mq/understudy/core/message/amqp10"
)

// Headers and annotations that an Understudy acts on. A bridge forwards none that it received.
const (
	headerDedup      = "x-opt-dedup-id"
	headerQueue      = "x-pub-queue"
	headerExpiration = "x-pub-expiration"
)

// parcel is a message that passes through a bridge, still encoded in its source's protocol.
type parcel struct {
	is10          bool
	properties    []byte // AMQP 0-9-1 only
	body          []byte // with AMQP 1.0, all sections
	exchange, key string
	redelivered   bool
	malformed     error
	arrived       time.Time // AMQP 0-9-1 only

	tag    uint64 // the delivery tag at the source
	size   int    // the bytes counted toward heldBytesMax
	origin string // where an Understudy first stored it (core.Lineage); "" from other brokers
	offset int64  // in its stream, if it was read from one
	sum    uint64 // a hash of the body
	id     string // for deduplication at the destination

	expires     time.Time // zero unless the source has reported the message's remaining lifetime
	restartsTTL bool      // see Envelope
	queue       string    // if set, replaces the queue of a destination that keeps messages unchanged

	// The edits that the bridge makes to the message after any conversion, one for each protocol.
	change091 func(*parcel)
	change10  func(*sections)
}

func digest(b []byte) uint64 { return xxhash.Sum64(b) }

// received extracts the metadata that the source broker has added to a message, such as its stream
// offset and origin.
func (m *parcel) received(ours bool) {
	note := func(key string, value any) (remove bool) {
		switch key {
		case message.HeaderOffset:
			m.offset, _ = message.Integer(value)
		case endpoint.HeaderOrigin:
			if ours {
				m.origin, _ = value.(string)
			}
			return true
		case core.HeaderLifetime:
			if left, ok := message.Integer(value); ok && ours {
				m.expires = time.Now().Add(time.Duration(min(left, lifetimeMillis)) * time.Millisecond)
			}
			return true
		}
		return key == headerDedup || key == headerQueue || key == headerExpiration
	}
	if m.is10 {
		m.received10(note)
	} else if m.malformed = message.CheckProperties(m.properties); m.malformed == nil {
		m.removeHeaders(func(key, value []byte) bool {
			return bytes.HasPrefix(key, []byte("x-")) && note(string(key), message.Value(value))
		})
		m.sum = digest(m.body)
	}
}

func (m *parcel) received10(note func(string, any) bool) {
	s, err := parseSections(m.body)
	if m.malformed = err; err != nil {
		return
	}
	s.annotations = withoutKeys(s.annotations, func(key string, encoded []byte) bool {
		value, _ := values.Parse(encoded)
		if n, unsigned := value.(uint64); unsigned {
			value = int64(n)
		}
		switch key {
		case "x-exchange":
			m.exchange, _ = value.(string)
		case "x-routing-key":
			m.key, _ = value.(string)
		}
		return note(key, value)
	})
	if subject, has := s.property(propertySubject).(string); has {
		m.exchange = ""
		m.key = subject
	}
	header := values.FieldsOf(s.header)
	_, _, _, _ = header.Next(), header.Next(), header.Next(), header.Next()
	failures, _ := values.Unsigned(header.Next())
	m.redelivered, m.sum = failures > 0, digest(s.body)
	head, body := s.encode()
	if len(head) > len(m.body)-len(body) {
		m.body = append(head, body...)
		return
	}
	m.body = m.body[len(m.body)-len(body)-len(head):]
	copy(m.body, head)
}

// removeHeaders removes the headers for which take returns true, and the header table if it becomes
// empty.
func (m *parcel) removeHeaders(take func(key, value []byte) bool) {
	rest := message.CutHeaders(m.properties, nil, take)
	if len(rest) == len(m.properties) {
		return
	}
	m.properties = rest
	m.edit(func(p *message.Properties) {
		if len(p.Headers) == 0 {
			p.Set &^= message.PropHeaders
		}
	})
}

func (m *parcel) edit(change func(*message.Properties)) {
	if p, err := message.ParseProperties(m.properties); err == nil {
		change(&p)
		m.properties = message.AppendProperties(nil, &p)
	}
}

// header returns the value of an AMQP 0-9-1 header, or nil.
func (m *parcel) header(name string) any {
	if m.malformed != nil {
		return nil
	}
	if value := message.Header(m.properties, name); value != nil {
		return message.Value(value)
	}
	return nil
}

// setHeader sets an AMQP 0-9-1 header.
func (m *parcel) setHeader(name string, value any) {
	m.removeHeaders(func(key, _ []byte) bool { return string(key) == name })
	m.properties = message.AddHeader(m.properties, name, value)
}

// prepend adds an entry to the front of a header that lists the message's hops.
func (m *parcel) prepend(name string, hop amqp.Table) {
	before, _ := m.header(name).([]any)
	m.setHeader(name, append([]any{fields(hop)}, before...))
}

// keepUser removes the message's user-id property unless it equals user. A broker refuses a user-id
// that differs from the publisher's login.
func (m *parcel) keepUser(user string) {
	if message.HasAny(m.properties, message.PropUserID) {
		m.edit(func(p *message.Properties) {
			if p.UserID != user {
				p.Set &^= message.PropUserID
			}
		})
	}
}

// as091 returns a copy of the message as an AMQP 0-9-1 destination gets it.
func (m *parcel) as091() (*parcel, error) {
	out := *m
	if m.malformed != nil {
		return nil, m.malformed
	}
	if m.is10 {
		r, err := recordOf(m.body)
		if err != nil {
			return nil, fmt.Errorf("it cannot be converted to AMQP 0-9-1: %w", err)
		}
		out.is10 = false
		out.properties = r.Properties
		out.body = r.Body
		out.removeHeaders(func(key, _ []byte) bool { return string(key) == headerQueue || string(key) == headerDedup })
	}
	if m.change091 != nil {
		m.change091(&out)
	}
	return &out, nil
}

// recordOf converts an AMQP 1.0 message as the broker does for a consumer of AMQP 0-9-1.
func recordOf(encoded []byte) (r message.Record, err error) {
	var h values.Head
	if err := values.ParseHead(encoded, &h); err != nil {
		return r, err
	}
	r = message.Record{Form: message.FormSections, Sections: encoded[:h.Body], Body: encoded[h.Body:]}
	if head, size, lone := values.LoneData(r.Body); lone && uint64(len(r.Body)-head) == size {
		r.Form = message.FormData
		r.Body = r.Body[head:]
	}
	if r.Properties, err = convert.Properties(nil, &h, r.Form); err == nil && r.Form == message.FormSections {
		convert.Body(&r, nil)
	}
	return r, err
}

// as10 returns a copy of the message as an AMQP 1.0 destination gets it.
func (m *parcel) as10() (*sections, error) {
	if m.malformed != nil {
		return nil, m.malformed
	}
	encoded := m.body
	if !m.is10 {
		r := &message.Record{
			Form: message.FormAMQP091, Exchange: []byte(m.exchange), RoutingKey: []byte(m.key), Properties: m.properties,
			BodySize: uint64(len(m.body)), Body: m.body,
		}
		encoded = append(convert.Sections(nil, r, nil, convert.Delivery{First: true}), m.body...)
	}
	s, err := parseSections(encoded)
	if err == nil && m.change10 != nil {
		m.change10(s)
	}
	return s, err
}

// fields converts a table from a bridge's definition to the broker's own field types, sorted by
// key.
func fields(t amqp.Table) (out message.Table) {
	for _, key := range slices.Sorted(maps.Keys(t)) {
		out = append(out, message.Field{Key: key[:min(len(key), 255)], Value: fieldValue(t[key])})
	}
	return out
}

func fieldValue(v any) any {
	switch v := v.(type) {
	case amqp.Table:
		return fields(v)
	case []any:
		list := make([]any, len(v))
		for i := range v {
			list[i] = fieldValue(v[i])
		}
		return list
	case time.Time:
		return message.Timestamp(v.Unix())
	}
	return v
}

// field returns a table's value of type T, or the zero value.
func field[T any](t message.Table, key string) T {
	v, _ := t.Get(key)
	x, _ := v.(T)
	return x
}

func without(t message.Table, key string) message.Table {
	return slices.DeleteFunc(t, func(f message.Field) bool { return f.Key == key })
}

func with(t message.Table, key string, value any) message.Table {
	return append(without(t, key), message.Field{Key: key, Value: value})
}
