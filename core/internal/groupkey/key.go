package groupkey

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/understudy-mq/understudy/core/internal/annotation"
	"github.com/understudy-mq/understudy/core/internal/grouping"
	"github.com/understudy-mq/understudy/core/internal/route"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// The values of x-message-group-key.
const (
	RoutingKey   = "routing-key"
	GroupID      = "group-id"
	HeaderPrefix = "header:" // followed by the header's name
)

// The fields, as the router sees them, in which GroupID looks for a key.
const (
	headerGroupID    = "JMSXGroupID"
	fieldAppID       = route.PropertyPrefix + "app_id"   // AMQP 0-9-1's name for the group-id
	FieldLongGroupID = route.PropertyPrefix + "group_id" // a group-id that does not fit into app_id
)

// FieldUUIDs has a message's application properties of the type uuid, which are not among its headers
// because AMQP 0-9-1 lacks that type. Only the first uuidsSearched can be keys.
const (
	FieldUUIDs    = route.PropertyPrefix + "uuids"
	uuidsSearched = 64
)

var groupIDFields = [...]string{headerGroupID, fieldAppID, FieldLongGroupID}

// GroupIDPosition is the index of group-id among the properties of AMQP 1.0.
const GroupIDPosition = 10

// IsSource reports whether a value of x-message-group-key is valid.
func IsSource(source string) bool {
	name, isHeader := strings.CutPrefix(source, HeaderPrefix)
	return source == RoutingKey || source == GroupID || (isHeader && name != "" && len(name) <= math.MaxUint8)
}

// Message has the parts of a message in which its keys are. A published message has its record,
// a delayed message or dead letter its routing data, and a committed or moved message its digests.
type Message struct {
	Record  *message.Record
	Routing *annotation.Data // overrides the record's routing key
	Digests []uint64         // pairs of the digests of a source and of its key
	uuids   message.Table    // caches UUIDsOf the record; nil until they are needed
}

// keyText returns a header's value as a key. A number is the same key as its digits, since STOMP has
// only texts.
func keyText(value any) (key []byte, ok bool) {
	switch x := value.(type) {
	case nil:
		return nil, false
	case string:
		return []byte(x), true
	case []byte:
		return x, true
	}
	if n, isInteger := message.Integer(value); isInteger {
		return strconv.AppendInt(nil, n, 10), true
	}
	return fmt.Append(nil, message.Printed(value)), true
}

// field returns the value of a header or property, by the name that the router knows it by.
func (x *Message) field(name string) (key []byte, ok bool) {
	r := x.Record
	switch {
	case r == nil:
		fields := x.Routing.TableOfHeaders()
		value, found := fields.Get(name)
		if !found {
			nested, _ := fields.Get(FieldUUIDs)
			uuids, _ := nested.(message.Table)
			value, _ = uuids.Get(name)
		}
		return keyText(value)
	case name == fieldAppID:
		return message.Text(r.Properties, message.PropAppID), message.HasAny(r.Properties, message.PropAppID)
	case name == FieldLongGroupID:
		text, isText := route.TextProperty(r, GroupIDPosition)
		return []byte(text), isText
	}
	switch encoded := message.Header(r.Properties, name); {
	case len(encoded) == 0:
		if x.uuids == nil {
			x.uuids = UUIDsOf(r)
		}
		value, _ := x.uuids.Get(name)
		return keyText(value)
	case encoded[0] == 'S': // the usual case, which needs no copy: a type, a length of four bytes, and the text
		return encoded[5:], true
	default:
		return keyText(message.Value(encoded))
	}
}

// Key returns the message's key from a source, or false if it has none.
func (x *Message) Key(source string) (key []byte, ok bool) {
	switch {
	case x.Record == nil && x.Routing == nil:
		return nil, false
	case source == RoutingKey && x.Routing != nil:
		return []byte(x.Routing.Key), true
	case source == RoutingKey:
		return x.Record.RoutingKey, true
	case source != GroupID:
		return x.field(source[len(HeaderPrefix):])
	}
	for _, name := range groupIDFields {
		if key, ok = x.field(name); ok {
			break
		}
	}
	return key, ok
}

// UUIDsOf returns the value of FieldUUIDs, which is not nil. A UUID is the same key as its usual text.
func UUIDsOf(r *message.Record) message.Table {
	t := message.Table{}
	var h amqp10.Head
	if r.Form == message.FormAMQP091 || amqp10.ParseSections(r.Sections, &h) != nil || h.ApplicationProperties == nil {
		return t
	}
	section, _ := amqp10.Parse(h.ApplicationProperties) // the endpoint has validated it
	properties, _ := section.(amqp10.Map)
	for _, p := range properties {
		name, _ := amqp10.Text(p.Key)
		if id, ok := p.Value.(amqp10.UUID); ok && len(name) <= math.MaxUint8 && len(t) < uuidsSearched {
			t = append(t, message.Field{Key: name, Value: fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])})
		}
	}
	return t
}

// Digest returns the digest by which a queue knows the result of Key.
func Digest(key []byte, ok bool) uint64 {
	if !ok {
		return grouping.NoKey
	}
	return max(xxhash.Sum64(key), 1)
}
