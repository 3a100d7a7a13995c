package route

import "github.com/understudy-mq/understudy/internal/topic"

// Filter is the filter of MQTT subscriptions. All that have an equal filter share one Filter, so a
// broadcast is matched once, whatever the number of its subscribers.
type Filter struct {
	topic.Filter
	holders int
	round   uint64 // identifies the routing for which matches is valid
	matches bool
}

// Hold returns the shared form of a filter. Each call needs a Release.
func (r *Router) Hold(f topic.Filter) *Filter {
	shared := r.filters[f]
	if shared == nil {
		shared = &Filter{Filter: f}
		r.filters[f] = shared
	}
	shared.holders++
	return shared
}

// Release undoes a Hold.
func (r *Router) Release(f *Filter) {
	f.holders--
	if f.holders == 0 {
		delete(r.filters, f.Filter)
	}
}

// SetFilter lets one filter decide about a queue's binding without arguments, so that RouteTopic need
// not call its Subscribed. nil undoes that. SetFilter does nothing if the binding does not exist.
func (r *Router) SetFilter(source string, queue uint32, key string, f *Filter) {
	if x := r.exchanges[source]; x != nil {
		if b := x.index[ident{dest: Dest{Queue: queue}, key: key}]; b != nil {
			b.filter = f
		}
	}
}

// Passes reports whether a filter matches the message's topic, and counts the work. Only a
// Subscribed may call it.
func (r *Router) Passes(f *Filter) bool { return r.walk.passes(f) }

func (w *walk) passes(f *Filter) bool {
	if f.round == w.round {
		return f.matches
	}
	f.round = w.round
	f.matches = f.Matches(w.topic)
	if f.Narrow {
		w.steps += stepsLookup + (len(f.Text)+len(w.topic))/2
	} else {
		w.steps += stepsLookup + len(f.Text)/8 + len(w.topic)/bytesPerStep
	}
	return f.matches
}
