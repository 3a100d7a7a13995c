package route

import "github.com/understudy-mq/understudy/core/selector"

// ident identifies a binding within its source exchange.
type ident struct {
	dest Dest
	key  string
	args string
}

// binding connects an exchange to a queue or another exchange.
type binding struct {
	key      string
	queue    uint32
	excluded uint8              // the kinds of broker report that the binding does not forward
	weight   uint16             // its relative share of the keys, in a hashing exchange
	to       *exchange          // the destination where it is an exchange, else nil
	match    *match             // the headers to match, in a headers exchange
	selector *selector.Selector // an additional filter, or nil
	filter   *Filter            // decides about MQTT messages; see Router.SetFilter
	at       *bucket            // the bucket that holds the binding
	slot     int                // its index in the bucket
	point    uint64             // in a hashing exchange: its position if it has one, or else its destination's hash
	tie      uint64             // the destination's hash, which decides between bindings with equal points
}

// bucket holds bindings that match together, in no particular order (results are sorted).
type bucket struct {
	list   []*binding
	weight int    // the sum of the bindings' weights
	round  uint64 // identifies the last routing that followed the bucket's bindings
}

func (u *bucket) add(b *binding) {
	b.at = u
	b.slot = len(u.list)
	u.list = append(u.list, b)
	u.weight += int(b.weight)
}

// remove deletes a binding in O(1), because a fanout exchange may have very many.
func (u *bucket) remove(b *binding) {
	last := len(u.list) - 1
	u.list[b.slot] = u.list[last]
	u.list[b.slot].slot = b.slot
	u.list[last] = nil
	u.list = u.list[:last]
	u.weight -= int(b.weight)
}

// exchange holds the bindings of which it is the source.
type exchange struct {
	name              string
	kind              Kind
	delays            bool   // it delays messages that have x-delay
	ring              bool   // it hashes as RabbitMQ does: see ring.go
	sealed            bool   // no binding or alternate leads into it
	keyCache          uint32 // identifies its deduplication keys; 0 if it does not deduplicate
	alternate, hashed string
	gone              bool   // deleted; bindings of others may still lead here
	round             uint64 // identifies the last routing that visited the exchange
	index             map[ident]*binding
	keys              map[string]*bucket // direct
	all               bucket             // fanout, headers
	words             node               // topic
	ends              []int              // of a ring: the number of buckets up to each binding of all; empty until it is arranged

	cached map[string]span // by routing key
	whole  span            // the cached result for all routing keys, if hasAll
	hasAll bool
	warm   bool // the exchange has cached results
}

func newExchange(name string, kind Kind) *exchange {
	return &exchange{name: name, kind: kind, index: make(map[ident]*binding), keys: make(map[string]*bucket)}
}

// bind adds b unless it exists, and reports whether it did.
func (x *exchange) bind(id ident, b *binding) bool {
	if old := x.index[id]; old != nil {
		if old.to == b.to {
			return false
		}
		x.unbind(id) // the old binding led to a deleted exchange with the same name
	}
	x.index[id] = b
	x.ends = x.ends[:0]
	switch x.kind {
	case Direct:
		at := x.keys[id.key]
		if at == nil {
			at = new(bucket)
			x.keys[id.key] = at
		}
		at.add(b)
	case Topic:
		x.words.insert(id.key).bucket.add(b)
	default:
		x.all.add(b)
	}
	return true
}

// unbind removes a binding and returns it, nil if it was not there.
func (x *exchange) unbind(id ident) *binding {
	b := x.index[id]
	if b == nil {
		return nil
	}
	delete(x.index, id)
	x.ends = x.ends[:0]
	b.at.remove(b)
	if len(b.at.list) > 0 {
		return b
	}
	switch x.kind {
	case Direct:
		delete(x.keys, id.key)
	case Topic:
		x.words.insert(id.key).prune()
	}
	return b
}
