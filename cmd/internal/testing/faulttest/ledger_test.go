package faulttest

import (
	"fmt"
	"maps"
	"slices"
	"sync"
)

// what is the kind of a change to a client's queues.
type what uint8

const (
	declare what = iota // creates the queues
	remove              // deletes the queues
	purge               // empties the queues, which have no unsettled deliveries
	publish             // appends one message to all the queues
	settle              // removes the messages ids from queues[0]
)

// change is one command of a client that changes what its queues hold.
type change struct {
	what   what
	queues []string
	ids    []uint64
}

// contents maps each existing queue to the ids of its ready and unsettled messages, in queue order.
// Exchanges and bindings are represented as empty queues.
type contents map[string][]uint64

func (c contents) apply(x change) {
	for _, q := range x.queues {
		switch x.what {
		case declare:
			if _, ok := c[q]; !ok {
				c[q] = nil
			}
		case remove:
			delete(c, q)
		case purge:
			c[q] = nil
		case publish:
			c[q] = append(c[q], x.ids...)
		case settle:
			c[q] = slices.DeleteFunc(slices.Clone(c[q]), func(id uint64) bool { return slices.Contains(x.ids, id) })
		}
	}
}

func (c contents) clone() contents {
	out := maps.Clone(c)
	for q, ids := range out {
		out[q] = slices.Clone(ids)
	}
	return out
}

func (c contents) equal(o contents) bool {
	return maps.EqualFunc(c, o, func(a, b []uint64) bool { return slices.Equal(a, b) })
}

// ledger records the changes that a client has sent, and how many the broker has confirmed. The
// broker applies a prefix of a client's commands, so the queues must always equal the result of the
// first n changes, with promised <= n <= len(asked).
type ledger struct {
	owner string // names the client in failures
	vhost string

	mu        sync.Mutex
	asked     []change
	promised  int   // how many changes in asked are known to be committed
	publishes []int // len(asked) just after each unconfirmed publish
	calls     []int // len(asked) just after each command that awaits its reply
}

// bounds records which commands a client had sent at a power cut, and how many were confirmed.
type bounds struct {
	owner, vhost string
	asked        []change
	promised     int
}

// promises returns the number of confirmed changes, which must survive. Call it before a power cut.
func (l *ledger) promises() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.promised
}

// bounds returns a snapshot of the client's sent commands. Call it after a power cut, and pass the
// number of commands that were confirmed before the cut.
func (l *ledger) bounds(promised int) bounds {
	l.mu.Lock()
	defer l.mu.Unlock()
	return bounds{l.owner, l.vhost, l.asked[:len(l.asked):len(l.asked)], promised}
}

func (l *ledger) promise(asked int) { l.promised = max(l.promised, asked) }

// validate returns "" if found is a queue state that the client's sent and confirmed commands can
// explain, and otherwise the differences.
func (b bounds) validate(found contents) string {
	state := contents{}
	for _, x := range b.asked[:b.promised] {
		state.apply(x)
	}
	minimum := state.clone()
	for n := b.promised; ; n++ {
		if state.equal(found) {
			return ""
		}
		if n == len(b.asked) {
			break
		}
		state.apply(b.asked[n])
	}
	return fmt.Sprintf("%s: not as after any of its changes %d to %d; compared with the first:%s",
		b.owner, b.promised, len(b.asked), minimum.difference(found))
}

// difference describes the queues and messages that are missing from found, or extra in it.
func (c contents) difference(found contents) string {
	text := ""
	for _, q := range slices.Sorted(maps.Keys(c)) {
		if _, ok := found[q]; !ok {
			text += fmt.Sprintf("\n  queue %s is gone, with %d messages", q, len(c[q]))
		}
	}
	for _, q := range slices.Sorted(maps.Keys(found)) {
		ids, ok := c[q]
		if !ok {
			text += fmt.Sprintf("\n  queue %s is there, with %d messages", q, len(found[q]))
			continue
		}
		missing := slices.DeleteFunc(slices.Clone(ids), func(id uint64) bool { return slices.Contains(found[q], id) })
		extra := slices.DeleteFunc(slices.Clone(found[q]), func(id uint64) bool { return slices.Contains(ids, id) })
		if !slices.Equal(ids, found[q]) {
			text += fmt.Sprintf("\n  queue %s: %d messages, not %d; missing %x, too many %x, sorted %v",
				q, len(found[q]), len(ids), missing, extra, slices.IsSorted(found[q]))
		}
	}
	return text
}
