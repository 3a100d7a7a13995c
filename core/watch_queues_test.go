package core_test

import (
	"runtime"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

func TestEveryBuiltinExchangeNamesItsWriter(t *testing.T) {
	d := coretest.New(t)
	d.Control(&entry.NodeUp{Node: 1, Nonce: 7}, &entry.VhostCreate{ID: "v", Name: "/"})
	var seen core.ReportSet
	for _, x := range core.BuiltinExchanges() {
		if x.Writer == 0 || (x.Reports != 0 && x.Writer != core.WrittenByBroker) || x.Reports&seen != 0 || core.Builtin(x.Name) != x {
			t.Errorf("the row %+v needs a writer, a name with the prefix amq., and for reports a bit of its own", x)
		}
		seen |= x.Reports
	}
	for _, x := range d.Machine.Exchanges("/", new(core.Place), 100) {
		if x.Name != "" && core.Builtin(x.Name).Writer == 0 {
			t.Errorf("exchange '%s' is missing from builtinExchanges", x.Name)
		}
	}
}

func TestABarredSessionCannotBrowseAReportQueue(t *testing.T) {
	d := coretest.New(t)
	d.Control(&entry.NodeUp{Node: 1, Nonce: 7}, &entry.VhostCreate{ID: "v", Name: "/"})
	d.Batch(1, &entry.Attach{Vhost: "/", User: "u"}, &entry.ChannelOpen{Ref: ref}, &entry.QueueDeclare{Ref: ref, Name: "q"},
		&entry.QueueBind{Binding: entry.Binding{Ref: ref, Source: core.ExchangeLog, Destination: "q"}})
	got := d.Batch(1, &entry.Bar{Ref: ref, Reports: uint8(core.ReportLog)}, &entry.Browse{Ref: ref, Queue: "q", Count: 1})
	if got[0].Code != core.CodeAccessRefused {
		t.Errorf("got %s", coretest.Format(&got[0]))
	}
}

func TestAPullBringsNoReportToABarredConsumer(t *testing.T) {
	for barred, want := range map[core.ReportSet]int{0: 1, core.ReportTraces: 0} {
		origin, destination := newFragment(t), newFragment(t)
		own := entry.Ref{Session: 2, Epoch: 1, Channel: 1}
		origin.Batch(1, &entry.QueueBind{Binding: entry.Binding{Ref: ref, Source: core.ExchangeTrace, Destination: "q", Key: "#"}})
		origin.Batch(1, &entry.Attach{Vhost: "/", Connection: core.ReportsConnection}, &entry.ChannelOpen{Ref: own},
			&entry.Publish{Ref: own, Record: coretest.Record(core.ExchangeTrace, "k", nil, "trace")})
		destination.Batch(1, &entry.Bar{Ref: ref, Reports: uint8(barred)}, &entry.Consume{Ref: ref, Queue: "q", Tag: "c"})
		origin.Control(offerOf(origin, destination, 2, 3, 1))
		destination.Control(origin.Carry(pulledVhost, 2, 3, destination.Machine.Receipt(pulledVhost, 2), 1<<10)...)
		if q, _ := destination.Machine.Queue("/", "q"); q.Unacknowledged+q.Ready != want {
			t.Errorf("barred from %d: the queue has %d messages, want %d", barred, q.Unacknowledged+q.Ready, want)
		}
	}
}

// eventsCost returns the allocations and bytes that events add to the life of objects with these
// arguments.
func eventsCost(t *testing.T, arguments []byte) (count, bytes int64) {
	for sign, watcher := range map[int64]core.Watcher{1: everything{}, -1: nil} {
		b := entry.Append(nil, &entry.Attach{Vhost: "/"})
		for _, cmd := range []entry.Command{
			&entry.ChannelOpen{Ref: ref},
			&entry.ExchangeDeclare{Ref: ref, Name: "x", Type: "topic", Arguments: arguments},
			&entry.QueueDeclare{Ref: ref, Name: "q", Arguments: arguments},
			&entry.QueueBind{Binding: entry.Binding{Ref: ref, Source: "x", Destination: "q", Arguments: arguments}},
			&entry.Consume{Ref: ref, Queue: "q", Tag: "c", Arguments: arguments},
			&entry.QueueDelete{Ref: ref, Name: "q"},
		} {
			b = entry.Append(b, cmd)
		}
		control := entry.Append(entry.Append(nil, &entry.NodeUp{Node: 1, Nonce: 7}), &entry.VhostCreate{ID: "v", Name: "/"})
		data := coretest.Entry(1, entry.Batch{Node: 1, Commands: control}, entry.Batch{Node: 1, Incarnation: 1, Seq: 1, Commands: b})
		m, fx := core.New(1), core.Effects{Watcher: watcher}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := m.Apply(1, data, &fx)
		runtime.ReadMemStats(&after)
		count += sign * int64(after.Mallocs-before.Mallocs)
		bytes += sign * int64(after.TotalAlloc-before.TotalAlloc)
		carrying := 0
		for _, e := range fx.Events {
			value, _ := e.AllHeaders().Get("arguments")
			if table, _ := value.(message.Table); string(message.AppendTable(nil, table)) == string(arguments) {
				carrying++
			}
		}
		if err != nil || (watcher != nil && carrying != 5) {
			t.Fatalf("%d events have the arguments, want 5: %v", carrying, err)
		}
	}
	return count, bytes
}

func TestTheWorkOfAnEventInApplyDoesNotGrowWithItsArguments(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	var nested any = strings.Repeat("x", 20)
	for range 5 {
		nested = []any{nested, nested, nested, message.Table{{Key: "k", Value: nested}}}
	}
	smallCount, smallBytes := eventsCost(t, message.AppendTable(nil, message.Table{{Key: "a", Value: "b"}}))
	large := message.AppendTable(nil, message.Table{{Key: "a", Value: nested}})
	count, bytes := eventsCost(t, large)
	if count > smallCount+100 || bytes > smallBytes+int64(len(large))/2 {
		t.Errorf("events take %d allocations of %d bytes, but with small arguments %d of %d", count, bytes, smallCount, smallBytes)
	}
}
