package route

import (
	"cmp"
	"math"
	"slices"
	"sort"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/core/message"
)

// A hashing exchange with a ring maps keys as RabbitMQ does. The ring is a row of buckets. The bindings
// own consecutive buckets in the order of their positions, one for each unit of weight.

// Idle is the position of a binding that owns no bucket of its exchange's ring.
const Idle = math.MaxUint64

// stepsJump is the cost of choosing a bucket.
const stepsJump = 20

// UseRing makes a hashing exchange without bindings map keys as RabbitMQ does. Each of its bindings
// then needs a position.
func (r *Router) UseRing(name string) {
	if x := r.exchanges[name]; x != nil {
		x.ring = true
	}
}

// SetPosition sets the position of a binding of a hashing exchange: its place in the order of a ring,
// or else the number that replaces its destination in rendezvous hashing.
func (r *Router) SetPosition(source string, d Dest, key string, args message.Table, position uint64) {
	if x := r.exchanges[source]; x != nil {
		if b := x.index[ident{d, key, Identity(args)}]; b != nil {
			b.point = position
			x.ends = x.ends[:0]
			r.cache.drop()
		}
	}
}

// arrange sorts the bindings by position, and gives each its buckets.
func (x *exchange) arrange() {
	slices.SortFunc(x.all.list, func(a, b *binding) int {
		return cmp.Or(cmp.Compare(a.point, b.point), cmp.Compare(a.tie, b.tie), strings.Compare(a.key, b.key))
	})
	end := 0
	for i, b := range x.all.list {
		if b.point != Idle {
			end += int(b.weight)
		}
		b.slot = i
		x.ends = append(x.ends, end)
	}
}

// chooseInRing returns the binding that owns the message's bucket; nil if there is none, or if finding
// it would exceed the limit.
func (w *walk) chooseInRing(x *exchange) *binding {
	u := &x.all
	w.steps += stepsJump + 2*len(u.list)/3 // every message pays for arrange, which depends on the replica
	seed := w.ringSeed(x)
	if w.over() || len(u.list) == 0 {
		return nil
	}
	if len(x.ends) == 0 {
		x.arrange()
	}
	buckets := x.ends[len(x.ends)-1]
	if buckets == 0 {
		return nil
	}
	at := int(seed % uint64(buckets))
	if x.kind == ConsistentHash {
		at = jump(seed, buckets)
	}
	return u.list[sort.SearchInts(x.ends, at+1)]
}

// ringSeed returns the number from which an exchange chooses the message's bucket. A modulus hash
// exchange hashes all routing keys, and nothing else.
func (w *walk) ringSeed(x *exchange) uint64 {
	var h termHash
	switch {
	case x.kind == ModulusHash:
		for _, key := range w.keys {
			h = w.addKey(h, key)
		}
		h = h.endOfList()
	case x.hashed == "":
		h = w.addKey(h, w.keys[0])
	default:
		return seedOf(w.hashedValue(x.hashed))
	}
	return uint64(h.sum())
}

func (w *walk) addKey(h termHash, key []byte) termHash {
	w.byKey = true
	w.steps += stepsLookup + 4*len(key)/bytesPerStep
	return h.binary(key)
}

// hashedValue returns the value of a header or property as RabbitMQ hashes it, or nil. The last of
// several headers with one name counts, and the timestamp property is hashed as its digits.
func (w *walk) hashedValue(name string) (value any) {
	w.openHeaders()
	if strings.HasPrefix(name, PropertyPrefix) {
		value, _ = w.headers.get(name)
		if seconds, ok := value.(message.Timestamp); ok {
			value = strconv.FormatUint(uint64(seconds), 10)
		}
	} else {
		w.steps += len(w.headers.table)
		for _, f := range w.headers.table {
			if f.Key == name {
				value = f.Value
			}
		}
	}
	w.steps += 4 * weigh(value)
	return value
}

// seedOf returns the seed for a value. An integer is its own seed, a timestamp counts in milliseconds,
// and only the first element of an array or table matters.
func seedOf(value any) uint64 {
	var h termHash
	switch x := value.(type) {
	case message.Timestamp:
		return uint64(x) * 1000
	case []any:
		if len(x) > 0 {
			return uint64(h.item(x[0]).sum())
		}
	case message.Table:
		if len(x) > 0 {
			return uint64(h.field(x[0]).sum())
		}
	}
	if n, ok := message.Integer(value); ok {
		return uint64(n)
	}
	return uint64(h.value(value).sum())
}
