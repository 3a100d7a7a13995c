package core_test

import (
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

// inquiry returns a random command that may change nothing.
func (x *storm) inquiry(ref entry.Ref) entry.Command {
	switch queues, bindings := coretest.Queues(x.d.Machine, "/"), coretest.Bindings(x.d.Machine, "/"); {
	case x.coin(4):
		return &entry.Get{Ref: ref, Queue: x.queue()}
	case x.coin(3) && len(queues) > 0:
		q := pick(x, queues...)
		return &entry.QueueDeclare{
			Ref:        ref,
			Name:       q.Name,
			Passive:    x.coin(3),
			Durable:    q.Durable != x.coin(8),
			Exclusive:  q.Exclusive,
			AutoDelete: q.AutoDelete,
			Arguments:  q.Arguments,
		}
	case x.coin(2) && len(bindings) > 0:
		b := pick(x, bindings...)
		same := entry.Binding{Ref: ref, Source: b.Source, Destination: b.Destination, Key: b.Key, Arguments: b.Arguments}
		return pick[entry.Command](x, &entry.QueueBind{Binding: same}, &entry.ExchangeBind{Binding: same})
	}
	return pick(x, x.declareExchange, x.declareExchange, x.declareQueue, x.change)(ref)
}

// checkPreview applies a command whose preview is OK, and reports whether it was.
func (x *storm) checkPreview(s core.SessionInfo, cmd entry.Command) bool {
	d := x.d
	request := core.PreviewRequest{
		Vhost:    "/",
		VhostID:  d.Machine.Vhosts()[0].ID,
		Session:  s.ID,
		Commands: entry.Append(nil, cmd),
		Now:      d.Stamp,
	}
	p := d.Machine.Preview(request)
	if !p.OK {
		return false
	}
	before := core.FingerprintWithout(d.Machine, s.Node)
	effects := x.alike(d.Batch(s.Node, cmd))
	if core.FingerprintWithout(d.Machine, s.Node) != before {
		x.Fatalf("the state is changed by %#v", cmd)
	}
	for _, e := range effects {
		declared := e.Command == entry.KindQueueDeclare
		isAnswer := e.Kind == core.EffectReply || e.Kind == core.EffectGetEmpty
		if !isAnswer || (declared && p.Counts[0] != [2]uint32{e.Messages, e.Consumers}) {
			x.Fatalf("seed %d: %#v has the preview %v and the effect %s", x.seed, cmd, p, coretest.Format(&e))
		}
	}
	return true
}

func TestACommandWithAPreviewChangesNothingAndHasThatReply(t *testing.T) {
	previewed := map[entry.Kind]int{}
	for seed := range uint64(12) {
		if testing.Short() && seed >= 3 && len(previewed) == 5 {
			break
		}
		x := newStorm(t, seed)
		x.storm(0)
		for range 400 {
			x.step()
			anonymous := slices.DeleteFunc(x.sessions(true), func(s core.SessionInfo) bool { return s.Key != "" })
			if len(anonymous) == 0 {
				continue
			}
			s := pick(x, anonymous...)
			ref := entry.Ref{Session: s.ID, Epoch: s.Epoch, Channel: 3}
			x.entry(s.Node, &entry.AnsweredEarly{
				Ref:     ref,
				Command: entry.KindChannelClose,
			}, &entry.AnsweredEarly{Ref: ref, Command: entry.KindChannelOpen})
			if cmd := x.inquiry(ref); x.checkPreview(s, cmd) {
				previewed[cmd.Kind()]++
			}
		}
	}
	if len(previewed) != 5 {
		t.Errorf("some kinds of command never had a preview: %v", previewed)
	}
}

func TestAProvisionalIDAddressesOnlyTheSessionThatItsBatchHasAttached(t *testing.T) {
	d := started(t)
	attach := func(request uint64, vhost string) *entry.AttachEarly {
		x := new(entry.AttachEarly)
		x.Attach = entry.Attach{Request: request, Vhost: vhost, User: "u"}
		return x
	}
	ref := func(x *entry.AttachEarly) entry.Ref { return entry.Ref{Session: x.ProvisionalID(), Channel: 1} }
	good, refused := attach(1, "/"), attach(2, "missing")
	d.Batch(1, good, &entry.AnsweredEarly{Ref: ref(good), Command: entry.KindChannelOpen}, &entry.QueueDeclare{Ref: ref(good), Name: "own"},
		refused, &entry.QueueDeclare{Ref: ref(refused), Name: "of a refused session"})
	d.Batch(1, &entry.QueueDeclare{Ref: ref(good), Name: "of a later batch"})
	for name, want := range map[string]bool{"own": true, "of a refused session": false, "of a later batch": false} {
		if _, got := d.Machine.Queue("/", name); got != want {
			t.Errorf("the queue %q exists: %v", name, got)
		}
	}
}
