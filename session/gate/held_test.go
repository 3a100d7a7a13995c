package gate_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

var second = entry.Ref{Session: 1, Epoch: 1, Channel: 2}

// consuming returns a rig in mode sync whose second channel consumes the queue.
func consuming(t *testing.T, policy ...any) *rig {
	r := newRig(t, append([]any{"link-confirm", "sync"}, policy...)...)
	r.do(&entry.ChannelOpen{Ref: second}, &entry.Consume{Ref: second, Queue: "q", Tag: "c"})
	r.up()
	return r
}

func TestWithSyncEveryEffectButARefusalWaits(t *testing.T) {
	free := []core.EffectKind{core.EffectRefused, core.EffectPublished, core.EffectAttached, core.EffectDetached}
	for kind := core.EffectReply; kind <= core.EffectReading+1; kind++ { // includes a kind that a later version might add
		r := consuming(t)
		r.data.Index++
		r.gate.Dispatch(dataGroup, &core.Effects{List: []core.Effect{{Kind: kind, Session: 1, Epoch: 1, Channel: 2}}})
		if passed := len(r.hear()) == 1; passed != slices.Contains(free, kind) {
			t.Errorf("effect kind %d passed: %v", kind, passed)
		}
	}
}

func TestAHeldDeliveryKeepsNoBodyButPinsIt(t *testing.T) {
	r := consuming(t)
	r.publish()
	var pinned []message.Loc
	r.gate.Contents(dataGroup, func(loc message.Loc, _ uint32) { pinned = append(pinned, loc) })
	r.cover(standby)
	got := only(r.told, core.EffectDelivered)
	if len(got) != 1 || got[0].Record != nil || !slices.Equal(pinned, []message.Loc{got[0].Loc}) {
		t.Errorf("delivered %+v, pinned %v", got, pinned)
	}
	r.gate.Contents(dataGroup, func(message.Loc, uint32) { t.Error("a released delivery is still pinned") })
}

func TestDegradingReleasesOneVhostWhileAnotherBlocks(t *testing.T) {
	r := consuming(t, "link-on-loss", "degrade(1s)")
	r.apply(r.data.Control(&entry.VhostCreate{ID: "v2", Name: "strict"}, &entry.PolicySet{
		Vhost:      "strict",
		Name:       "p",
		Pattern:    ".*",
		ApplyTo:    "vhost",
		Definition: message.AppendTable(nil, message.Table{{Key: "link-confirm", Value: "sync"}}),
	}))
	r.do(&entry.Attach{Vhost: "strict"})
	r.up()
	strict := entry.Ref{Session: 2, Epoch: 1, Channel: 1}
	r.do(&entry.ChannelOpen{Ref: strict})
	r.hear()
	r.do(&entry.QueueDeclare{Ref: strict, Name: "q"})
	r.publish()
	r.wantHeard("before the time is up")
	r.pass(2 * time.Second)
	r.wantHeard("degraded", core.EffectConfirmed, core.EffectDelivered)
	r.cover(standby)
	r.wantHeard("the standby is back", core.EffectReply)
}

func TestTheNextConnectionOfASessionGetsNothingThatWasHeldForTheLast(t *testing.T) {
	r := newRig(t, "link-confirm", "sync")
	attach := &entry.Attach{Vhost: "/", Key: "named", Expiry: 60}
	r.do(attach)
	first := only(r.told, core.EffectAttached)[1]
	named := entry.Ref{Session: first.Session, Epoch: first.Epoch, Channel: 1}
	r.do(&entry.ChannelOpen{Ref: named}, &entry.ConfirmSelect{Ref: named}, &entry.Consume{Ref: named, Queue: "q", Tag: "c"})
	r.up()
	r.do(&entry.Publish{Ref: named, Record: coretest.Record("", "q", nil, "body")})
	r.do(&entry.Detach{Ref: named})
	r.do(attach)
	r.cover(standby)
	r.wantHeard("the new connection", core.EffectAttached)
}

func TestTheHeldEffectsOfAClientThatIsGoneAreDropped(t *testing.T) {
	r := consuming(t)
	r.publish()
	r.gone = true
	r.pass(100 * time.Millisecond)
	if r.gate.Held(dataGroup) != 0 {
		t.Errorf("%d effects are held", r.gate.Held(dataGroup))
	}
}

func TestAClientThatNeverWaitsForRepliesIsDisconnected(t *testing.T) {
	r := consuming(t)
	r.data.Index++
	flood := func(kind core.EffectKind) {
		r.gate.Dispatch(dataGroup, &core.Effects{
			List: slices.Repeat([]core.Effect{{Kind: kind, Session: 1, Epoch: 1, Channel: 2}}, 1<<16+1),
		})
		r.pass(100 * time.Millisecond)
	}
	flood(core.EffectNacked)
	if r.gone {
		t.Fatal("a publisher was disconnected")
	}
	flood(core.EffectGetEmpty)
	if !r.gone || r.gate.Held(dataGroup) != 0 {
		t.Errorf("disconnected: %v; %d effects are held", r.gone, r.gate.Held(dataGroup))
	}
}

func TestADirectReadWaitsForTheStandby(t *testing.T) {
	r := consuming(t)
	r.publish()
	over, cancel := context.WithCancel(t.Context())
	cancel()
	if err := r.gate.Await(over, dataGroup, "/"); !errors.Is(err, context.Canceled) {
		t.Errorf("before the standby has the message: %v", err)
	}
	if err := r.gate.Await(over, dataGroup, "another"); err != nil {
		t.Errorf("a vhost without sync: %v", err)
	}
	done := make(chan error)
	go func() { done <- r.gate.Await(t.Context(), dataGroup, "/") }()
	r.cover(standby)
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// files is a fake reader of this node's copy of a stream.
type files struct{ unread []message.Numbered }

func (f *files) Next(limit int) ([]message.Numbered, error) {
	list := f.unread[:min(limit, len(f.unread))]
	f.unread = f.unread[len(list):]
	return list, nil
}
func (f *files) Await(func()) bool { return len(f.unread) == 0 }
func (f *files) Close() error      { return nil }

func TestAStreamIsReadAsFarAsTheStandbyHasIt(t *testing.T) {
	r := newRig(t, "link-confirm", "sync", "link-on-loss", "degrade(1s)")
	r.do(&entry.QueueDeclare{
		Ref:       ref,
		Name:      "s",
		Durable:   true,
		Arguments: message.AppendTable(nil, message.Table{{Key: "x-queue-type", Value: "stream"}}),
	})
	r.up()
	stream, _ := r.data.Machine.StreamPlace("/", "s", 0)
	var f files
	for range 3 {
		r.do(&entry.Publish{Ref: ref, Record: coretest.Record("", "s", nil, "body")})
		kept := r.data.Machine.Kept()
		r.gate.Kept(dataGroup, r.data.Index, kept)
		f.unread = append(f.unread, message.Numbered{Offset: kept[0].Offset})
	}
	reader, woken := r.gate.Reader(dataGroup, stream, &f), 0
	want := func(when string, wakes int, offsets ...uint64) {
		t.Helper()
		list, err := reader.Next(10)
		if err != nil || woken != wakes ||
			!slices.EqualFunc(list, offsets, func(m message.Numbered, o uint64) bool { return m.Offset == o }) {
			t.Fatalf("%s: read %v, %v after %d wakes; want %v after %d", when, list, err, woken, offsets, wakes)
		}
		if !reader.Await(func() { woken++ }) {
			t.Fatalf("%s: the reader says that there is more", when)
		}
	}
	want("the standby has nothing", 0)
	r.gate.Covered(standby, dataGroup, r.data.Index-2)
	want("it has the first message", 1, 0)
	r.pass(2 * time.Second)
	want("degraded", 2, 1, 2)
}
