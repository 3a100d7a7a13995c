package core_test

import (
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// A discharge settles two deliveries on one channel and publishes two messages on another,
// atomically.
func TestADischargeIsAllOrNothing(t *testing.T) {
	limit := message.AppendTable(nil, message.Table{{Key: "x-max-length", Value: int64(1)}, {Key: "x-overflow", Value: "reject-publish"}})
	on := func(channel uint16) entry.Ref {
		r := ref
		r.Channel = channel
		return r
	}
	to := func(queue string) *entry.Publish {
		return &entry.Publish{Ref: on(3), Mandatory: true, Record: coretest.Record("", queue, nil, "x")}
	}
	settle := func(first, last uint64) []byte {
		return entry.Append(nil, &entry.Modify{Settle: entry.Settle{Ref: entry.Ref{Channel: 2}, First: first, Last: last}})
	}
	for name, x := range map[string]struct {
		before  []entry.Addressed
		settled []byte
		why     string
	}{
		"all is well":     {nil, settle(1, 2), ""},
		"two settlements": {nil, append(settle(2, 2), settle(1, 1)...), ""},
		"a delivery is settled": {
			[]entry.Addressed{&entry.Settle{Ref: on(2), First: 2, Last: 2, Outcome: entry.Released}},
			settle(1, 2),
			"delivery 2 of the transaction was already settled",
		},
		"a link is gone":     {[]entry.Addressed{&entry.ChannelClose{Ref: on(2)}}, settle(1, 2), "has been detached"},
		"a queue is missing": {[]entry.Addressed{to("none")}, settle(1, 2), "is unroutable"},
		"a queue is full":    {[]entry.Addressed{to("small"), to("small")}, settle(1, 2), "queue 'small' in vhost '/' is full"},
		"it is malformed":    {nil, []byte{1}, "malformed"},
	} {
		t.Run(name, func(t *testing.T) {
			d := started(t)
			d.Batch(1, publish("a"), publish("b"), &entry.QueueDeclare{Ref: ref, Name: "r"}, &entry.QueueDeclare{
				Ref:       ref,
				Name:      "small",
				Arguments: limit,
			},
				&entry.ChannelOpen{Ref: on(2)}, &entry.Get{Ref: on(2), Queue: "q"}, &entry.Get{Ref: on(2), Queue: "q"},
				&entry.ChannelOpen{Ref: on(3)}, &entry.TxSelect{Ref: on(3)}, to("r"), to("r"))
			for _, cmd := range x.before {
				d.Batch(1, cmd)
			}
			held := func(queue string) int {
				q, _ := d.Machine.Queue("/", queue)
				return q.Ready + q.Unacknowledged
			}
			q, r := held("q"), held("r")
			var got core.Effect
			for _, e := range d.Batch(1, &entry.Discharge{Ref: on(3), Settled: x.settled}) {
				if e.Command == entry.KindDischarge {
					got = e
				}
			}
			switch {
			case x.why == "" && (got.Kind != core.EffectReply || held("q") != q-2 || held("r") != r+2):
				t.Errorf("%+v, %d are left in q and %d in r", got, held("q"), held("r"))
			case x.why != "" && (got.Kind != core.EffectRefused || !strings.Contains(got.Text, x.why) ||
				held("q") != q || held("r") != r || held("small") != 0):
				t.Errorf("%v %q, want %q; %d are left in q, %d in r and %d in small",
					got.Kind, got.Text, x.why, held("q"), held("r"), held("small"))
			}
		})
	}
}
