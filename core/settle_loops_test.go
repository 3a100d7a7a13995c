package core_test

import (
	"fmt"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

// requeuer is a client that gets the messages of a queue, and gives them back.
type requeuer struct {
	*coretest.Driver
	tag uint64
}

func newRequeuer(t *testing.T, rules entry.QuorumRules) *requeuer {
	d := coretest.New(t)
	d.Control(&entry.NodeUp{Node: 1, Nonce: 7}, &entry.VhostCreate{ID: "v1", Name: "/"}, &rules)
	d.Batch(1, &entry.Attach{Vhost: "/", User: "u"}, &entry.ChannelOpen{Ref: ref})
	return &requeuer{Driver: d}
}

func (c *requeuer) fill(queue string, arguments []byte, messages int) {
	c.Batch(1, &entry.QueueDeclare{Ref: ref, Name: queue, Arguments: arguments})
	for range messages {
		c.Batch(1, publishTo("", queue, nil))
	}
}

// requeue gets some messages, and then settles them with an outcome, as long as the queue has any.
func (c *requeuer) requeue(queue string, messages, rounds int, outcome entry.Outcome) {
	for range rounds {
		if q, _ := c.Machine.Queue("/", queue); q.Ready == 0 {
			return
		}
		var cmds []entry.Command
		for range messages {
			cmds = append(cmds, &entry.Get{Ref: ref, Queue: queue})
		}
		c.Stamp += 50
		c.Batch(1, append(cmds, &entry.Settle{Ref: ref, Outcome: outcome, First: c.tag + 1, Last: c.tag + uint64(messages)})...)
		c.tag += uint64(messages)
	}
}

func TestOnlyARedeliveryWithoutEndIsALoop(t *testing.T) {
	quorum, generous := table("x-queue-type", "quorum"), table("x-queue-type", "quorum", "x-delivery-limit", int32(1000))
	endless := &core.Loop{Quorum: true}
	unlimited := entry.QuorumRules{RequeueToBack: true, HasLimit: true, Limit: -1}
	for name, c := range map[string]struct {
		rules     entry.QuorumRules
		arguments []byte
		messages  int
		outcome   entry.Outcome
		want      *core.Loop
	}{
		"nacks that do not count": {arguments: quorum, messages: 1, outcome: entry.Released, want: &core.Loop{Quorum: true, Limited: true}},
		"nacks that count":        {rules: entry.QuorumRules{NackCounts: true}, arguments: generous, messages: 1, outcome: entry.Released},
		"rejects below a limit":   {arguments: generous, messages: 1, outcome: entry.Modified},
		"no limit":                {rules: unlimited, arguments: quorum, messages: 3, outcome: entry.Released, want: endless},
		"classic, one message":    {messages: 1, outcome: entry.Modified, want: &core.Loop{}},
		"classic, many messages":  {messages: 7, outcome: entry.Released, want: &core.Loop{}},
	} {
		x := newRequeuer(t, c.rules)
		x.fill("q", c.arguments, c.messages)
		x.requeue("q", c.messages, 99, c.outcome)
		if early := x.Machine.Loops(); early != nil {
			t.Errorf("%s: after 99 requeues: %+v", name, early)
		}
		x.requeue("q", c.messages, 15, c.outcome)
		got := x.Machine.Loops()
		if c.want == nil || len(got) != 1 {
			if c.want != nil || got != nil {
				t.Errorf("%s: got %+v, want %+v", name, got, c.want)
			}
			continue
		}
		l := got[0]
		if l.Queue != "q" || l.Quorum != c.want.Quorum || l.Limited != c.want.Limited || l.Requeues < 100 || l.Until > x.Stamp+60_000 {
			t.Errorf("%s: got %+v at %d, want %+v", name, l, x.Stamp, c.want)
		}
		x.Batch(1, &entry.QueueDelete{Ref: ref, Name: "q"})
		if left := x.Machine.Loops(); left != nil {
			t.Errorf("%s: a deleted queue has the loop %+v", name, left)
		}
	}
}

func TestManyMessagesThatAreRequeuedOnceAreNoLoop(t *testing.T) {
	x := newRequeuer(t, entry.QuorumRules{})
	x.fill("q", nil, 150)
	for range 150 {
		x.requeue("q", 1, 1, entry.Released)
		x.requeue("q", 1, 1, entry.Accepted)
	}
	if got := x.Machine.Loops(); got != nil {
		t.Errorf("%+v", got)
	}
}

func TestTheNewestLoopsAreKept(t *testing.T) {
	x := newRequeuer(t, entry.QuorumRules{})
	for i := range 18 {
		queue := fmt.Sprint("q", i)
		x.fill(queue, nil, 1)
		var cmds []entry.Command
		for range 100 {
			x.tag++
			cmds = append(cmds, &entry.Get{Ref: ref, Queue: queue},
				&entry.Settle{Ref: ref, Outcome: entry.Released, First: x.tag, Last: x.tag})
		}
		x.Stamp += 1000
		x.Batch(1, cmds...)
	}
	got := x.Machine.Loops()
	for _, l := range got {
		if len(got) != 16 || l.Queue == "q0" || l.Queue == "q1" {
			t.Fatalf("%+v", got)
		}
	}
}
