package route

import "github.com/understudy-mq/understudy/core/message"

// walk routes a message without the cache. Its slices are reused for the next message.
type walk struct {
	todo      []*exchange
	keys      [][]byte // the message's routing keys
	round     uint64
	topics    topicWalk
	headers   headers
	byKey     bool   // the last run depended on the routing key
	byHeaders bool   // the last run depended on the headers
	byChance  bool   // the last run depended on the random seed
	gaveUp    bool   // a selector reached its work limit
	gaveUpAt  uint32 // the queue of the binding whose selector gave up
	found     bool   // the current exchange has a matching binding
	waited    bool   // the message was already delayed, so no exchange delays it
	kinds     uint8  // the kinds of broker report that the message is; 0 for an ordinary one
	held      []string
	seed      uint64
	steps     int // the work of the last run
	limit     int // the maximum steps of a run
	exchanges map[string]*exchange
	way       *Way // records the route for Explain; nil otherwise

	isDuplicate func(cache uint32) bool // see Router.Screen

	// These are set only during Router.RouteTopic.
	topic      string
	subscribed Subscribed
}

// run appends the ids of the queues that w.keys reach from the exchange first, unordered and
// possibly repeated. Each exchange is visited once, so cycles end. It is matched against all keys,
// not only the one that led to it.
func (w *walk) run(first *exchange, read func() message.Table, out []uint32) []uint32 {
	w.round++
	w.byKey = false
	w.byHeaders = false
	w.byChance = false
	w.headers = headers{read: read}
	first.round = w.round
	w.todo = append(w.todo[:0], first)
	for len(w.todo) > 0 && !w.over() {
		last := len(w.todo) - 1
		x := w.todo[last]
		w.todo = w.todo[:last]
		w.steps += stepsExchange
		if x.delays && w.holds() {
			w.held = append(w.held, x.name)
			continue
		}
		w.found = false
		w.way.enter(x)
		if x.keyCache == 0 || !w.stops(x) {
			out = w.leave(x, out)
		}
		if other := w.exchanges[x.alternate]; !w.found && other != nil && !other.sealed && !x.sealed && w.kinds == 0 {
			w.way.resort(x, other)
			w.visit(other)
		}
	}
	w.headers = headers{}
	clear(w.keys)
	return out
}

// holds reports whether a delayed exchange must delay the message.
func (w *walk) holds() bool {
	w.byHeaders = true
	if w.waited {
		return false
	}
	w.openHeaders()
	return w.headers.waits()
}

// leave follows all matching bindings of x.
func (w *walk) leave(x *exchange, out []uint32) []uint32 {
	switch x.kind {
	case Direct:
		w.byKey = true
		for i := 0; i < len(w.keys) && !w.over(); i++ {
			w.steps += stepsLookup + len(w.keys[i])/bytesPerStep
			if at := x.keys[string(w.keys[i])]; at != nil {
				out = w.follow(at, out)
			}
		}
	case Topic:
		w.byKey = true
		if w.subscribed != nil {
			return w.leaveByTopic(x, out)
		}
		for i := 0; i < len(w.keys) && !w.over(); i++ {
			nodes, steps := w.topics.match(&x.words, w.keys[i], w.limit-w.steps)
			w.steps += steps
			for _, n := range nodes {
				out = w.follow(&n.bucket, out)
			}
		}
	case Headers:
		w.openHeaders()
		for i := 0; i < len(x.all.list) && !w.over(); i++ {
			b := x.all.list[i]
			w.steps += stepsLookup
			if b.match.holds(w) {
				out = w.take(b, out)
			}
		}
	case ConsistentHash, ModulusHash:
		if b := w.chooseByHash(x); b != nil {
			out = w.take(b, out)
		}
	case Random, LocalRandom:
		w.byChance = true
		if b := w.choose(x, w.seed); b != nil {
			out = w.take(b, out)
		}
	default:
		out = w.follow(&x.all, out)
	}
	return out
}

// follow routes the message along a set of bindings that match together, only once however many of
// its keys match them.
func (w *walk) follow(at *bucket, out []uint32) []uint32 {
	if at.round == w.round {
		return out
	}
	at.round = w.round
	for i := 0; i < len(at.list) && !w.over(); i++ {
		out = w.take(at.list[i], out)
	}
	return out
}

func (w *walk) take(b *binding, out []uint32) []uint32 {
	w.steps += stepsBinding
	if !w.selects(b) {
		return out
	}
	if b.to == nil {
		w.found = true
		w.way.take(b)
		return append(out, b.queue)
	}
	if !b.to.gone && !b.to.sealed && b.excluded&w.kinds == 0 {
		w.found = true
		w.way.take(b)
		w.visit(b.to)
	}
	return out
}

func (w *walk) visit(x *exchange) {
	if x.round != w.round {
		x.round = w.round
		w.todo = append(w.todo, x)
	}
}
