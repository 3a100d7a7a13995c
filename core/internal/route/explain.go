package route

import "github.com/understudy-mq/understudy/core/message"

// Way is how a message goes.
type Way struct {
	Exchanges  []string    // in the order in which it comes by them
	Alternates [][2]string // an exchange that leads it nowhere, and its alternate, which gets it
	Held       []string    // of the exchanges those that would hold it back first
	ByChance   bool        // another message like it may go another way

	router *Router
	taken  map[*binding]bool
}

// The walk notes the way by these, which do nothing on nil.

func (y *Way) enter(x *exchange) {
	if y != nil {
		y.Exchanges = append(y.Exchanges, x.name)
	}
}

func (y *Way) resort(x, other *exchange) {
	if y != nil {
		y.Alternates = append(y.Alternates, [2]string{x.name, other.name})
	}
}

func (y *Way) take(b *binding) {
	if y != nil {
		y.taken[b] = true
	}
}

// Passes says whether the message goes by a binding, which is named as for Bind.
func (y *Way) Passes(source string, d Dest, key string, args message.Table) bool {
	x := y.router.exchanges[source]
	return x != nil && y.taken[x.index[ident{d, key, Identity(args)}]]
}

// Explain finds the way of a message that an exchange gets with some keys, one at least, and the
// queues that it comes to.
func (r *Router) Explain(exchange []byte, keys [][]byte, headers func() message.Table) (queues []uint32, way *Way) {
	way = &Way{router: r, taken: map[*binding]bool{}}
	first := r.exchanges[string(exchange)]
	if first == nil {
		return r.RouteAll(exchange, keys, headers, nil), way
	}
	// what comes behind a delay is on the way, too
	r.walk.way = way
	r.walk.waited = true
	r.walk.keys = append(r.walk.keys[:0], keys...)
	queues = r.search(first, headers, nil)
	r.walk.way = nil
	r.walk.waited = false
	way.ByChance = r.walk.byChance
	for _, name := range way.Exchanges {
		if r.exchanges[name].delays && Wait(headers()) > 0 {
			way.Held = append(way.Held, name)
		}
	}
	return queues, way
}
