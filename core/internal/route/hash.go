package route

import (
	"fmt"
	"math/bits"
	"strconv"

	"github.com/cespare/xxhash/v2"
	"github.com/understudy-mq/understudy/core/message"
)

// WeightMax bounds the weight of a binding: choosing takes time proportional to the sum of weights.
const WeightMax = 1000

// parseWeight reads the key of a consistent hash exchange's binding.
func parseWeight(key string) (int, error) {
	n, err := strconv.Atoi(key)
	switch {
	case err != nil:
		return 0, fmt.Errorf("%w: the binding key must be an integer: '%s'", ErrWeight, key)
	case n < 1 || n > WeightMax:
		return 0, fmt.Errorf("%w: the binding key must be from 1 to %d: '%s'", ErrWeight, WeightMax, key)
	}
	return n, nil
}

// PointOf returns a destination's hash for rendezvous hashing. It does not depend on the order of
// bindings.
func PointOf(d Dest) uint64 {
	if d.Exchange != "" {
		return xxhash.Sum64String(d.Exchange)
	}
	return mix(uint64(d.Queue), 1)
}

// mix is a good hash of two numbers: a multiplication in 128 bits, folded.
func mix(a, b uint64) uint64 {
	high, low := bits.Mul64(a^0x9e3779b97f4a7c15, b^0xc2b2ae3d27d4eb4f)
	return high ^ low
}

// chooseByHash returns the binding to which a hashing exchange sends the message, or nil.
func (w *walk) chooseByHash(x *exchange) *binding {
	if x.ring {
		return w.chooseInRing(x)
	}
	return w.choose(x, w.hash(x))
}

// choose returns the binding that a hash leads to; nil if there is none, or if finding it would
// exceed the limit.
func (w *walk) choose(x *exchange, hash uint64) *binding {
	w.steps += (len(x.all.list) + x.all.weight) / 3
	if w.over() {
		return nil
	}
	return x.all.heaviest(hash)
}

// heaviest chooses a binding by rendezvous hashing: each gets one score per unit of weight, and the
// highest wins. Adding or removing a binding therefore moves no key between the others.
func (u *bucket) heaviest(hash uint64) *binding {
	var best *binding
	highest := uint64(0)
	for _, b := range u.list {
		for i := range b.weight {
			score := mix(mix(hash, b.point), uint64(i))
			if best == nil || score > highest || (score == highest && b.tie < best.tie) {
				best, highest = b, score
			}
		}
	}
	return best
}

// hash hashes the message's first routing key, or the header or property that the exchange is
// configured with.
func (w *walk) hash(x *exchange) uint64 {
	if x.hashed == "" {
		w.byKey = true
		w.steps += len(w.keys[0]) / bytesPerStep
		return xxhash.Sum64(w.keys[0])
	}
	w.openHeaders()
	value, ok := w.headers.get(x.hashed)
	if !ok {
		return 0
	}
	w.steps += 4 * weigh(value)
	return xxhash.Sum64(message.AppendTable(nil, message.Table{{Value: value}}))
}
