package route

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/core/message"
)

// ErrMatch says that a headers binding's x-match is none of all, any, all-with-x and any-with-x; it
// is wrapped with what it is.
var ErrMatch = errors.New("invalid x-match field")

// ErrWeight says that the key of a binding of a consistent hash exchange is no number from 1 to
// WeightMax.
var ErrWeight = errors.New("invalid weight")

// ErrKey says that a binding of a local random exchange has a key.
var ErrKey = errors.New("binding key not permitted")

// ErrExchange says that Bind names an exchange that is not declared.
var ErrExchange = errors.New("no such exchange")

// Kind is an exchange type.
type Kind uint8

// The exchange types.
const (
	Direct Kind = iota + 1
	Fanout
	Topic
	Headers
	ConsistentHash // one destination per routing key, or value of a header; a binding's key is its weight
	Random         // one destination per message
	ModulusHash    // as ConsistentHash, all weights being 1
	LocalRandom    // as Random; its bindings have no key
)

var kindNames = [...]string{Direct: "direct", Fanout: "fanout", Topic: "topic", Headers: "headers",
	ConsistentHash: "x-consistent-hash", Random: "x-random", ModulusHash: "x-modulus-hash", LocalRandom: "x-local-random"}

// String is what clients call the kind.
func (k Kind) String() string { return kindNames[k] }

// ParseKind answers the kind that a client calls s.
func ParseKind(s string) (Kind, bool) {
	at := slices.Index(kindNames[Direct:], s)
	return Direct + Kind(at), at >= 0
}

// Dest is where a binding leads: another exchange, or where Exchange is empty the queue with id
// Queue.
type Dest struct {
	Exchange string
	Queue    uint32
}

// Router is a vhost's routing table.
type Router struct {
	exchanges map[string]*exchange
	names     map[string]*name // the default exchange
	last      *name            // of those, the one that was routed to last; may be nil
	readers   int              // exchanges and bindings that may go by a property
	cache     cache
	walk      walk
	place     func(queue uint32) uint64 // nil: hashing exchanges place a queue by its id
}

// PlaceQueues has hashing exchanges place each queue that is bound from now on by a function.
func (r *Router) PlaceQueues(point func(queue uint32) uint64) { r.place = point }

// name is a queue's binding to the default exchange.
type name struct {
	queue string
	id    uint32
}

// New makes an empty table; only the default exchange "" is there.
func New() *Router {
	return &Router{exchanges: make(map[string]*exchange), names: make(map[string]*name), walk: walk{limit: math.MaxInt}}
}

// Declare adds an exchange. One that exists is left as it is.
func (r *Router) Declare(name string, kind Kind) {
	if r.exchanges[name] == nil {
		r.exchanges[name] = newExchange(name, kind)
		r.cache.drop() // it may be somebody's alternate
	}
}

// PropertyPrefix begins the names under which the properties of a message are among its headers,
// ahead of them. A client's own header of such a name counts where the message lacks the property.
const PropertyPrefix = "\x00"

// Configure says where what exchange name routes nowhere goes, "" for nowhere, and which header's
// or property's value a hashing exchange looks at, "" for the routing key.
func (r *Router) Configure(name, alternate, hashed string) {
	if x := r.exchanges[name]; x != nil && (x.alternate != alternate || x.hashed != hashed) {
		r.countReader(x, -1)
		x.alternate = alternate
		x.hashed = hashed
		r.countReader(x, 1)
		r.cache.drop()
	}
}

func (r *Router) countReader(x *exchange, n int) {
	if strings.HasPrefix(x.hashed, PropertyPrefix) {
		r.readers += n
	}
}

// ReadsProperties says whether somebody goes by properties: the headers of a message to route have
// to hold them.
func (r *Router) ReadsProperties() bool { return r.readers > 0 }

// Seed gives the next Route its number to choose by, for exchanges that choose at random.
func (r *Router) Seed(n uint64) { r.walk.seed = n }

// Delay has an exchange hold back each message whose headers say that it is to wait (Wait).
func (r *Router) Delay(name string) {
	if x := r.exchanges[name]; x != nil && !x.delays {
		x.delays = true
		r.cache.drop()
	}
}

// Seal cuts an exchange off from the others, except by the bindings of which it is the source: no
// binding and no alternate leads into it, and its own alternate gets nothing.
func (r *Router) Seal(name string) {
	if x := r.exchanges[name]; x != nil && !x.sealed {
		x.sealed = true
		r.cache.drop()
	}
}

// Restrict marks the messages to come with a set of kinds, or with 0 as ordinary ones. A restricted
// message takes no alternate, and no binding between exchanges that excludes one of its kinds.
func (r *Router) Restrict(kinds uint8) { r.walk.kinds = kinds }

// Exclude sets the kinds of restricted message that do not take a binding between exchanges.
func (r *Router) Exclude(source string, d Dest, key string, args message.Table, kinds uint8) {
	if x := r.exchanges[source]; x != nil {
		if b := x.index[ident{d, key, Identity(args)}]; b != nil {
			b.excluded = kinds
		}
	}
}

// Waited says whether the messages to come have waited: no exchange holds them back.
func (r *Router) Waited(yes bool) { r.walk.waited = yes }

// Held are the exchanges that hold back the message of the last Route or RouteAll, by name: what
// they lead to is not among its queues. It is valid until the next.
func (r *Router) Held() []string { return r.walk.held }

// Delete removes an exchange and the bindings from it. Bindings to it lead nowhere from now on,
// also if its name is declared again; Unbind forgets them.
func (r *Router) Delete(name string) {
	if x := r.exchanges[name]; x != nil {
		x.gone = true
		r.countReader(x, -1)
		delete(r.exchanges, name)
		r.cache.drop()
	}
}

// Name maps a routing key of the default exchange to a queue.
func (r *Router) Name(queue string, id uint32) {
	r.names[queue] = &name{queue, id}
	r.last = nil
}

// Unname undoes Name. Bindings to the queue are the caller's to undo.
func (r *Router) Unname(queue string) {
	delete(r.names, queue)
	r.last = nil
}

// Bind binds d to source. A binding is told from others by destination, key and Identity(args);
// repeating one does nothing. Errors: ErrMatch (headers exchanges only), ErrWeight (consistent hash
// exchanges only), ErrKey (local random exchanges only), ErrExchange where source or the
// destination exchange is not declared.
func (r *Router) Bind(source string, d Dest, key string, args message.Table) error {
	x := r.exchanges[source]
	if x == nil {
		return fmt.Errorf("%w: source exchange '%s'", ErrExchange, source)
	}
	b := &binding{queue: d.Queue}
	if d.Exchange != "" {
		if b.to = r.exchanges[d.Exchange]; b.to == nil {
			return fmt.Errorf("%w: destination exchange '%s'", ErrExchange, d.Exchange)
		}
	}
	if x.kind == Headers {
		match, err := parseMatch(args)
		if err != nil {
			return err
		}
		b.match = match
	}
	if x.kind == LocalRandom && key != "" {
		return fmt.Errorf("%w: '%s'", ErrKey, key)
	}
	if b.weight = 1; x.kind == ConsistentHash {
		weight, err := parseWeight(key)
		if err != nil {
			return err
		}
		b.weight = weight
	}
	if b.point = pointOf(d); r.place != nil && d.Exchange == "" {
		b.point = r.place(d.Queue)
	}
	if x.bind(ident{d, key, Identity(args)}, b) {
		r.cache.drop()
	}
	return nil
}

// Unbind undoes Bind with the same arguments; a binding that is not there is no error.
func (r *Router) Unbind(source string, d Dest, key string, args message.Table) {
	if x := r.exchanges[source]; x != nil {
		if b := x.unbind(ident{d, key, Identity(args)}); b != nil {
			if b.selector != nil {
				r.readers--
			}
			r.cache.drop()
		}
	}
}

// Identity is the part of args that tells bindings apart: equal for the same fields in any order,
// as RabbitMQ has it. Of fields with one key the first counts.
func Identity(args message.Table) string {
	if len(args) == 0 {
		return ""
	}
	sorted := slices.Clone(args)
	slices.SortStableFunc(sorted, func(a, b message.Field) int { return strings.Compare(a.Key, b.Key) })
	sorted = slices.CompactFunc(sorted, func(a, b message.Field) bool { return a.Key == b.Key })
	return string(message.AppendTable(nil, sorted))
}

// Route appends to out the ids of the queues that a message to exchange with key goes to: each
// once, ascending. An exchange that is not declared leads nowhere. headers is called at most once,
// and only if a headers exchange is on the way; nil means that there are none.
func (r *Router) Route(exchange, key []byte, headers func() message.Table, out []uint32) []uint32 {
	r.walk.held = r.walk.held[:0]
	r.walk.steps = 0
	r.walk.gaveUp = false
	if len(exchange) == 0 {
		if r.last == nil || r.last.queue != string(key) {
			if r.last = r.names[string(key)]; r.last == nil {
				return out
			}
		}
		return append(out, r.last.id)
	}
	x := r.exchanges[string(exchange)]
	if x == nil {
		return out
	}
	if x.kind == Direct && x.alternate == "" && !x.delays {
		// Not worth a place in the cache: keys made up per message would push out what is.
		if at := x.keys[string(key)]; at == nil {
			return out
		} else if len(at.list) == 1 && at.list[0].to == nil && at.list[0].selector == nil {
			return append(out, at.list[0].queue)
		}
	}
	if ids, steps, ok := r.cache.get(x, key); ok && r.walk.kinds == 0 {
		r.walk.steps = steps // as on a replica that has nothing cached
		return append(out, ids...)
	}
	start := len(out)
	r.walk.keys = append(r.walk.keys[:0], key)
	out = r.search(x, headers, out)
	if !r.walk.byHeaders && !r.walk.byChance && !r.walk.over() && r.walk.kinds == 0 {
		r.cache.put(x, key, r.walk.byKey, out[start:], r.walk.steps)
	}
	return out
}

// RouteAll is Route for a message that has several keys, one at least. Every exchange on the way
// looks at all of them, and its alternate gets what none of them leads on from it; an exchange that
// goes by a key's hash goes by the first one's.
func (r *Router) RouteAll(exchange []byte, keys [][]byte, headers func() message.Table, out []uint32) []uint32 {
	r.walk.held = r.walk.held[:0]
	r.walk.steps = 0
	r.walk.gaveUp = false
	if len(exchange) > 0 {
		x := r.exchanges[string(exchange)]
		if x == nil {
			return out
		}
		r.walk.keys = append(r.walk.keys[:0], keys...)
		return r.search(x, headers, out)
	}
	start := len(out)
	for _, key := range keys {
		out = r.Route(nil, key, nil, out)
	}
	r.walk.steps = len(keys) * stepsBinding
	return compact(out, start)
}

// search walks from x by the walk's keys, past the cache.
func (r *Router) search(x *exchange, headers func() message.Table, out []uint32) []uint32 {
	start := len(out)
	r.walk.exchanges = r.exchanges
	r.walk.steps = 0
	out = compact(r.walk.run(x, headers, out), start)
	slices.Sort(r.walk.held)
	return out
}

// compact sorts ids from start on, and leaves each once.
func compact(ids []uint32, start int) []uint32 {
	slices.Sort(ids[start:])
	return ids[:start+len(slices.Compact(ids[start:]))]
}
