package route

import "github.com/understudy-mq/understudy/core/selector"

// ident tells a binding of an exchange from its others.
type ident struct {
	dest Dest
	key  string
	args string
}

// binding is one way out of an exchange.
type binding struct {
	queue    uint32
	excluded uint8              // the kinds of restricted message that do not take it
	to       *exchange          // the destination where it is an exchange, else nil
	match    *match             // what a headers exchange asks for
	selector *selector.Selector // what else it asks for, or nil
	at       *bucket            // where it is kept, and
	slot     int                // its place there
	point    uint64             // where it lies for a hashing exchange, and
	weight   int                // how many times
}

// bucket holds bindings that match together, in no particular order (results are sorted).
type bucket struct {
	list   []*binding
	weight int    // of all its bindings
	round  uint64 // the last walk that followed it
}

func (u *bucket) add(b *binding) {
	b.at = u
	b.slot = len(u.list)
	u.list = append(u.list, b)
	u.weight += b.weight
}

// remove takes time that does not grow with the bucket: a fanout exchange may have very many
// bindings.
func (u *bucket) remove(b *binding) {
	last := len(u.list) - 1
	u.list[b.slot] = u.list[last]
	u.list[b.slot].slot = b.slot
	u.list[last] = nil
	u.list = u.list[:last]
	u.weight -= b.weight
}

// exchange holds the bindings of which it is the source.
type exchange struct {
	name              string
	kind              Kind
	delays            bool // it holds back what is to wait
	sealed            bool // only a message that starts here comes by
	alternate, hashed string
	gone              bool   // deleted; bindings of others may still lead here
	round             uint64 // the last walk that came by
	index             map[ident]*binding
	keys              map[string]*bucket // direct
	all               bucket             // fanout, headers
	words             node               // topic

	cached map[string]span // by routing key
	whole  span            // for every routing key, if hasAll
	hasAll bool
	warm   bool // has anything cached
}

func newExchange(name string, kind Kind) *exchange {
	return &exchange{name: name, kind: kind, index: make(map[ident]*binding), keys: make(map[string]*bucket)}
}

// bind adds b unless it is there; it says whether it did.
func (x *exchange) bind(id ident, b *binding) bool {
	if old := x.index[id]; old != nil {
		if old.to == b.to {
			return false
		}
		x.unbind(id) // it led to an exchange of that name that was deleted
	}
	x.index[id] = b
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

// unbind removes a binding and answers it, nil if it was not there.
func (x *exchange) unbind(id ident) *binding {
	b := x.index[id]
	if b == nil {
		return nil
	}
	delete(x.index, id)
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
