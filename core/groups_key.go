package core

import (
	"encoding/binary"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/grouping"
	"github.com/understudy-mq/understudy/core/internal/route"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A queue's x-message-group-key is the source of its messages' keys. The queue keeps only a digest of
// each key. Two keys with the same digest form one group, which costs parallelism but never order.

// The values of x-message-group-key.
const (
	sourceRoutingKey = "routing-key"
	sourceGroupID    = "group-id"
	sourceHeader     = "header:" // followed by the header's name
)

// The fields, as the router sees them, in which sourceGroupID looks for a key.
const (
	headerGroupID    = "JMSXGroupID"
	fieldAppID       = route.PropertyPrefix + "app_id"   // AMQP 0-9-1's name for the group-id
	fieldLongGroupID = route.PropertyPrefix + "group_id" // a group-id that does not fit into app_id
)

// fieldUUIDs has a message's application properties of the type uuid, which are not among its headers
// because AMQP 0-9-1 lacks that type. Only the first uuidsSearched can be keys.
const (
	fieldUUIDs    = route.PropertyPrefix + "uuids"
	uuidsSearched = 64
)

var groupIDFields = [...]string{headerGroupID, fieldAppID, fieldLongGroupID}

// groupIDPosition is the index of group-id among the properties of AMQP 1.0.
const groupIDPosition = 10

func isGroupSource(source string) bool {
	name, isHeader := strings.CutPrefix(source, sourceHeader)
	return source == sourceRoutingKey || source == sourceGroupID || (isHeader && name != "" && len(name) <= math.MaxUint8)
}

// keyedMessage has the parts of a message in which its keys are. A published message has its record,
// a delayed message or dead letter its routing data, and a committed or moved message its digests.
type keyedMessage struct {
	record  *message.Record
	routing *annotationData // overrides the record's routing key
	digests []uint64        // pairs of the digests of a source and of its key
	uuids   message.Table   // caches uuidsOf the record; nil until they are needed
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
	return fmt.Append(nil, printed(value)), true
}

// field returns the value of a header or property, by the name that the router knows it by.
func (x *keyedMessage) field(name string) (key []byte, ok bool) {
	r := x.record
	switch {
	case r == nil:
		fields := x.routing.tableOfHeaders()
		value, found := fields.Get(name)
		if !found {
			nested, _ := fields.Get(fieldUUIDs)
			uuids, _ := nested.(message.Table)
			value, _ = uuids.Get(name)
		}
		return keyText(value)
	case name == fieldAppID:
		return message.Text(r.Properties, message.PropAppID), message.HasAny(r.Properties, message.PropAppID)
	case name == fieldLongGroupID:
		text, isText := textProperty(r, groupIDPosition)
		return []byte(text), isText
	}
	switch encoded := message.Header(r.Properties, name); {
	case len(encoded) == 0:
		if x.uuids == nil {
			x.uuids = uuidsOf(r)
		}
		value, _ := x.uuids.Get(name)
		return keyText(value)
	case encoded[0] == 'S': // the usual case, which needs no copy: a type, a length of four bytes, and the text
		return encoded[5:], true
	default:
		return keyText(message.Value(encoded))
	}
}

// uuidsOf returns the value of fieldUUIDs, which is not nil. A UUID is the same key as its usual text.
func uuidsOf(r *message.Record) message.Table {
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

func (x *keyedMessage) key(source string) (key []byte, ok bool) {
	switch {
	case x.record == nil && x.routing == nil:
		return nil, false
	case source == sourceRoutingKey && x.routing != nil:
		return []byte(x.routing.Key), true
	case source == sourceRoutingKey:
		return x.record.RoutingKey, true
	case source != sourceGroupID:
		return x.field(source[len(sourceHeader):])
	}
	for _, name := range groupIDFields {
		if key, ok = x.field(name); ok {
			break
		}
	}
	return key, ok
}

func digestOfKey(key []byte, ok bool) uint64 {
	if !ok {
		return grouping.NoKey
	}
	return max(xxhash.Sum64(key), 1)
}

// groupFor returns the digest of a message's key in a queue with message groups. x may be nil.
func (m *Machine) groupFor(q *queue, x *keyedMessage) uint64 {
	if x == nil {
		return grouping.NoKey
	}
	source := xxhash.Sum64String(q.set.groupKey)
	for i := 0; i+1 < len(x.digests); i += 2 {
		if x.digests[i] == source {
			return x.digests[i+1]
		}
	}
	m.steps += stepsGroup + x.routing.size()/8
	if x.record != nil {
		m.steps += (len(x.record.Properties) + len(x.record.Sections)) / 8
	}
	digest := digestOfKey(x.key(q.set.groupKey))
	x.digests = append(x.digests, source, digest)
	return digest
}

// findKeys lets the queues with message groups find their keys in the record of a publish.
func (p *publication) findKeys() {
	p.ownKeys = keyedMessage{record: &p.record, digests: p.ownKeys.digests[:0]}
	p.keys = &p.ownKeys
}

// digestsOf returns the digests that the queues of a publish need, for its transaction.
func (m *Machine) digestsOf(v *vhost, p *publication) []uint64 {
	if p.keys == nil {
		return nil
	}
	for _, id := range p.routes {
		if q := v.queueByID(id); q.grouped() {
			m.groupFor(q, p.keys)
		}
	}
	return append([]uint64(nil), p.keys.digests...)
}

// keysOfPending returns the keys of a committed publish, or nil if its vhost has no message groups.
func (v *vhost) keysOfPending(p *pending) *keyedMessage {
	if len(v.groupSources) == 0 {
		return nil
	}
	x := &keyedMessage{digests: p.GroupDigests}
	if p.Key != nil && len(p.Key.Passed) > 0 { // the commit may have routed a duplicate to other queues
		x.routing = &p.Key.Routing
	}
	return x
}

// keysOfRouted returns the keys of a delayed message or dead letter, or nil if its vhost has no message
// groups. fields may be nil if no queue needs them.
func (v *vhost) keysOfRouted(routingKey string, fields *annotationData) *keyedMessage {
	if len(v.groupSources) == 0 {
		return nil
	}
	routing := &annotationData{Key: routingKey}
	if fields != nil {
		routing.Headers = fields.Headers
	}
	return &keyedMessage{routing: routing}
}

// needsFields reports whether a queue among routes finds its keys in headers or properties.
func (v *vhost) needsFields(routes []uint32) bool {
	inFields := func(q *queue) bool { return q.grouped() && q.set.groupKey != sourceRoutingKey }
	return len(v.groupSources) > 0 && countQueues(v, routes, inFields) > 0
}

// fieldsOf returns the encoded headers and properties that are kept to route a message later.
func (m *Machine) fieldsOf(r *message.Record) []byte {
	t := routedBy(r)
	if !m.has(feature.MessageGroups) {
		return message.AppendTable(nil, t)
	}
	if id, ok := textProperty(r, groupIDPosition); ok && !message.HasAny(r.Properties, message.PropAppID) {
		t = append(message.Table{{Key: fieldLongGroupID, Value: id}}, t...)
	}
	if due := m.dueOf(r); due != 0 {
		t = append(message.Table{{Key: fieldDeliveryTime, Value: due}}, t...)
	}
	if uuids := uuidsOf(r); len(uuids) > 0 {
		t = append(message.Table{{Key: fieldUUIDs, Value: uuids}}, t...)
	}
	return message.AppendTable(nil, t)
}

// GroupKey returns a queued message's key, or false if it has none. source is the queue's
// x-message-group-key, and record the message's record.
func (x *MessageInfo) GroupKey(source string, record []byte) (key []byte, ok bool) {
	var r message.Record
	if !isGroupSource(source) || message.ParseRecord(record, &r) != nil {
		return nil, false
	}
	if x.Extra != nil && x.Extra.Moved {
		r.RoutingKey = []byte(x.Extra.RoutingKey)
	}
	return (&keyedMessage{record: &r}).key(source)
}

// HeadFor returns the data that entry.Move needs to move a message to a queue. source is that queue's
// x-message-group-key, or "".
func (x *MessageInfo) HeadFor(to, source string, record []byte) []byte {
	var head []byte
	if death := x.laterDeathIn(to); death != nil {
		head = headOf(record, death)
		x = &MessageInfo{Content: Content{Extra: &Extra{Moved: true, RoutingKey: death.Keys[0]}}}
	} else if x.Revives(to) {
		head = headOf(record, nil)
		x = &MessageInfo{}
	}
	if source == "" {
		return head
	}
	keyed := binary.BigEndian.AppendUint64([]byte{keyedHead}, xxhash.Sum64String(source))
	keyed = binary.BigEndian.AppendUint64(keyed, digestOfKey(x.GroupKey(source, record)))
	return append(keyed, head...)
}

// keyedHead begins the head of a message that moves to a queue with message groups. No record begins
// with it. The digests of the source and of the key follow, and then the usual head.
const (
	keyedHead      = 0xff
	keyedHeadBytes = 17
)

// splitHead returns the keys in the head of a moved message, or nil, and the rest of the head.
func (m *Machine) splitHead(head []byte) (*keyedMessage, []byte) {
	if len(head) < keyedHeadBytes || head[0] != keyedHead || !m.has(feature.MessageGroups) {
		return nil, head
	}
	digests := []uint64{binary.BigEndian.Uint64(head[1:]), binary.BigEndian.Uint64(head[9:])}
	return &keyedMessage{digests: digests}, head[keyedHeadBytes:]
}

// hasKeysFor reports whether each message of an entry.Move has the key that a queue needs.
func (m *Machine) hasKeysFor(to *queue, messages []byte) bool {
	for to.grouped() && len(messages) > 0 {
		_, head, rest, err := entry.NextMoved(messages)
		keys, _ := m.splitHead(head)
		if err != nil || keys == nil || keys.digests[0] != xxhash.Sum64String(to.set.groupKey) {
			return false
		}
		messages = rest
	}
	return true
}
