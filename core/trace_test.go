package core

import (
	"fmt"
	"testing"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// applierOf returns a function that applies commands as a node's batch, or as control commands for
// node 0.
func applierOf(t *testing.T, m *Machine) func(node uint64, commands ...entry.Command) {
	index, seq := uint64(0), uint64(0)
	return func(node uint64, commands ...entry.Command) {
		t.Helper()
		incarnation, at := uint64(0), uint64(0)
		index++
		if node != 0 {
			seq++
			incarnation, at = 1, seq
		}
		var b []byte
		for _, x := range commands {
			b = entry.Append(b, x)
		}
		if err := m.Apply(index, entry.AppendBatch(entry.AppendHeader(nil, 1000), node, incarnation, at, b),
			&Effects{Node: 9}); err != nil {
			t.Fatal(err)
		}
	}
}

// Only a bounded number of unconsumed messages is traced: the newest. Their trace rows are deleted
// with them.
func TestTheNumberOfTracedMessagesIsBounded(t *testing.T) {
	m := New(1)
	apply := applierOf(t, m)
	ref := entry.Ref{Session: 1, Epoch: 1, Channel: 1}
	apply(0, &entry.LevelRaise{Level: entry.Level}, &entry.NodeUp{Node: 1, Nonce: 7}, &entry.VhostCreate{ID: "v", Name: "/"})
	apply(1, &entry.Attach{Vhost: "/", User: "u"}, &entry.ChannelOpen{Ref: ref}, &entry.QueueDeclare{Ref: ref, Name: "q"})
	record := message.AppendRecord(nil, &message.Record{Form: message.FormAMQP091, RoutingKey: []byte("q")})
	for i := range 200 {
		var publishes []entry.Command
		for k := range 1000 {
			publishes = append(publishes, &entry.Publish{Ref: ref, Record: record, Trace: fmt.Append(nil, i, k)})
		}
		apply(1, publishes...)
	}
	if n, oldest := m.traced.len(), m.traced.oldest().Number; n != 100_000 || oldest != 100_001 {
		t.Errorf("%d of 200,000 messages are followed, from #%d on", n, oldest)
	}
	apply(1, &entry.QueuePurge{Ref: ref, Name: "q"})
	for m.NextDeadline() != 0 {
		apply(0, &entry.Tick{})
	}
	if n, rows := m.traced.len(), len(m.vhosts[0].traced); n != 0 || rows != 0 {
		t.Errorf("%d are followed once the queue is empty", n)
	}
}

func TestATracedMessageIsCountedForSoManyQueuesOnly(t *testing.T) {
	m := New(1)
	apply, ref := applierOf(t, m), entry.Ref{Session: 1, Epoch: 1, Channel: 1}
	apply(0, &entry.LevelRaise{Level: entry.Level}, &entry.NodeUp{Node: 1, Nonce: 7}, &entry.VhostCreate{ID: "v", Name: "/"})
	apply(1, &entry.Attach{Vhost: "/", User: "u"}, &entry.ChannelOpen{Ref: ref})
	const queues = 3 * attemptsMax
	for i := range queues {
		name := fmt.Sprint("q", i)
		apply(1, &entry.QueueDeclare{Ref: ref, Name: name}, &entry.QueueBind{
			Binding: entry.Binding{Ref: ref, Destination: name, Source: "amq.fanout"},
		})
	}
	record := message.AppendRecord(nil, &message.Record{Form: message.FormAMQP091, Exchange: []byte("amq.fanout")})
	apply(1, &entry.Publish{Ref: ref, Record: record, Trace: make([]byte, entry.TraceBytesMax+1)})
	if m.follows() {
		t.Error("a message is followed that says more of its trace than is allowed")
	}
	apply(1, &entry.Publish{Ref: ref, Record: record, Trace: []byte("t")})
	for i := range queues {
		name := fmt.Sprint("q", i)
		apply(1, &entry.Get{Ref: ref, Queue: name}, &entry.Get{Ref: ref, Queue: name})
	}
	if x := m.traced.newest(); x.Refs != queues || len(x.Attempts) != attemptsMax {
		t.Errorf("%d queues have the message, %d are counted", x.Refs, len(x.Attempts))
	}
}
