package session

import (
	"cmp"
	"crypto/sha256"
	"hash"
	"hash/maphash"
	"slices"
	"sync"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// A policy can deduplicate by message id for a client that knows nothing of it. Such a client may use one
// id for several publishes: it sends an event to two queues, or retries a job that it has received. Its
// publish therefore counts as a resend only if the destination and the content are also the same, and if
// it does not pass on a delivery.

// receivedKept is how many of a connection's latest deliveries are remembered at least.
const receivedKept = 20_000

// resends tells a connection's resent messages from others with the same message id.
type resends struct {
	bodies map[uint16]hash.Hash // by channel, the pieces of an unfinished message; belongs to the command methods
	seed   maphash.Seed

	mu              sync.Mutex
	latest, earlier map[uint64]bool // hashes of received values
}

// received identifies a delivery. Only a redelivery has its exchange and routing key: a publish of it to
// another destination repeats the work of the first delivery, and so is checked like a resend.
type received struct {
	id            string
	again         bool
	exchange, key string
}

// newResends returns nil unless a policy has chosen deduplication by message id for a client that may
// reuse its ids. A JMS provider gives every send a new id.
func newResends(r *Request, properties message.Table) *resends {
	own, _ := properties.Get(keyDedup)
	product, _ := properties.Get("product")
	if r.Dedup != DedupMessageID || r.bridge || own != nil || product == "QpidJMS" {
		return nil
	}
	return &resends{bodies: map[uint16]hash.Hash{}, seed: maphash.MakeSeed(), latest: map[uint64]bool{}}
}

// noteDelivery remembers a message that the client is about to receive. It is safe from any goroutine.
func (r *resends) noteDelivery(e *Event, record []byte) {
	var rec message.Record
	if (e.Kind != core.EffectDelivered && e.Kind != core.EffectGot) || message.ParseRecord(record, &rec) != nil {
		return
	}
	p, err := message.ParseProperties(rec.Properties)
	if err != nil || p.MessageID == "" {
		return
	}
	x := received{id: p.MessageID}
	if e.Redelivered {
		x = redeliveryOf(p.MessageID, &rec)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.latest) >= receivedKept {
		r.earlier = r.latest
		r.latest = map[uint64]bool{}
	}
	r.latest[maphash.Comparable(r.seed, x)] = true
}

func redeliveryOf(id string, rec *message.Record) received {
	return received{id: id, again: true, exchange: string(rec.Exchange), key: string(rec.RoutingKey)}
}

func (r *resends) hasReceived(x received) bool {
	sum := maphash.Comparable(r.seed, x)
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.latest[sum] || r.earlier[sum]
}

// addBody adds bytes to the hash of a channel's message, and returns that hash.
func (r *resends) addBody(channel uint16, pieces ...[]byte) hash.Hash {
	h := r.bodies[channel]
	if h == nil {
		h = sha256.New()
		r.bodies[channel] = h
	}
	for _, piece := range pieces {
		h.Write(piece)
	}
	return h
}

// identifyResend extends a deduplication id that is a message id by a hash of the message, and exempts a
// retry from the check. All nodes and releases must derive the same id, so this hash is not addChecksum's.
func (s *Session) identifyResend(x *entry.Publish, rec *message.Record) {
	r := s.resends
	id := string(x.DedupID)
	x.First = r.hasReceived(received{id: id}) || r.hasReceived(redeliveryOf(id, rec))
	head := message.Record{
		Form:       message.FormAMQP091,
		Exchange:   rec.Exchange,
		RoutingKey: rec.RoutingKey,
		Properties: stableProperties(rec.Properties),
		BodySize:   rec.BodySize,
	}
	defer s.endMessage(x.Channel)
	x.DedupID = r.addBody(x.Channel, rec.Body, message.AppendRecord(nil, &head)).Sum(x.DedupID)
}

// stableProperties returns a message's properties without what a library may change when it encodes the
// message again: the timestamp, the trace context and the order of the headers.
func stableProperties(properties []byte) []byte {
	p, err := message.ParseProperties(properties)
	if err != nil {
		return properties
	}
	headers, err := message.ParseTable(p.Headers)
	if err != nil {
		return properties
	}
	headers = slices.DeleteFunc(headers, func(f message.Field) bool { return f.Key == "traceparent" || f.Key == "tracestate" })
	sortTables(headers)
	p.Headers = message.AppendTable(nil, headers)
	p.Set &^= message.PropTimestamp
	return message.AppendProperties(nil, &p)
}

// sortTables sorts all tables in a value by their keys.
func sortTables(value any) {
	switch v := value.(type) {
	case message.Table:
		slices.SortStableFunc(v, func(a, b message.Field) int { return cmp.Compare(a.Key, b.Key) })
		for _, f := range v {
			sortTables(f.Value)
		}
	case []any:
		for _, element := range v {
			sortTables(element)
		}
	}
}
