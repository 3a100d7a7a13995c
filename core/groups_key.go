package core

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/annotation"
	"github.com/understudy-mq/understudy/core/internal/grouping"
	"github.com/understudy-mq/understudy/core/internal/groupkey"
	"github.com/understudy-mq/understudy/core/internal/route"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// groupFor returns the digest of a message's key in a queue with message groups. x may be nil.
func (q *queue) groupFor(cx *context, x *groupkey.Message) uint64 {
	if x == nil {
		return grouping.NoKey
	}
	source := xxhash.Sum64String(q.set.GroupKey)
	for i := 0; i+1 < len(x.Digests); i += 2 {
		if x.Digests[i] == source {
			return x.Digests[i+1]
		}
	}
	cx.steps += stepsGroup + x.Routing.Size()/8
	if x.Record != nil {
		cx.steps += (len(x.Record.Properties) + len(x.Record.Sections)) / 8
	}
	digest := groupkey.Digest(x.Key(q.set.GroupKey))
	x.Digests = append(x.Digests, source, digest)
	return digest
}

// findKeys lets the queues with message groups find their keys in the record of a publish.
func (p *publication) findKeys() {
	p.ownKeys = groupkey.Message{Record: &p.record, Digests: p.ownKeys.Digests[:0]}
	p.keys = &p.ownKeys
}

// digestsOf returns the digests that the queues of a publish need, for its transaction.
func (v *vhost) digestsOf(cx *context, p *publication) []uint64 {
	if p.keys == nil {
		return nil
	}
	for _, id := range p.routes {
		if q := v.queueByID(id); q.grouped() {
			q.groupFor(cx, p.keys)
		}
	}
	return append([]uint64(nil), p.keys.Digests...)
}

// keysOfPending returns the keys of a committed publish, or nil if its vhost has no message groups.
func (v *vhost) keysOfPending(p *pending) *groupkey.Message {
	if len(v.groupSources) == 0 {
		return nil
	}
	x := &groupkey.Message{Digests: p.GroupDigests}
	if p.Key != nil && len(p.Key.Passed) > 0 { // the commit may have routed a duplicate to other queues
		x.Routing = &p.Key.Routing
	}
	return x
}

// keysOfRouted returns the keys of a delayed message or dead letter, or nil if its vhost has no message
// groups. fields may be nil if no queue needs them.
func (v *vhost) keysOfRouted(routingKey string, fields *annotation.Data) *groupkey.Message {
	if len(v.groupSources) == 0 {
		return nil
	}
	routing := &annotation.Data{Key: routingKey}
	if fields != nil {
		routing.Headers = fields.Headers
	}
	return &groupkey.Message{Routing: routing}
}

// needsFields reports whether a queue among routes finds its keys in headers or properties.
func (v *vhost) needsFields(routes []uint32) bool {
	inFields := func(q *queue) bool { return q.grouped() && q.set.GroupKey != groupkey.RoutingKey }
	return len(v.groupSources) > 0 && countQueues(v, routes, inFields) > 0
}

// fieldsOf returns the encoded headers and properties that are kept to route a message later.
func (g *groupWide) fieldsOf(r *message.Record) []byte {
	t := route.Fields(r)
	if !g.has(feature.MessageGroups) {
		return message.AppendTable(nil, t)
	}
	if id, ok := route.TextProperty(r, groupkey.GroupIDPosition); ok && !message.HasAny(r.Properties, message.PropAppID) {
		t = append(message.Table{{Key: groupkey.FieldLongGroupID, Value: id}}, t...)
	}
	if due := g.dueOf(r); due != 0 {
		t = append(message.Table{{Key: fieldDeliveryTime, Value: due}}, t...)
	}
	if uuids := groupkey.UUIDsOf(r); len(uuids) > 0 {
		t = append(message.Table{{Key: groupkey.FieldUUIDs, Value: uuids}}, t...)
	}
	return message.AppendTable(nil, t)
}

// GroupKey returns a queued message's key, or false if it has none. source is the queue's
// x-message-group-key, and record the message's record.
func (x *MessageInfo) GroupKey(source string, record []byte) (key []byte, ok bool) {
	var r message.Record
	if !groupkey.IsSource(source) || message.ParseRecord(record, &r) != nil {
		return nil, false
	}
	if x.Extra != nil && x.Extra.Moved {
		r.RoutingKey = []byte(x.Extra.RoutingKey)
	}
	return (&groupkey.Message{Record: &r}).Key(source)
}

// HeadFor returns the data that entry.Move needs to move a message to a queue. source is that queue's
// x-message-group-key, or "".
func (x *MessageInfo) HeadFor(to, source string, record []byte) []byte {
	var head []byte
	if death := x.laterDeathIn(to); death != nil {
		head = annotation.HeadOf(record, death)
		x = &MessageInfo{Content: Content{Extra: &Extra{Moved: true, RoutingKey: death.Keys[0]}}}
	} else if x.Revives(to) {
		head = annotation.HeadOf(record, nil)
		x = &MessageInfo{}
	}
	if source == "" {
		return head
	}
	keyed := binary.BigEndian.AppendUint64([]byte{keyedHead}, xxhash.Sum64String(source))
	keyed = binary.BigEndian.AppendUint64(keyed, groupkey.Digest(x.GroupKey(source, record)))
	return append(keyed, head...)
}

// keyedHead begins the head of a message that moves to a queue with message groups. No record begins
// with it. The digests of the source and of the key follow, and then the usual head.
const (
	keyedHead      = 0xff
	keyedHeadBytes = 17
)

// splitHead returns the keys in the head of a moved message, or nil, and the rest of the head.
func (g *groupWide) splitHead(head []byte) (*groupkey.Message, []byte) {
	if len(head) < keyedHeadBytes || head[0] != keyedHead || !g.has(feature.MessageGroups) {
		return nil, head
	}
	digests := []uint64{binary.BigEndian.Uint64(head[1:]), binary.BigEndian.Uint64(head[9:])}
	return &groupkey.Message{Digests: digests}, head[keyedHeadBytes:]
}

// hasKeysFor reports whether each message of an entry.Move has the key that a queue needs.
func (q *queue) hasKeysFor(cx *context, messages []byte) bool {
	for q.grouped() && len(messages) > 0 {
		_, head, rest, err := entry.NextMoved(messages)
		keys, _ := cx.splitHead(head)
		if err != nil || keys == nil || keys.Digests[0] != xxhash.Sum64String(q.set.GroupKey) {
			return false
		}
		messages = rest
	}
	return true
}
