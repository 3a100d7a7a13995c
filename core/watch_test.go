package core_test

import (
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

// everything is a core.Watcher that wants all reports.
type everything struct{}

func (everything) WantsEvents() bool  { return true }
func (everything) Traces(string) bool { return true }

// watchEvents checks that the events of each entry account for every object that it creates or
// deletes. The second replica collects events for only every other entry, which shows that events
// change neither the state nor the counted work.
func watchEvents(t coretest.TB, d *coretest.Driver) {
	d.Watch = func(fx *core.Effects) func() {
		fx.Watcher = everything{}
		expected := core.Census(d.Machine)
		return func() {
			for _, e := range fx.Events {
				kind, change, _ := strings.Cut(e.Key, ".")
				expected[kind] += map[string]int{"created": 1, "deleted": -1, "closed": -1}[change]
			}
			actual := core.Census(d.Machine)
			for _, kind := range []string{"queue", "exchange", "binding", "consumer", "channel"} {
				if actual[kind] != expected[kind] {
					t.Fatalf("entry %d: there are %d of kind %s, but %d according to the events",
						d.Index, actual[kind], kind, expected[kind])
				}
			}
		}
	}
}

func TestTheLeaderReportsTheEventsOfANodeThatIsDown(t *testing.T) {
	for node, want := range map[uint64]string{1: "queue.deleted", 2: "queue.created", 3: ""} {
		m, fx := core.New(1), core.Effects{Node: node}
		ref := entry.Ref{Session: 1, Epoch: 1, Channel: 1}
		apply := func(from, incarnation uint64, cmds ...entry.Command) {
			var b []byte
			for _, cmd := range cmds {
				b = entry.Append(b, cmd)
			}
			if err := m.Apply(1, entry.AppendBatch(entry.AppendHeader(nil, 1), from, incarnation, incarnation, b), &fx); err != nil {
				t.Fatal(err)
			}
		}
		apply(1, 0, &entry.LeaderUp{Node: 1, Term: 1}, &entry.NodeUp{Node: 2, Nonce: 7}, &entry.VhostCreate{ID: "v", Name: "/"})
		fx.Watcher = everything{}
		apply(2, 1, &entry.Attach{Vhost: "/"}, &entry.ChannelOpen{Ref: ref}, &entry.QueueDeclare{Ref: ref, Name: "q", Exclusive: true})
		apply(2, 0, &entry.NodeDown{Node: 2, Incarnation: 1}) // stands for a task of a node that has gone down
		got := ""
		for _, e := range fx.Events {
			got += e.Key
		}
		if got != want {
			t.Errorf("node %d reports %q, want %q", node, got, want)
		}
	}
}

func TestTheEventExchangeNeedsItsFeatureLevel(t *testing.T) {
	for d, want := range map[*coretest.Driver]core.EffectKind{
		coretest.New(t):         core.EffectReply,
		coretest.NewReleased(t): core.EffectRefused,
	} {
		ref := entry.Ref{Session: 1, Epoch: 1, Channel: 1}
		d.Control(&entry.NodeUp{Node: 1, Nonce: 7}, &entry.VhostCreate{ID: "v", Name: "/"})
		d.Batch(1, &entry.Attach{Vhost: "/"}, &entry.ChannelOpen{Ref: ref})
		bind := &entry.ExchangeBind{Binding: entry.Binding{Ref: ref, Source: core.ExchangeEvent, Destination: "amq.topic"}}
		if got := d.Batch(1, bind); got[0].Kind != want {
			t.Errorf("level %d: %s", d.Machine.Level(), coretest.Format(&got[0]))
		}
	}
}
