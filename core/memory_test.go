package core_test

import (
	"encoding/binary"
	"fmt"
	"maps"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

func deadLettersTo(exchange string, more ...any) []byte {
	return table(append(more, "x-dead-letter-exchange", exchange)...)
}

// scramble returns a number that looks random.
func scramble(i int) uint64 {
	x := uint64(i+1) * 0x9e3779b97f4a7c15
	return (x ^ x>>29) * 0xbf58476d1ce4e5b9
}

// uniqueID returns 32 characters.
func uniqueID(i int) string { return fmt.Sprintf("%016x%016x", scramble(i), scramble(-2-i)) }

func oneOfThousand(i int) string { return uniqueID(int(scramble(i) % 1000)) }

var bodies = string(make([]byte, 100))

func publishWith(i int, exchange, key string, p message.Properties) []entry.Command {
	return []entry.Command{&entry.Publish{Ref: ref, Record: coretest.RecordWith(&p, exchange, key, bodies[:scramble(i)%100])}}
}

func keyedBy(key func(int) string) func(int) []entry.Command {
	return func(i int) []entry.Command { return publishWith(i, "amq.fanout", key(i), message.Properties{}) }
}

func withHeaders(fields ...any) message.Properties {
	return message.Properties{Set: message.PropHeaders, Headers: table(fields...)}
}

// oneQueue binds a queue to amq.fanout, and the queue "dead" to amq.topic.
func oneQueue(arguments []byte) func(*tenant) {
	return func(x *tenant) {
		x.fanOut(1, arguments)
		x.do(&entry.QueueDeclare{Ref: ref, Name: "dead"}, bindTo("amq.topic", "dead", "#", nil))
	}
}

func declareDelayed(x *tenant) {
	x.do(&entry.ExchangeDeclare{Ref: ref, Name: "later", Type: "x-delayed-message", Arguments: table("x-delayed-type", "fanout")})
}

// backlogKind is a way to fill a node.
type backlogKind struct {
	row     string // the beginning of its row in the manual
	n       int    // messages, after which the fixed costs are paid
	setUp   func(*tenant)
	publish func(i int) []entry.Command
}

var backlogKinds = []backlogKind{
	{"In a classic or quorum queue", 36_000, oneQueue(nil), keyedBy(oneOfThousand)},
	{"In a classic or quorum queue", 48_000,
		func(x *tenant) {
			x.queues(4, deadLettersTo("amq.topic", "x-max-priority", int32(2)))
			x.each(1000, func(i int) entry.Command { return bindTo("amq.direct", nth(i%4), uniqueID(i), nil) })
		},
		func(i int) []entry.Command {
			return publishWith(i, "amq.direct", oneOfThousand(i), message.Properties{Set: message.PropPriority, Priority: uint8(i % 3)})
		}},
	{"A dead letter", 36_000, oneQueue(deadLettersTo("amq.topic", "x-max-length", int32(10))), keyedBy(oneOfThousand)},
	{"With a TTL", 36_000, oneQueue(deadLettersTo("amq.topic")), func(i int) []entry.Command {
		p := message.Properties{Set: message.PropExpiration, Expiration: fmt.Sprint(3_600_000 + scramble(i)%86_400_000)}
		return publishWith(i, "amq.fanout", oneOfThousand(i), p)
	}},
	{"With a routing key of its own", 36_000, oneQueue(deadLettersTo("amq.topic")), keyedBy(uniqueID)},
	{"In a [message group]", 36_000, oneQueue(table("x-message-group-key", "routing-key")),
		keyedBy(func(i int) string { return uniqueID(i / 7) })},
	{"In a [message group]", 36_000, oneQueue(table("x-message-group-key", "routing-key")), keyedBy(uniqueID)},
	{"At a delayed exchange", 12_000, declareDelayed, func(i int) []entry.Command {
		p := withHeaders("x-delay", int32(3_600_000+scramble(i)%86_400_000))
		p.Set |= message.PropMessageID
		p.MessageID = uniqueID(i)
		return publishWith(i, "later", oneOfThousand(i), p)
	}},
	{"Waiting for a retry", 12_000, oneQueue(table("x-queue-type", "quorum")), func(i int) []entry.Command {
		return publishWith(i, "amq.fanout", "", withHeaders("x-opt-delivery-time", int64(1<<34+scramble(i)%86_400_000)))
	}},
	{"Waiting for a retry", 12_000, oneQueue(retrying), func(i int) []entry.Command { return returned(i, entry.Modified) }},
	{"Waiting for a retry", 12_000,
		oneQueue(deadLettersTo("missing", "x-queue-type", "quorum",
			"x-overflow", "reject-publish", "x-dead-letter-strategy", "at-least-once")),
		func(i int) []entry.Command { return returned(i, entry.Rejected) }},
	{"Returned to a quorum queue", 6000, oneQueue(retrying), func(i int) []entry.Command { return returned(i, entry.Released) }},
	{"Delivered", 12_000, oneQueue(nil), func(i int) []entry.Command { return returned(i, entry.Released)[:2] }},
	{"With a deduplication key", 6000, oneQueue(table("x-message-deduplication", true)), func(i int) []entry.Command {
		return publishWith(i, "amq.fanout", "", withHeaders("x-deduplication-header", uniqueID(i)))
	}},
	{"In an MQTT session", 36_000,
		func(x *tenant) {
			attachDevices(x, 1, func(i int) []entry.Command {
				return []entry.Command{deviceSubscribes(i, "#", false), &entry.Detach{Ref: device(i)}}
			})
		},
		func(i int) []entry.Command {
			return publishWith(i, "amq.topic", oneOfThousand(i), message.Properties{})
		}},
	{"Retained", 6000,
		func(x *tenant) { attachDevices(x, 1, func(int) []entry.Command { return nil }) },
		func(i int) []entry.Command {
			return []entry.Command{&entry.Publish{Ref: device(0), Retain: true, Record: topicRecord(uniqueID(i), "x")}}
		}},
	{"With a large body", 6000, oneQueue(nil), func(i int) []entry.Command {
		pieces := slices.Repeat([]entry.Command{&entry.Fragment{Ref: ref, Piece: []byte("piece")}}, 2)
		return append(pieces, &entry.Publish{Ref: ref, Fragmented: true, Record: coretest.Record("amq.fanout", "", nil, "")})
	}},
	{"In a stream", 36_000,
		func(x *tenant) {
			x.do(&entry.QueueDeclare{Ref: ref, Name: "s", Durable: true, Arguments: table("x-queue-type", "stream")})
			x.do(bindTo("amq.fanout", "s", "", nil))
		},
		keyedBy(oneOfThousand)},
}

// returned publishes a message, gets it, and settles it.
func returned(i int, outcome entry.Outcome) []entry.Command {
	return append(keyedBy(oneOfThousand)(i),
		&entry.Get{Ref: ref, Queue: nth(0)}, &entry.Settle{Ref: ref, Multiple: true, Outcome: outcome})
}

// rowLog has the output of checkpoints. With enough capacity, writing it does not change the heap.
type rowLog []byte

func (l *rowLog) checkpoint(m *core.Machine) {
	put := func(key, value []byte) {
		*l = append(binary.AppendUvarint(*l, uint64(len(key))), key...)
		*l = append(binary.AppendUvarint(*l, uint64(len(value))), value...)
	}
	m.Checkpoint(put, func(key []byte) { put(key, nil) })
}

func (l *rowLog) rows() map[string][]byte {
	rest := *l
	next := func() []byte {
		length, size := binary.Uvarint(rest)
		text := rest[size:][:length]
		rest = rest[size+len(text):]
		return text
	}
	rows := map[string][]byte{}
	for len(rest) > 0 {
		key := string(next())
		if rows[key] = next(); len(rows[key]) == 0 {
			delete(rows, key)
		}
	}
	return rows
}

func loadRows(t *testing.T, rows map[string][]byte, m *core.Machine, beforeLoaded func()) *core.Machine {
	for _, key := range slices.Sorted(maps.Keys(rows)) {
		if err := m.Load([]byte(key), rows[key]); err != nil {
			t.Fatal(err)
		}
	}
	beforeLoaded()
	if err := m.Loaded(); err != nil {
		t.Fatal(err)
	}
	return m
}

// load returns the stored state, and the most memory that it took before and after Loaded.
func (l *rowLog) load(t *testing.T) (m *core.Machine, memory int64) {
	rows := l.rows()
	before := heap()
	m = loadRows(t, rows, core.New(1), func() { memory = heap() })
	memory = max(memory, heap()) - before
	runtime.KeepAlive(rows)
	return m, memory
}

// fill publishes k.n messages, starting with the given one.
func (k *backlogKind) fill(x *tenant, rows *rowLog, first int) {
	var cmds []entry.Command
	for i := first; i < first+k.n; i++ {
		if cmds = append(cmds, k.publish(i)...); i%1000 == 999 {
			x.do(cmds...)
			x.wait(30)
			rows.checkpoint(x.m)
			cmds = nil
		}
	}
	clear(x.log)
	if references, _ := x.m.Live(0, 1<<40); len(x.refusals) > 0 || references+x.ready("s") < first+k.n {
		x.t.Fatalf("the state has %d of %d messages; refusals: %q", references, first+k.n, x.refusals)
	}
}

func TestWaitingMessagesTakeTheMemoryThatTheManualSays(t *testing.T) {
	manual, err := os.ReadFile("../docs/production.md")
	if err != nil {
		t.Fatal(err)
	}
	buffer := make(rowLog, 0, 16<<20)
	for _, k := range backlogKinds {
		t.Run(k.row, func(t *testing.T) {
			row := regexp.MustCompile(`\n\| ` + regexp.QuoteMeta(k.row) + `[^|]*\| (\d+) \|`).FindSubmatch(manual)
			if row == nil {
				t.Fatal("the manual has no such row")
			}
			x := newTenant(t, entry.Level)
			k.setUp(x)
			rows := buffer
			var running, loaded [2]int64
			for half := range 2 {
				k.fill(x, &rows, half*k.n)
				running[half] = heap()
				var m *core.Machine
				if m, loaded[half] = rows.load(t); m.Fingerprint() != x.m.Fingerprint() {
					t.Fatal("a restart changes the state")
				}
			}
			each := func(memory [2]int64) float64 { return float64(memory[1]-memory[0]) / float64(k.n) }
			t.Logf("%.1f bytes a message, and %.1f after a restart", each(running), each(loaded))
			if limit, _ := strconv.ParseFloat(string(row[1]), 64); max(each(running), each(loaded)) > limit {
				t.Errorf("the manual says %v bytes", limit)
			}
		})
	}
}

func TestTheContentsOfRowsOfMessagesAreReadWithoutAllocations(t *testing.T) {
	x := newTenant(t, entry.Level)
	x.fanOut(1, deadLettersTo("amq.topic"))
	x.each(1000, func(int) entry.Command { return publishTo("amq.fanout", "", nil) })
	x.do(&entry.Get{Ref: ref, Queue: nth(0)})
	x.m.Checkpoint(func(key, value []byte) {
		found := false
		n := testing.AllocsPerRun(5, func() {
			if err := core.RowContents(key, value, func(message.Loc, uint32) { found = true }); err != nil {
				t.Fatal(err)
			}
		})
		if found && n > 0 {
			t.Errorf("row %x takes %v allocations", key, n)
		}
	}, func([]byte) {})
}

// Only one of two state machines takes checkpoints, and so packs its rows.
func TestPackingChangesNeitherTheStateNorTheWorkOfABacklog(t *testing.T) {
	const n = 1600
	for _, level := range []uint8{5, entry.Level} {
		var rows rowLog
		var seen [2][]string
		for side := range 2 {
			x := newTenantOf(t, core.NewSliced(100_000, core.InFlightMax)(1), level)
			x.check = func() {
				seen[side] = append(seen[side], fmt.Sprint(x.m.Fingerprint(), x.m.NextDeadline(), x.m.Work().Steps))
				if side == 1 {
					rows.checkpoint(x.m)
				}
			}
			declareDelayed(x)
			x.queues(2, deadLettersTo("amq.fanout", "x-message-ttl", int32(500)))
			x.do(bindTo("later", nth(0), "", nil), bindTo("later", nth(1), "", nil))
			x.do(&entry.QueueDeclare{Ref: ref, Name: "dead", Arguments: retrying}, bindTo("amq.fanout", "dead", "", nil))
			x.each(n, func(i int) entry.Command {
				return publishTo("later", uniqueID(i), table("x-delay", int32(1+scramble(i)%900)))
			})
			for range 6 {
				x.wait(300)
				x.each(n/4, func(int) entry.Command { return &entry.Get{Ref: ref, Queue: "dead"} })
				x.do(&entry.Settle{Ref: ref, Multiple: true, Outcome: entry.Released})
				if side == 0 {
					continue
				}
				if m, _ := rows.load(t); m.Fingerprint() != x.m.Fingerprint() || m.Audit() != nil {
					t.Fatalf("level %d: a restart changes the state: %v", level, m.Audit())
				}
			}
			x.each(n, func(int) entry.Command { return publishTo("later", "", table("x-delay", int32(60_000))) })
			x.control(&entry.VhostDelete{ID: "v"})
		}
		if !slices.Equal(seen[0], seen[1]) {
			t.Errorf("level %d: the state machines differ:\n%v\n%v", level, seen[0], seen[1])
		}
		if left := len(rows.rows()); left > 4 {
			t.Errorf("level %d: %d rows are left of a deleted vhost", level, left)
		}
	}
}
