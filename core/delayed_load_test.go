package core_test

import (
	"maps"
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// Each further decoding of a row, and each object for it, shows as allocations. The queues have
// annotations and message groups, for which Loaded must search the delayed messages.
func TestLoadingADelayedMessageMakesNoObjectAndCountsItsContents(t *testing.T) {
	const n = 4000
	later := func(i int) message.Properties {
		p := withHeaders("x-delay", int32(3_600_000+scramble(i)%86_400_000))
		p.Set |= message.PropMessageID
		p.MessageID = uniqueID(i)
		return p
	}
	scheduled := func(i int) []entry.Command {
		return publishWith(i, "amq.direct", "key", withHeaders("x-opt-delivery-time", int64(1<<34+i)))
	}
	for name, c := range map[string]struct {
		allocations float64 // for each message
		publish     func(i int) []entry.Command
	}{
		"at an exchange": {2, func(i int) []entry.Command { return publishWith(i, "later", oneOfThousand(i), later(i)) }},
		"scheduled":      {2, scheduled},
		"both": {2, func(i int) []entry.Command {
			if i%2 == 0 {
				return scheduled(i)
			}
			return publishWith(i, "later", "", later(i))
		}},
		"in pieces": {3, func(i int) []entry.Command {
			return []entry.Command{
				&entry.Fragment{Ref: ref, Piece: []byte("piece")},
				&entry.Publish{Ref: ref, Fragmented: true, Record: coretest.RecordWith(new(later(i)), "later", "", "")},
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			x := newTenant(t, entry.Level)
			declareDelayed(x)
			x.fanOut(1, deadLettersTo("amq.topic", "x-message-group-key", "routing-key"))
			arguments := deadLettersTo("amq.topic", "x-queue-type", "quorum")
			x.do(&entry.QueueDeclare{Ref: ref, Name: "quorum", Durable: true, Arguments: arguments})
			x.do(bindTo("amq.direct", "quorum", "key", nil))
			var log rowLog
			(&backlogKind{n: 1000, publish: keyedBy(func(int) string { return "key" })}).fill(x, &log, 0)
			allocations := func(first int) float64 {
				(&backlogKind{n: n, publish: c.publish}).fill(x, &log, first)
				return allocationsOfLoad(t, log.rows())
			}
			half := allocations(1000)
			if each := (allocations(1000+n) - half) / n; each > c.allocations {
				t.Errorf("loading takes %.1f allocations for each message, want at most %v", each, c.allocations)
			}
			m, _ := log.load(t)
			if want := x.m.Fingerprint(); m.Fingerprint() != want || m.Recompute() != want || m.Audit() != nil {
				t.Errorf("a restart changes the state: %v", m.Audit())
			}
		})
	}
}

// allocationsOfLoad loads all rows from one buffer, as the store does.
func allocationsOfLoad(t *testing.T, rows map[string][]byte) float64 {
	keys := slices.Sorted(maps.Keys(rows))
	var buffer []byte
	return testing.AllocsPerRun(1, func() {
		m := core.New(1)
		for _, key := range keys {
			buffer = append(append(buffer[:0], key...), rows[key]...)
			if err := m.Load(buffer[:len(key)], buffer[len(key):]); err != nil {
				t.Fatal(err)
			}
			clear(buffer)
		}
		if err := m.Loaded(); err != nil {
			t.Fatal(err)
		}
		if references, _ := m.Live(0, 1<<40); references == 0 {
			t.Fatal("no message was loaded")
		}
	})
}
