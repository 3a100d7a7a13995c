package route

import "github.com/understudy-mq/understudy/core/message"

// walk finds the queues of a message from scratch. Its slices are kept for the next one.
type walk struct {
	todo      []*exchange
	keys      [][]byte // the message's
	round     uint64
	topics    topicWalk
	headers   headers
	byKey     bool   // the last run looked at the routing key,
	byHeaders bool   // at the headers
	byChance  bool   // at the seed
	gaveUp    bool   // a selector reached its limit,
	gaveUpAt  uint32 // in a binding of this queue
	found     bool   // the exchange at hand leads somewhere
	waited    bool   // nothing is held back
	kinds     uint8  // of a restricted message, or 0
	held      []string
	seed      uint64
	steps     int // of the last run
	limit     int // a run stops beyond so many steps
	exchanges map[string]*exchange
	way       *Way // what is noted for somebody who asks; nil for messages
}

// run appends the ids that exchange first leads to by w.keys, in no order and maybe several times.
// Each exchange is visited once, so cycles end; it is left by whichever of the keys, not by the one
// alone that led to it.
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
		out = w.leave(x, out)
		if other := w.exchanges[x.alternate]; !w.found && other != nil && !other.sealed && !x.sealed && w.kinds == 0 {
			w.way.resort(x, other)
			w.visit(other)
		}
	}
	w.headers = headers{}
	clear(w.keys)
	return out
}

// holds says whether an exchange that delays holds the message back.
func (w *walk) holds() bool {
	w.byHeaders = true
	if w.waited {
		return false
	}
	w.openHeaders()
	return w.headers.waits()
}

// leave takes all ways out of x that match.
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
			if w.steps += stepsLookup; b.match.holds(w) {
				out = w.take(b, out)
			}
		}
	case ConsistentHash, ModulusHash:
		if b := w.choose(x, w.hash(x)); b != nil {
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

// follow takes the bindings of a bucket, once per run however many keys lead to it.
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
	if w.steps += stepsBinding; !w.selects(b) {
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
