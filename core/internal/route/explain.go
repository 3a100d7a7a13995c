package route

import "github.com/understudy-mq/understudy/core/message"

// Way explains how a message is routed.
type Way struct {
	Exchanges  []string    // in the order visited
	Alternates [][2]string // pairs of an exchange without a route and the alternate that got the message
	Held       []string    // the exchanges that would delay the message
	ByChance   bool        // routing is random, so an identical message may take another route

	router *Router
	taken  map[*binding]bool
}

// Routing records the path of a message with these methods, which do nothing on a nil Way.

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

// Passes reports whether the message takes a binding, which is identified as in Bind.
func (y *Way) Passes(source string, d Dest, key string, args message.Table) bool {
	x := y.router.exchanges[source]
	return x != nil && y.taken[x.index[ident{d, key, Identity(args)}]]
}

// Explain routes a message with one or more keys, and returns its queues and the route to them.
func (r *Router) Explain(exchange []byte, keys [][]byte, headers func() message.Table) (queues []uint32, way *Way) {
	way = &Way{router: r, taken: map[*binding]bool{}}
	first := r.exchanges[string(exchange)]
	if first == nil {
		return r.RouteAll(exchange, keys, headers, nil), way
	}
	// Also show where the message would go after waiting at a delayed exchange.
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
