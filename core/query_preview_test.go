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
	switch queues, bindings := coretest.Queues(&x.d.Machine.View, "/"), coretest.Bindings(&x.d.Machine.View, "/"); {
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

func TestAGetThatTheLogWouldRefuseHasNoPreview(t *testing.T) {
	d := started(t)
	arguments := table("x-queue-type", "quorum", "x-single-active-consumer", true)
	d.Batch(1, &entry.QueueDeclare{Ref: ref, Name: "single", Durable: true, Arguments: arguments})
	get := basisRequest(d, &entry.Get{Queue: "single"})
	if !d.Machine.Preview(get).OK {
		t.Error("the get has no preview, although the queue has no consumer")
	}
	d.Batch(1, &entry.Consume{Ref: ref, Queue: "single", Tag: "active"})
	if d.Machine.Preview(get).OK {
		t.Error("the get has a preview beside the active consumer")
	}
}

// basisRequest returns a request of a node that compares the basis with its standby's position.
func basisRequest(d *coretest.Driver, cmd entry.Command) core.PreviewRequest {
	return core.PreviewRequest{
		Vhost: "/", VhostID: d.Machine.Vhosts()[0].ID, Session: new(entry.AttachEarly).ProvisionalID(),
		Commands: entry.Append(nil, cmd), Now: d.Stamp, ChecksBasis: true,
	}
}

func TestAQueueHasHadItsCountsSinceTheBasisOfItsPreview(t *testing.T) {
	compared := 0
	for seed := range uint64(3) {
		x := newStorm(t, seed)
		x.storm(0)
		for range 300 {
			x.d.Control(&entry.LinkGate{Cluster: x.d.Machine.ClusterID(), Standby: "west", State: entry.GateUp})
			index := x.d.Index
			counts := map[string][2]uint32{}
			for _, q := range coretest.Queues(&x.d.Machine.View, "/") {
				counts[q.Name] = [2]uint32{uint32(q.Ready), uint32(q.Consumers)}
			}
			x.step()
			for _, q := range coretest.Queues(&x.d.Machine.View, "/") {
				p := x.d.Machine.Preview(basisRequest(x.d, &entry.QueueDeclare{Name: q.Name, Passive: true}))
				if !p.OK || p.Basis == 0 || p.Basis > index {
					continue
				}
				compared++
				if before, existed := counts[q.Name]; !existed || before != p.Counts[0] {
					t.Fatalf("seed %d: %s has the preview %v, but had %v at entry %d", seed, q.Name, p, before, index)
				}
			}
		}
	}
	if compared < 100 {
		t.Errorf("only %d previews had an old basis", compared)
	}
}

func TestTheBasisIncludesChangesThatTouchNoObjectOfTheCommand(t *testing.T) {
	d := coretest.New(t)
	ref := entry.Ref{Session: 1, Epoch: 1, Channel: 1}
	bind := &entry.QueueBind{Binding: entry.Binding{Ref: ref, Source: "amq.direct", Destination: "q"}}
	d.Control(&entry.NodeUp{Node: 1, Nonce: 7}, &entry.VhostCreate{ID: "v1", Name: "/"})
	d.Control(&entry.LinkGate{Standby: "west", State: entry.GateUp})
	d.Batch(1, &entry.Attach{Vhost: "/"}, &entry.ChannelOpen{Ref: ref}, &entry.QueueDeclare{Ref: ref, Name: "q"}, bind)
	want := func(what string, basis uint64) {
		t.Helper()
		if p := d.Machine.Preview(basisRequest(d, bind)); !p.OK || p.Basis != basis {
			t.Errorf("after %s the preview is %+v, want the basis %d", what, p, basis)
		}
	}
	bound := d.Index
	d.Batch(1, &entry.Publish{Ref: ref, Record: coretest.Record("", "q", nil, "body")})
	want("a publish", bound)
	d.Batch(1, &entry.Bar{Ref: ref, Reports: 1}, &entry.Get{Ref: ref, Queue: "q"})
	want("the get of a user who may not read reports", d.Index)
	d.Control(&entry.VhostCreate{ID: "v1", Name: "/", QueueType: "quorum"})
	want("a new default queue type", d.Index)

	older := basisRequest(d, bind)
	older.ChecksBasis = false
	if p := d.Machine.Preview(older); p.Supported || p.OK {
		t.Errorf("a node that ignores the basis gets %+v", p)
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
