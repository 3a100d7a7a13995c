package replication

import (
	"math"
	"testing"
)

func TestTheLogIsKeptOnALeadersNoticeUntilTheNoticeExpires(t *testing.T) {
	const elections, from = 10, 80
	for _, c := range []struct {
		what    string
		happens func(g *Group)
		want    uint64
	}{
		{"it is said", func(*Group) {}, from},
		{"it was said a while ago", func(g *Group) { g.ticks += noticeElections * elections }, from},
		{"it was said long ago", func(g *Group) { g.ticks += noticeElections*elections + 1 }, none},
		{"the follower has got on", func(g *Group) { g.takeNotice(notice{term: 5, to: 2, from: from + 5}) }, from + 5},
		{"a later leader says something else", func(g *Group) { g.takeNotice(notice{term: 6, to: 2, from: from + 9}) }, from + 9},
		{"an earlier leader says something else", func(g *Group) { g.takeNotice(notice{term: 4, to: 2, from: from - 9}) }, from},
		{"another follower has less", func(g *Group) { g.takeNotice(notice{term: 5, to: 3, from: from - 9}) }, from - 9},
		{"a stranger has less", func(g *Group) { g.takeNotice(notice{term: 5, to: 9, from: from - 9}) }, from},
		{"the volume is too full", func(g *Group) { g.env.pressed = func() bool { return true } }, none},
	} {
		g, _ := bare(1)
		g.env.opts.ElectionTicks, g.ticks = elections, 300
		g.takeNotice(notice{term: 5, to: 2, from: from})
		c.happens(g)
		if got := g.noticedFloor(); got != c.want {
			t.Errorf("%s: the log is kept from %d, want %d", c.what, got, c.want)
		}
	}
}

func TestTheLogThatALeaderKeepsForAFollowerIsKeptByItsSuccessor(t *testing.T) {
	const lag, sent, from = 1000, 70, 80
	old, kept := sending(lag, 10, from)
	net := old.env.network.(*sink)
	old.term, old.lead = 5, &leadership{}
	kept.sent.Store(sent)
	kept.noteProgress(0, old.ticks)
	old.announceRetained()
	if len(net.sent) != 1 || net.to[0] != 3 {
		t.Fatalf("%d notices went out, to %v: node 2 is the follower", len(net.sent), net.to)
	}
	l, err := decodeNotice(net.sent[0].Payload)
	if err != nil {
		t.Fatal(err)
	}
	successor, _ := bare(3)
	successor.env.opts.FollowerLagBytes = lag
	successor.ticks = 300
	successor.commit = 100
	successor.takeNotice(l)
	successor.takeNotice(notice{term: 5, to: 3, from: 7}) // a notice about the new leader itself must be ignored
	successor.inheritRetained()
	got := successor.snapshots.retained[2]
	if len(successor.snapshots.retained) != 1 || got == nil || got.index != from || got.seen != sent || got.goal != 100 || got.sending {
		t.Errorf("it keeps %+v", successor.snapshots.retained)
	}
	if at := successor.noticedFloor(); at != none {
		t.Errorf("its log is kept from %d on a former leader's notice", at)
	}
}

func TestNoticesAreReadAsTheyWereWritten(t *testing.T) {
	want := notice{term: math.MaxUint64, to: 2, from: 3, sent: math.MaxInt64}
	if got, err := decodeNotice(want.encode()); err != nil || got != want {
		t.Errorf("%+v, %v", got, err)
	}
}
