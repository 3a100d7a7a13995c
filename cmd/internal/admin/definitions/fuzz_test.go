package definitions

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/jsontable"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// planned returns the declarations and bindings of a file, as the log would have them.
func planned(t *testing.T, text []byte) (commands []byte) {
	p, _ := planOf(t, string(text), "", true)
	for _, w := range p.Within {
		for _, cmd := range w.Objects {
			commands = entry.Append(commands, cmd)
		}
	}
	return commands
}

// FuzzRead parses arbitrary text as a definitions file. Writing the result out and parsing it again
// must give the same import.
func FuzzRead(f *testing.F) {
	f.Add([]byte(`{"vhosts":[{"name":"v","default_queue_type":"quorum"}],"users":[{"name":"u"}], // comment
		"queues":[{"vhost":"v","name":"q\n","type":"classic","arguments":{"a":[1.0,{"b":null}]}},{"vhost":"/","name":"\ufffd","exact":{"legacy":true,"name":"/w=="}}],
		"policies":[{"vhost":"/","name":"p","pattern":"^a","definition":{"max-length":1}}],
		"bindings":[{"vhost":"/","source":"x","destination":"q","destination_type":"queue","arguments":{"k":1},"exact":{"arguments":"AWtiAQ=="}},]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		d, err := Read("", Source{Text: text})
		if err != nil {
			return
		}
		if _, err := Read("", Source{Text: d.Text()}); err != nil {
			t.Fatalf("%s cannot be read: %v", d.Text(), err)
		}
		if first, again := planned(t, text), planned(t, d.Text()); !bytes.Equal(first, again) {
			t.Errorf("the plan was %q, and is %q after writing", first, again)
		}
	})
}

// FuzzExport exports a binding with any key and arguments, and imports the same bytes.
func FuzzExport(f *testing.F) {
	for _, value := range []any{
		int8(1), math.NaN(), 1e20, []byte{1}, "\xff", message.Timestamp(math.MaxUint64), message.Decimal{Scale: 255, Value: 1},
	} {
		f.Add("\xff", message.AppendTable(nil, message.Table{
			{Key: "k", Value: value},
			{Key: "k"},
			{Key: "\xff"},
			{Key: "\xfe", Value: true},
		}))
	}
	f.Fuzz(func(t *testing.T, key string, arguments []byte) {
		if message.Check(arguments) != nil || bytes.Contains(arguments, []byte("selector")) {
			return
		}
		want := entry.Binding{Source: "amq.fanout", Destination: "q", Key: key, Arguments: arguments}
		text, err := json.Marshal(api.Definitions{Bindings: []api.DefinedBinding{{
			Vhost: "/", Source: want.Source, Destination: "q", DestinationType: "queue", RoutingKey: key,
			Arguments: jsontable.DecodeRaw(arguments), Exact: ExactOf(&entry.QueueBind{Binding: want}),
		}}})
		p, faults := plan(t, string(text), "")
		if err != nil || len(faults) > 0 {
			t.Fatalf("%s: %v, %v", text, err, faults)
		}
		if got := p.Within[0].Objects[0].(*entry.QueueBind); got.Key != key || !bytes.Equal(got.Arguments, arguments) {
			t.Errorf("%s imports as %q, %q", text, got.Key, got.Arguments)
		}
	})
}

func manyQueues(n int) Source {
	var text strings.Builder
	for i := range n {
		fmt.Fprintf(&text, "{\"vhost\":\"v\",\"name\":\"q%d\"},\n", i)
	}
	return Source{Text: []byte(`{"vhosts":[{"name":"v"}],"queues":[` + text.String() + "7]}")}
}

func TestLinesAreCountedOnFromEntryToEntry(t *testing.T) {
	d, err := Read("", manyQueues(1000))
	if err != nil || d.places["queues"][499] != "line 500" || !strings.HasPrefix(d.faults.Error(), "line 1001: ") {
		t.Errorf("%v, %v", d.faults, err)
	}
}

// BenchmarkRead takes ten times as long for ten times the entries.
func BenchmarkRead(b *testing.B) {
	for _, n := range []int{20_000, 200_000} {
		source := manyQueues(n)
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			for b.Loop() {
				if _, err := Read("", source); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
