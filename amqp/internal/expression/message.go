package expression

import (
	"math"
	"reflect"

	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// Filter reports whether a message is wanted.
type Filter func(*Message) bool

// Message is the sections that filters read.
type Message struct {
	amqp10.Head
	GaveUp bool // a LIKE reached its limit

	application map[string]any // decoded on first use
}

// propertyNames are the fields of the properties section, in order.
var propertyNames = []string{
	"message-id", "user-id", "to", "subject", "reply-to", "correlation-id", "content-type", "content-encoding",
	"absolute-expiry-time", "creation-time", "group-id", "group-sequence", "reply-to-group-id",
}

// field returns the field at an index of an encoded list, nil if there is none.
func field(list []byte, index int) any {
	if list == nil {
		return nil
	}
	f := amqp10.FieldsOf(list)
	for range index {
		f.Next()
	}
	value, _ := amqp10.Parse(f.Next())
	return plain(value)
}

func (m *Message) priority() any {
	if p := field(m.Header, 1); p != nil {
		return p
	}
	return int64(4) // the specification's default
}

func (m *Message) applicationProperty(key string) (value any, ok bool) {
	if m.application == nil {
		parsed, _ := amqp10.Parse(m.ApplicationProperties)
		pairs, _ := parsed.(amqp10.Map)
		m.application = make(map[string]any, len(pairs))
		for _, p := range pairs {
			name, _ := amqp10.Text(p.Key)
			m.application[name] = plain(p.Value)
		}
	}
	value, ok = m.application[key]
	return value, ok
}

// plain returns a value as an int64, float64, bool or string, and nil for a compound one.
// Timestamps are milliseconds; symbols, binaries and UUIDs are strings.
func plain(value any) any {
	switch x := value.(type) {
	case amqp10.Binary:
		return string(x)
	case amqp10.UUID:
		return string(x[:])
	case bool:
		return x
	}
	switch v := reflect.ValueOf(value); {
	case v.Kind() == reflect.String:
		return v.String()
	case v.CanInt():
		return v.Int()
	case v.CanUint() && v.Uint() <= math.MaxInt64:
		return int64(v.Uint())
	case v.CanUint():
		return float64(v.Uint())
	case v.CanFloat():
		return v.Float()
	}
	return nil
}
