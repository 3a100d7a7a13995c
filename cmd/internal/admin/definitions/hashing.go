package definitions

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core/entry"
)

// RabbitMQ's fields do not say which binding of a hashing exchange gets which keys. Understudy's exports
// add that in api.Exact. For the files of others, this file makes the best guess.

// hashingNames are the values of api.Exact.Hashing.
var hashingNames = []string{
	entry.HashingByQueueID: "rendezvous-by-id",
	entry.HashingByName:    "rendezvous",
	entry.HashingRabbitMQ:  "rabbitmq",
}

const (
	typeConsistentHash = "x-consistent-hash"
	typeModulusHash    = "x-modulus-hash"
)

// HashingType returns x-consistent-hash or x-modulus-hash if an exchange routes like that type, and
// otherwise "".
func HashingType(x *api.DefinedExchange) string {
	kind := x.Type
	if kind == "x-delayed-message" {
		_ = json.Unmarshal(x.Arguments["x-delayed-type"], &kind) // the dry run reports an invalid type
	}
	if kind != typeConsistentHash && kind != typeModulusHash {
		return ""
	}
	return kind
}

// hashing returns the method and the position that an entry asks for.
func (c *check) hashing(section, name string, exact api.Exact) (entry.Hashing, uint64) {
	method := slices.Index(hashingNames, exact.Hashing)
	if method < 0 {
		c.fault("%s: '%s': exact.hashing must be one of %s", section, name, strings.Join(hashingNames[1:], ", "))
		return 0, 0
	}
	return entry.Hashing(method), exact.Position
}

// keepOldHashing gives the hashing exchanges from the index first on the method of the version that has
// exported them. The import then maps keys as it did in that version.
func (f *File) keepOldHashing(first int) {
	for i := first; i < len(f.Exchanges); i++ {
		x := &f.Exchanges[i]
		exact := exactIn(x.Exact)
		if HashingType(x) != "" && exact.Hashing == "" {
			exact.Hashing = hashingNames[entry.HashingByQueueID]
			x.Exact = &exact
			f.texts["exchanges"][i], _ = json.Marshal(x) // it was decoded from JSON
		}
	}
}

// guessBindingOrder sorts the bindings of each hashing exchange, from the index first on, if RabbitMQ 4
// or later has exported them. Those versions export bindings in no order, and applications usually bind
// their queues in the order of their numbers. RabbitMQ 4.3 itself sorts the bindings of a modulus hash
// exchange by the bytes of their destinations.
func (f *File) guessBindingOrder(first int, version string) {
	if compareNumbered(version, "4") < 0 {
		return
	}
	kinds := map[[2]string]string{}
	for i := range f.Exchanges {
		x := &f.Exchanges[i]
		kinds[[2]string{x.Vhost, x.Name}] = HashingType(x)
	}
	kindOf := func(b *api.DefinedBinding) string { return kinds[[2]string{b.Vhost, b.Source}] }
	var slots []int
	for i := first; i < len(f.Bindings); i++ {
		if kindOf(&f.Bindings[i]) != "" {
			slots = append(slots, i)
		}
	}
	byBytes := compareNumbered(version, "4.3") >= 0
	order := slices.SortedStableFunc(slices.Values(slots), func(i, j int) int {
		a, b := &f.Bindings[i], &f.Bindings[j]
		compare := compareNumbered
		if byBytes && kindOf(a) == typeModulusHash {
			compare = strings.Compare
		}
		destination := compare(a.Destination, b.Destination)
		return cmp.Or(strings.Compare(a.Vhost, b.Vhost), strings.Compare(a.Source, b.Source),
			strings.Compare(a.DestinationType, b.DestinationType), destination,
			strings.Compare(a.RoutingKey, b.RoutingKey))
	})
	rearrange(f.Bindings, slots, order)
	rearrange(f.places["bindings"], slots, order)
	rearrange(f.texts["bindings"], slots, order)
}

// rearrange moves the element at the index order[i] to the index slots[i].
func rearrange[T any](list []T, slots, order []int) {
	old := slices.Clone(list)
	for i, slot := range slots {
		list[slot] = old[order[i]]
	}
}

// compareNumbered compares texts by their bytes, except that it compares runs of digits as numbers.
func compareNumbered(a, b string) int {
	for a != "" && b != "" {
		x, restA := leadingNumber(a)
		y, restB := leadingNumber(b)
		if x < 0 || y < 0 {
			x, restA = int64(a[0]), a[1:]
			y, restB = int64(b[0]), b[1:]
		}
		if x != y {
			return cmp.Compare(x, y)
		}
		a, b = restA, restB
	}
	return cmp.Compare(len(a), len(b))
}

// leadingNumber returns the number with which a text begins, or -1, and the rest of the text.
func leadingNumber(text string) (n int64, rest string) {
	rest = strings.TrimLeft(text, "0123456789")
	if len(rest) == len(text) {
		return -1, text
	}
	n, _ = strconv.ParseInt(text[:len(text)-len(rest)], 10, 64) // a number out of range counts as the largest
	return n, rest
}
