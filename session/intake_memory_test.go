package session

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/selector"
	"github.com/understudy-mq/understudy/internal/topic"
)

var (
	declarer   = entry.Ref{Session: 1, Epoch: 1, Channel: 1}
	subscriber = entry.Ref{Session: 2, Epoch: 1}
)

// costlyInputs returns the additions that take the most memory for their length. Each is made from a
// unique name.
func costlyInputs() map[string]func(name string) entry.Addressed {
	inputs := map[string]func(string) entry.Addressed{}
	for _, level := range []string{"/", "/+", "x", "."} {
		inputs["filter of "+level] = func(name string) entry.Addressed {
			filter := name + strings.Repeat(level, 5000)
			return &entry.Subscribe{Ref: subscriber, Subscription: entry.Subscription{
				Name: filter, Exchange: "amq.topic", Queue: "own", Key: topic.Key(filter),
			}}
		}
	}
	for _, words := range []string{"....", ".#.a"} {
		inputs["pattern of "+words] = func(name string) entry.Addressed {
			return &entry.QueueBind{Binding: entry.Binding{
				Ref: declarer, Source: "amq.topic", Destination: "q", Key: name + strings.Repeat(words, 60),
			}}
		}
	}
	compiled := message.Table{{Key: selector.ErlangArgument, Value: `{'like',<<"a">>,<<"` + strings.Repeat("%_x", 1000) + `">>}.`}}
	inputs["binding with a compiled selector"] = func(name string) entry.Addressed {
		return &entry.QueueBind{Binding: entry.Binding{
			Ref: declarer, Source: "jms", Destination: "q", Key: name, Arguments: message.AppendTable(nil, compiled),
		}}
	}
	for shape, table := range map[string]message.Table{
		"text":         {{Key: "k", Value: strings.Repeat("x", 8000)}},
		"empty fields": make(message.Table, 2000),
		"empty arrays": {{Key: "k", Value: slices.Repeat([]any{[]any{}}, 1000)}},
		"a sum":        {{Key: selector.Argument, Value: strings.Repeat("a+b=c OR ", 400) + "a"}},
		"a pattern":    {{Key: selector.Argument, Value: "a LIKE '" + strings.Repeat("%_x", 1000) + "'"}},
	} {
		arguments := message.AppendTable(nil, table)
		inputs["binding with "+shape] = func(name string) entry.Addressed {
			return &entry.QueueBind{Binding: entry.Binding{
				Ref: declarer, Source: "amq.headers", Destination: "q", Key: name, Arguments: arguments,
			}}
		}
		inputs["queue with "+shape] = func(name string) entry.Addressed {
			return &entry.QueueDeclare{Ref: declarer, Name: name, Arguments: arguments}
		}
		inputs["exchange with "+shape] = func(name string) entry.Addressed {
			return &entry.ExchangeDeclare{Ref: declarer, Name: name, Type: "topic", Arguments: arguments}
		}
	}
	return inputs
}

func liveHeap() int {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // emptying a sync.Pool takes two collections
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

func TestAnAdditionCountsTheMemoryThatItTakes(t *testing.T) {
	for name, input := range costlyInputs() {
		d := coretest.New(t)
		d.Control(&entry.NodeUp{Node: 1, Nonce: 7}, &entry.VhostCreate{ID: "v1", Name: "/"})
		d.Batch(1, &entry.Attach{Vhost: "/"}, &entry.Attach{Vhost: "/", Key: entry.SubscriberPrefix + "c", Expiry: 60})
		d.Batch(1, &entry.ChannelOpen{Ref: declarer}, &entry.QueueDeclare{Ref: declarer, Name: "q"}, &entry.SubscriberOpen{Ref: subscriber})
		d.Batch(1, &entry.ExchangeDeclare{Ref: declarer, Name: "jms", Type: "x-jms-topic"})
		var counted, length int
		before := liveHeap()
		for i := range uint64(60) {
			cmd := input(fmt.Sprint("n", i))
			_, arguments := creates(cmd)
			counted += objectBytes + contentMemory(cmd, arguments)
			batch := entry.Batch{Node: 1, Incarnation: 1, Seq: 3 + i, Commands: entry.Append(nil, cmd)}
			data := coretest.Entry(d.Stamp+int64(i)*1000, batch)
			length += len(data)
			if err := d.Machine.Apply(d.Index+1+i, data, new(core.Effects)); err != nil {
				t.Fatal(err)
			}
		}
		if taken := liveHeap() - before; taken > 2*counted || taken < length/2 {
			t.Errorf("%s: %d bytes of input take %d of memory, and count as %d", name, length, taken, counted)
		}
		runtime.KeepAlive(d)
	}
}
