package core_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// reached checks a counter of Limits, and that the other counters are zero.
func (x *tenant) reached(counter func(*core.Limits) *core.Overrun, count uint64, subject string) {
	x.t.Helper()
	all := x.m.Work().Limits
	got := counter(&all)
	if got.Count != count || !strings.Contains(got.Text, subject) || (got.Stamp != 0 && got.Vhost != "") != (count > 0) {
		x.t.Errorf("counted %+v, want %d times for %q", *got, count, subject)
	}
	if *got = (core.Overrun{}); all != (core.Limits{}) || len(x.refusals) > 0 || x.m.Fingerprint() != x.m.Recompute() {
		x.t.Errorf("other limits %+v, refusals %q, or a wrong fingerprint", all, x.refusals)
	}
}

func TestAPatternThatGivesUpIsCounted(t *testing.T) {
	counter := func(l *core.Limits) *core.Overrun { return &l.PatternSteps }
	x, long := newTenant(t, levelGuards), strings.Repeat("a", 200)
	for _, target := range []string{"queues", "connections"} {
		x.control(&entry.PolicySet{Vhost: "/", Name: target, Pattern: `(a*)(a*)(a*)\1\2\3[bc]`, ApplyTo: target})
	}
	x.do(&entry.QueueDeclare{Ref: ref, Name: "aa"})
	x.reached(counter, 0, "")
	x.do(&entry.QueueDeclare{Ref: ref, Name: long})
	x.reached(counter, 1, "policy 'queues'")
	for name, want := range map[string]string{"aa": "", long: "connections"} {
		if got := x.m.SessionPolicy("/", "u", name).Undecided; got != want {
			t.Errorf("a connection name of %d bytes: undecided policy %q, want %q", len(name), got, want)
		}
	}
}

func TestALikeThatGivesUpIsCounted(t *testing.T) {
	counter := func(l *core.Limits) *core.Overrun { return &l.LikeSteps }
	x := newTenant(t, levelGuards)
	x.queues(1, nil)
	x.do(bindTo("amq.fanout", nth(0), "", table("x-selector", "a LIKE '%b'")))
	x.do(publishTo("amq.fanout", "", table("a", "aaa")))
	x.reached(counter, 0, "")
	x.do(publishTo("amq.fanout", "", table("a", strings.Repeat("a", 60_000)+"b")), publishTo("", nth(0), nil))
	x.reached(counter, 1, "queue 'q0'")
}

func TestDroppedAnnotationsAreCounted(t *testing.T) {
	x := newTenant(t, levelGuards)
	x.queues(1, nil)
	x.do(publishTo("", nth(0), nil))
	for i, subject := range []string{"", "queue 'q0'"} {
		tag := uint64(i + 1)
		x.do(&entry.Get{Ref: ref, Queue: nth(0)}, &entry.Modify{
			Settle:  entry.Settle{Ref: ref, Outcome: entry.Released, First: tag, Last: tag},
			Remarks: table(fmt.Sprint("x-", i), strings.Repeat("x", 10<<10)),
		})
		x.reached(func(l *core.Limits) *core.Overrun { return &l.Annotations }, uint64(i), subject)
	}
}

func TestOnlyEarlyLossOfDeduplicationIDsIsCounted(t *testing.T) {
	counter := func(l *core.Limits) *core.Overrun { return &l.SessionIDs }
	x := newTenant(t, levelGuards)
	x.do(&entry.QueueDeclare{Ref: ref, Name: "q"})
	x.each(25_000, func(i int) entry.Command {
		return marked(ref, fmt.Sprint("at once ", i))
	})
	if counter(new(x.m.Work().Limits)).Count == 0 {
		t.Error("25,000 ids in one millisecond are not counted")
	}
	x = newTenant(t, levelGuards)
	x.do(&entry.QueueDeclare{Ref: ref, Name: "q"})
	for round := range 25 {
		x.wait(10)
		x.each(1000, func(i int) entry.Command { return marked(ref, fmt.Sprint(round, " ", i)) })
	}
	x.reached(counter, 0, "")
}

func TestDeduplicationIDsThatTheGroupEvictsAreCounted(t *testing.T) {
	x := &tenant{t: t, m: core.NewNarrow(1), stamp: 1000, effects: map[core.EffectKind]int{}}
	x.control(&entry.LevelRaise{Level: levelGuards}, &entry.NodeUp{Node: 1, Nonce: 7}, &entry.VhostCreate{ID: "v", Name: "/"})
	for session := range uint64(3) {
		r := entry.Ref{Session: session + 1, Epoch: 1, Channel: 1}
		name := fmt.Sprint("u", session)
		x.do(&entry.Attach{Vhost: "/", User: name, Key: name, Expiry: 60},
			&entry.ChannelOpen{Ref: r}, &entry.QueueDeclare{Ref: r, Name: "q"})
		x.each(250, func(i int) entry.Command { return marked(r, fmt.Sprint(i)) })
	}
	x.reached(func(l *core.Limits) *core.Overrun { return &l.GroupIDs }, 1, "user 'u0'")
}
