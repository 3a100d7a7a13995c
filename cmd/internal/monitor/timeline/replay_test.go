package timeline

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// recorded returns a log in which three messages are published, and the first is then requeued
// 1,000 times.
func recorded(t *testing.T) *Spool {
	file, err := vfs.NewMem().Create("spool", vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	s := NewSpool(file)
	var index uint64
	add := func(incarnation uint64, commands ...entry.Command) {
		b := entry.Batch{Node: 1, Incarnation: incarnation, Seq: index}
		for _, c := range commands {
			b.Commands = entry.Append(b.Commands, c)
		}
		index++
		if err := s.AddEntry(1, index+1, coretest.Entry(int64(index)*1000, b)); err != nil {
			t.Fatal(err)
		}
	}
	on := entry.Ref{Session: 1, Epoch: 1, Channel: 1}
	add(0, &entry.NodeUp{Node: 1, Nonce: 7}, &entry.VhostCreate{ID: "v", Name: "/"})
	add(1, &entry.Attach{Vhost: "/", User: "u"}, &entry.ChannelOpen{Ref: on}, &entry.QueueDeclare{Ref: on, Name: "q", Durable: true})
	for _, id := range []string{"a", "b", "c"} {
		properties := message.AppendProperties(nil, &message.Properties{Set: message.PropMessageID, MessageID: id})
		add(1, &entry.Publish{
			Ref:    on,
			Record: message.AppendRecord(nil, &message.Record{Form: message.FormAMQP091, RoutingKey: []byte("q"), Properties: properties}),
		})
	}
	for tag := uint64(1); tag <= 1000; tag++ {
		add(1, &entry.Get{Ref: on, Queue: "q"}, &entry.Settle{Ref: on, Outcome: entry.Released, First: tag, Last: tag})
	}
	return s
}

// searchIn searches a log as a node would, until ctx ends.
func searchIn(ctx context.Context, t *testing.T, s *Spool, vhostID string, q api.MessageSearch) Result {
	x := search{Request: Request{MessageSearch: q, Vhost: "/"}, vhostID: vhostID, groups: []uint64{1}}
	x.run = func(j *job) (*report, error) {
		return run(j, s.groups[1], &pacer{ctx: ctx, percent: new(atomic.Int64)}), nil
	}
	result, err := x.find(2_000_000)
	if err != nil {
		t.Fatal(err)
	}
	return result
}

func TestASearchSelectsTheMessagesOfItsTimeAndVhost(t *testing.T) {
	s := recorded(t)
	for q, want := range map[api.MessageSearch]string{
		{}:                                      "abc",
		{Until: 4000}:                           "ab",
		{Since: 9000, ID: "b"}:                  "b", // it was still waiting
		{Outcome: "requeued"}:                   "a",
		{Outcome: "requeued", Until: 5000}:      "",
		{Outcome: "requeued", Since: 1_500_000}: "",
		{Outcome: "waiting", Queue: "q"}:        "abc",
	} {
		r := searchIn(t.Context(), t, s, "v", q)
		got := ""
		for _, m := range r.Messages {
			got += m.ID
			if m.Events[0].Kind != "published" || len(m.Now) != 1 {
				t.Errorf("%+v: the timeline of %s is incomplete", q, m.ID)
			}
		}
		if got != want || !r.Complete {
			t.Errorf("%+v finds %q with the gaps %q, want %q", q, got, r.Gaps, want)
		}
	}
	if r := searchIn(t.Context(), t, s, "namesake", api.MessageSearch{}); len(r.Messages) > 0 {
		t.Error("a vhost sees the messages of an earlier one with its name")
	}
}

func TestALongTimelineKeepsItsStartAndItsEnd(t *testing.T) {
	m := searchIn(t.Context(), t, recorded(t), "v", api.MessageSearch{ID: "a", Limit: MessagesMax}).Messages[0]
	if n := len(m.Events); n > eventsMax/MessagesMax || m.Events[0].Time != 3000 || m.Events[n-1].Time != 1_005_000 || len(m.Notes) != 1 {
		t.Errorf("the timeline is %+v", m)
	}
}

func TestASearchThatStopsSaysWhere(t *testing.T) {
	s := recorded(t)
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(errTimeUp)
	late := searchIn(ctx, t, s, "v", api.MessageSearch{ID: "c"})
	s.groups[1].stretches[0].entries[4].size = 3
	damaged := searchIn(t.Context(), t, s, "v", api.MessageSearch{ID: "c"})
	for stamp, r := range map[int64]Result{1000: late, 4000: damaged} {
		if r.Complete || len(r.Gaps) != 1 || !strings.Contains(r.Gaps[0], "stopped at "+instant(stamp)) {
			t.Errorf("the result is %+v", r)
		}
	}
}

func TestARestrictedSearchEndsWhileClientsKeepAddingQueues(t *testing.T) {
	s := recorded(t)
	x := search{Request: Request{Vhost: "/", MayRead: func(queue string) bool { return queue == "q" }}, groups: []uint64{1}}
	replays := 0
	x.run = func(j *job) (*report, error) {
		replays++
		if replays > 2 {
			t.Fatal("the search begins a third replay")
		}
		on := entry.Ref{Session: 1, Epoch: 1, Channel: 1}
		name := fmt.Sprint("reply-", replays)
		last := s.groups[1].stretches[0].last()
		record := message.Record{Form: message.FormAMQP091, RoutingKey: []byte(name), Properties: []byte{0, 0}}
		b := entry.Batch{Node: 1, Incarnation: 1, Seq: last - 1}
		b.Commands = entry.Append(nil, &entry.QueueDeclare{Ref: on, Name: name, Durable: true})
		b.Commands = entry.Append(b.Commands, &entry.Publish{Ref: on, Record: message.AppendRecord(nil, &record)})
		err := s.AddEntry(1, last+1, coretest.Entry(int64(last)*1000, b))
		return run(j, s.groups[1], &pacer{ctx: t.Context(), percent: new(atomic.Int64)}), err
	}
	if r, err := x.find(2_000_000); err != nil || !r.Complete || len(r.Messages) != 3 || len(x.readable) != 2 {
		t.Errorf("%d messages in the queues %v, with the gaps %q: %v", len(r.Messages), x.readable, r.Gaps, err)
	}
}

func TestASearchDoesNotContinueAfterAMessageOfAnotherGroup(t *testing.T) {
	r := Request{Vhost: "/", MessageSearch: api.MessageSearch{After: "2-1"}}
	if found, err := recorded(t).Find(t.Context(), r, time.Unix(0, 0), time.Unix(2000, 0)); err == nil {
		t.Errorf("the result is %+v", found)
	}
}
