package core_test

import (
	"fmt"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// crowd sets up a queue with n messages that expire together. They arrived through a named exchange
// before a policy added dead-lettering, so their records must be read.
func crowd(t *testing.T, n int) *coretest.Driver {
	d := coretest.NewOf(t, core.NewPausing)
	d.Audit = (*core.Machine).Audit
	d.Control(&entry.NodeUp{Node: 1, Nonce: 7}, &entry.VhostCreate{ID: "v1", Name: "/"})
	d.Batch(1, &entry.Attach{Vhost: "/"}, &entry.ChannelOpen{Ref: ref}, &entry.QueueDeclare{
		Ref:       ref,
		Name:      "q",
		Arguments: table("x-message-ttl", int32(1000)),
	},
		&entry.QueueBind{
			Binding: entry.Binding{Ref: ref, Source: "amq.fanout", Destination: "q"},
		}, &entry.QueueDeclare{Ref: ref, Name: "dlq"},
		&entry.QueueBind{Binding: entry.Binding{Ref: ref, Source: "amq.topic", Destination: "dlq", Key: "#"}})
	for i := 0; i < n; i += 1000 {
		var cmds []entry.Command
		for k := range min(1000, n-i) {
			cmds = append(cmds, &entry.Publish{Ref: ref, Record: coretest.Record("amq.fanout", fmt.Sprint(i+k), nil, "body")})
		}
		d.Batch(1, cmds...)
	}
	d.Control(&entry.PolicySet{
		Vhost:      "/",
		Name:       "p",
		Pattern:    "^q$",
		ApplyTo:    "queues",
		Definition: table("dead-letter-exchange", "amq.topic"),
	})
	return d
}

func TestManyLettersAreReadInPiecesAndKeepTheirOrder(t *testing.T) {
	const n, limit = 300, 5 // limit is one queue's share of NewPausing's bound on unread dead letters
	d := crowd(t, n)
	d.Stamp += 1000
	waited := 0
	for read := 0; read < n; {
		if due := d.Machine.NextDeadline(); due != 0 && due <= d.Stamp {
			d.Control(&entry.Tick{})
		}
		q, _ := d.Machine.Queue("/", "q")
		if waited = max(waited, q.Waiting); waited > limit+1 {
			t.Fatalf("%d dead letters wait at once", q.Waiting)
		}
		if q.Waiting < limit && q.Ready > 0 {
			continue
		}
		if read%7 == 0 {
			d.Restart()
		}
		cmds := d.Letters(1 + read%2) // applied twice, as after a leader change
		d.Control(cmds...)
		d.Control(cmds...)
		read += len(cmds)
	}
	if waited < limit {
		t.Errorf("%d dead letters have waited at once", waited)
	}
	if q, _ := d.Machine.Queue("/", "dlq"); q.Ready != n {
		t.Fatalf("%d letters have arrived", q.Ready)
	}
	for i := range n {
		got := d.Batch(1, &entry.Get{Ref: ref, Queue: "dlq", NoAck: true})
		if len(got) != 1 || got[0].Extra.RoutingKey != fmt.Sprint(i) {
			t.Fatalf("letter %d: %+v", i, got)
		}
	}
}

func TestALetterWhoseRecordCannotBeReadWaitsAndLetsOthersPass(t *testing.T) {
	d := crowd(t, 2)
	d.Stamp += 1000
	d.Control(&entry.Tick{})
	list := d.Machine.Unread(10)
	if len(list) != 2 {
		t.Fatalf("%d letters wait for a reader", len(list))
	}
	d.Control(list[0].Read(nil))
	d.Control(d.Letters(10)...)
	if q, _ := d.Machine.Queue("/", "dlq"); q.Ready != 1 {
		t.Fatalf("%d letters have arrived", q.Ready)
	}
	d.Stamp += 1000
	d.Control(&entry.Tick{})
	d.Control(d.Letters(10)...)
	q, _ := d.Machine.Queue("/", "dlq")
	if old, _ := d.Machine.Queue("/", "q"); q.Ready != 2 || old.Waiting != 0 {
		t.Fatalf("%d letters have arrived, %d wait", q.Ready, old.Waiting)
	}
}

func TestALetterThatWaitsForAReaderNamesTheTraceOfItsMessage(t *testing.T) {
	d := crowd(t, 1)
	d.Control(&entry.LevelRaise{Level: entry.Level})
	d.Batch(1, &entry.Publish{Ref: ref, Record: coretest.Record("amq.fanout", "k", nil, "body"), Trace: []byte("t")})
	d.Stamp += 1000
	d.Control(&entry.Tick{})
	if list := d.Machine.Unread(10); len(list) != 2 || list[0].Trace != "" || list[1].Trace != "t" {
		t.Errorf("%+v", list)
	}
}

func TestADeadLetterIsReadWithoutItsBody(t *testing.T) {
	record := coretest.Record("x", "k", table("a", "b"), "a long body")
	cmd := core.Unread{Vhost: 1, Letter: 2}.Read(record)
	var r message.Record
	if err := message.ParseRecord(cmd.Record, &r); err != nil || string(r.Exchange) != "x" ||
		string(r.RoutingKey) != "k" || len(r.Body) > 0 || r.BodySize != 0 {
		t.Errorf("%+v (%v)", r, err)
	}
}
