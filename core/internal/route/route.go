package route

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/topic"
)

// ErrMatch means that a headers binding's x-match is not all, any, all-with-x or any-with-x. The
// wrapping error has the value.
var ErrMatch = errors.New("invalid x-match field")

// ErrWeight means that a binding key of a consistent hash exchange is not a number from 1 to
// WeightMax.
var ErrWeight = errors.New("invalid weight")

// ErrKey means that a binding of a local random exchange has a key.
var ErrKey = errors.New("binding key not permitted")

// ErrExchange means that Bind names an exchange that is not declared.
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
	JMSTopic       // as Fanout; each binding has a compiled selector
)

var kindNames = [...]string{Direct: "direct", Fanout: "fanout", Topic: "topic", Headers: "headers",
	ConsistentHash: "x-consistent-hash", Random: "x-random", ModulusHash: "x-modulus-hash", LocalRandom: "x-local-random",
	JMSTopic: "x-jms-topic"}

// String returns the exchange type's AMQP name.
func (k Kind) String() string { return kindNames[k] }

// Hashes reports whether exchanges of this type choose a binding by a hash.
func (k Kind) Hashes() bool { return k == ConsistentHash || k == ModulusHash }

// ParseKind returns the exchange type with the AMQP name s.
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
	last      *name            // caches the last lookup in names; may be nil
	readers   int              // number of exchanges and bindings that may route by a message property
	filters   map[topic.Filter]*Filter
	cache     cache
	walk      walk
	place     func(queue uint32) uint64 // nil: hashing exchanges place a queue by its id
}

// PlaceQueues sets the function by which hashing exchanges hash the queues of later bindings.
func (r *Router) PlaceQueues(point func(queue uint32) uint64) { r.place = point }

// name is a queue's binding to the default exchange.
type name struct {
	queue string
	id    uint32
}

// New makes an empty table; only the default exchange "" is there.
func New() *Router {
	return &Router{
		exchanges: make(map[string]*exchange), names: make(map[string]*name), filters: make(map[topic.Filter]*Filter),
		walk: walk{limit: math.MaxInt},
	}
}

// Declare adds an exchange. One that exists is left as it is.
func (r *Router) Declare(name string, kind Kind) {
	if r.exchanges[name] == nil {
		r.exchanges[name] = newExchange(name, kind)
		r.cache.drop() // the new exchange may be another one's alternate
	}
}

// PropertyPrefix starts the names under which a message's properties precede its headers in the
// routed table. A client's header with such a name applies only if the property is absent.
const PropertyPrefix = "\x00"

// Configure sets an exchange's alternate exchange ("" for none), and the header or property that it
// hashes ("" for the routing key).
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

// ReadsProperties reports whether any exchange or binding routes by message properties. The caller
// must then include them in the headers.
func (r *Router) ReadsProperties() bool { return r.readers > 0 }

// Seed sets the seed with which random exchanges choose a binding in the next Route.
func (r *Router) Seed(n uint64) { r.walk.seed = n }

// Delay makes an exchange delay the messages that have a positive x-delay (see Wait).
func (r *Router) Delay(name string) {
	if x := r.exchanges[name]; x != nil && !x.delays {
		x.delays = true
		r.cache.drop()
	}
}

// Seal isolates an exchange from the others, except by the bindings of which it is the source: no
// binding and no alternate leads into it, and its own alternate gets nothing.
func (r *Router) Seal(name string) {
	if x := r.exchanges[name]; x != nil && !x.sealed {
		x.sealed = true
		r.cache.drop()
	}
}

// Restrict marks the messages routed from now on as broker reports of the given kinds, or with 0 as
// ordinary messages. A report goes to no alternate exchange, and skips the bindings between
// exchanges that exclude one of its kinds.
func (r *Router) Restrict(kinds uint8) { r.walk.kinds = kinds }

// Exclude sets the kinds of broker report (see Restrict) that a binding between exchanges does not
// forward.
func (r *Router) Exclude(source string, d Dest, key string, args message.Table, kinds uint8) {
	if x := r.exchanges[source]; x != nil {
		if b := x.index[ident{d, key, Identity(args)}]; b != nil {
			b.excluded = kinds
		}
	}
}

// Waited sets whether the following messages have already been delayed, so that no exchange delays
// them again.
func (r *Router) Waited(yes bool) { r.walk.waited = yes }

// Held returns the sorted names of the exchanges that delay the message of the last Route or
// RouteAll. Their destinations were not in its result. The slice is valid until the next such call.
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

// Unname removes a queue's routing key from the default exchange. The caller must remove the
// queue's bindings.
func (r *Router) Unname(queue string) {
	delete(r.names, queue)
	r.last = nil
}

// Bind binds d to source. A binding is identified by its destination, key and Identity(args);
// repeating one does nothing. It returns ErrMatch (headers exchanges), ErrWeight (consistent hash
// exchanges), ErrKey (local random exchanges), or ErrExchange if either exchange is not declared.
func (r *Router) Bind(source string, d Dest, key string, args message.Table) error {
	x := r.exchanges[source]
	if x == nil {
		return fmt.Errorf("%w: source exchange '%s'", ErrExchange, source)
	}
	b := &binding{key: key, queue: d.Queue}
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
		b.weight = uint16(weight)
	}
	if b.point = PointOf(d); r.place != nil && d.Exchange == "" {
		b.point = r.place(d.Queue)
	}
	b.tie = b.point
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

// Identity returns a canonical encoding of a binding's arguments. As in RabbitMQ, their order does
// not matter. Only the first of duplicate keys counts.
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
		// Simple routes through a direct exchange are cheap and not cached: keys that differ for each
		// message would evict more useful results.
		if at := x.keys[string(key)]; at == nil {
			return out
		} else if len(at.list) == 1 && at.list[0].to == nil && at.list[0].selector == nil {
			return append(out, at.list[0].queue)
		}
	}
	if ids, steps, ok := r.cache.get(x, key); ok && r.walk.kinds == 0 {
		r.walk.steps = steps // charge the same steps as a replica without the cached result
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

// RouteAll is Route for a message with one or more keys. Each exchange considers all keys, and uses
// its alternate only if none matches. A consistent hash exchange hashes the first key.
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

// search routes the current message from exchange x by its routing keys, without the cache.
func (r *Router) search(x *exchange, headers func() message.Table, out []uint32) []uint32 {
	start := len(out)
	r.walk.exchanges = r.exchanges
	r.walk.steps = 0
	out = compact(r.walk.run(x, headers, out), start)
	slices.Sort(r.walk.held)
	return out
}

// compact sorts ids[start:] and removes its duplicates.
func compact(ids []uint32, start int) []uint32 {
	slices.Sort(ids[start:])
	return ids[:start+len(slices.Compact(ids[start:]))]
}
