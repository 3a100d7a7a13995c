package route

import "github.com/understudy-mq/understudy/core/message"

// The cost of routing, in the steps of package core's work budget (about 10 ns each). The count
// depends on the bindings and the message alone: not on the order of bindings, nor on the cache.
const (
	stepsExchange = 6 // to visit an exchange
	stepsLookup   = 3 // to look up a key, a word or a header
	stepsNode     = 6 // to move on from a node of the topic trie
	stepsBinding  = 8 // to follow a binding and sort its queue into the result
	stepsField    = 8 // to decode or compare one value of a table
	bytesPerStep  = 64
)

// BindingSteps returns the cost of following a number of bindings.
func BindingSteps(n int) int { return n * stepsBinding }

// Limit sets how many steps each following Route or RouteAll may take.
func (r *Router) Limit(steps int) { r.walk.limit = steps }

// Steps returns the cost of the last Route or RouteAll, and reports whether it stayed within the
// limit. If it did not, the cost is the limit and the queues that were returned are incomplete.
func (r *Router) Steps() (steps int, ok bool) {
	return min(r.walk.steps, r.walk.limit), !r.walk.over()
}

func (w *walk) over() bool { return w.steps > w.limit }

// openHeaders reads the message's headers, at most once while the message is routed.
func (w *walk) openHeaders() {
	w.byHeaders = true
	if w.headers.read != nil {
		w.headers.open()
		w.steps += weigh(w.headers.table)
	}
}

// weigh returns the steps that decoding, comparing or encoding a value takes.
func weigh(value any) int {
	steps := stepsField
	switch x := value.(type) {
	case string:
		steps += len(x) / bytesPerStep
	case []byte:
		steps += len(x) / bytesPerStep
	case []any:
		for _, item := range x {
			steps += weigh(item)
		}
	case message.Table:
		for _, f := range x {
			steps += stepsField + len(f.Key)/bytesPerStep + weigh(f.Value)
		}
	}
	return steps
}
