package core_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

func attachLeased(id string, attempt, received uint64) *entry.AttachLeased {
	return &entry.AttachLeased{AttachExact: *attachExact(id, attempt, received), Stub: "stub"}
}

func fullCredit(r entry.Ref) *entry.LeaseUpdate { return &entry.LeaseUpdate{Ref: r, Credit: 8 << 20} }

// newLeasedSession is newExactSession for a leased one, which has credit.
func newLeasedSession(t *testing.T) *coretest.Driver {
	d := newSessionBy(t, core.New, attachLeased("e", 1, 0))
	d.Batch(1, fullCredit(ref))
	return d
}

func abandon(d *coretest.Driver, r entry.Ref) {
	d.Batch(1, &entry.Abandoned{Ref: r}, &entry.Detach{Ref: r})
}

func TestALeaseEndsOnlyWhatOthersWaitFor(t *testing.T) {
	consume := func(queue string) *entry.Consume { return &entry.Consume{Ref: ref, Queue: queue, Tag: "c"} }
	for name, c := range map[string]struct {
		commands  []entry.Command
		released  bool
		consumers int
	}{
		"nothing":            {},
		"an idle consumer":   {commands: []entry.Command{consume("q")}, consumers: 1},
		"a delivery":         {commands: []entry.Command{consume("q"), publishTo("", "q", nil)}, released: true},
		"an exclusive queue": {commands: []entry.Command{&entry.QueueDeclare{Ref: ref, Name: "x", Exclusive: true}}, released: true},
		"exclusive use":      {commands: []entry.Command{&entry.Consume{Ref: ref, Queue: "q", Tag: "c", Exclusive: true}}, released: true},
		"auto-delete": {
			commands: []entry.Command{&entry.QueueDeclare{Ref: ref, Name: "x", Durable: true, AutoDelete: true}, consume("x")},
			released: true,
		},
		"the turn": {released: true, commands: []entry.Command{
			&entry.QueueDeclare{Ref: ref, Name: "x", Durable: true, Arguments: table("x-single-active-consumer", true)}, consume("x"),
		}},
	} {
		d := newLeasedSession(t)
		d.Batch(1, append(c.commands, &entry.Advance{Ref: ref, Number: 1, Progress: []byte("progress")})...)
		abandon(d, ref)
		passTime(d, 5100)
		for _, q := range coretest.Queues(&d.Machine.View, "/") {
			if q.Consumers > 0 || q.Unacknowledged > 0 || q.Exclusive {
				t.Errorf("%s: after the lease, the queue is %+v", name, q)
			}
		}
		passTime(d, 3500_000)
		state := only(d.Batch(2, attachLeased("e", 2, 2)), core.EffectAttached)[0].Resumption()
		if state.Released != c.released || string(state.Progress) != "progress" || len(state.Channels[0].Consumers) != c.consumers {
			t.Errorf("%s: %+v", name, state)
		}
	}
}

func TestAKeptSessionTakesNoConnectionsPlaceAndEndsAfterAnHour(t *testing.T) {
	d := newLeasedSession(t)
	d.Batch(1, &entry.Consume{Ref: ref, Queue: "q", Tag: "c"})
	d.Control(&entry.VhostLimit{Vhost: "/", MaxQueues: -1, Connections: 1})
	abandon(d, ref)
	passTime(d, 5100)
	other := entry.Ref{Session: 2, Epoch: 1, Channel: 1}
	d.Batch(1, &entry.Attach{Vhost: "/"}, &entry.ChannelOpen{Ref: other}, &entry.QueueDelete{Ref: other, Name: "q"})
	if effects := d.Batch(1, attachLeased("e", 2, 3)); len(only(effects, core.EffectConsumerCancelled)) != 1 {
		t.Errorf("the consumer of a deleted queue resumes with %v", formatted(effects))
	}
	abandon(d, entry.Ref{Session: 1, Epoch: 2})
	passTime(d, 3601_000)
	if left := coretest.Sessions(&d.Machine.View, "/"); len(left) != 1 {
		t.Errorf("the sessions are %+v", left)
	}
}

func TestAUserHasALimitedNumberOfKeptSessions(t *testing.T) {
	x := newTenant(t, entry.Level)
	x.each(10_005, func(i int) entry.Command { return attachLeased(fmt.Sprint(i), 1, 0) })
	x.control(&entry.NodeDown{Node: 1, Incarnation: 1})
	x.wait(60_000)
	x.wait(60_000)
	kept := slices.DeleteFunc(coretest.Sessions(&x.m.View, "/"), func(s core.SessionInfo) bool { return s.User != "u" || s.Expiry != 30 })
	if len(kept) != 10_000 {
		t.Errorf("%d sessions are kept", len(kept))
	}
}

func TestALeaseGrowsWithinALimitWhileOtherSessionsResume(t *testing.T) {
	d := newLeasedSession(t)
	d.Batch(1, publishTo("", "q", nil), &entry.Get{Ref: ref, Queue: "q"})
	abandon(d, ref)
	seconds := uint64(0)
	for ; readyIn(d, "q") == 0 && seconds < 100; seconds++ {
		d.Batch(2, attachLeased("other", 1+seconds, 0))
		passTime(d, 1000)
	}
	if seconds != 65 {
		t.Errorf("the lease has lasted %d seconds", seconds)
	}
}

func TestACommitFailsExactlyIfItSettlesAVoidTag(t *testing.T) {
	ack := func(tag uint64) entry.Command { return &entry.Settle{Ref: ref, First: tag, Last: tag} }
	upTo := func(tag uint64) entry.Command { return &entry.Settle{Ref: ref, Multiple: true, Last: tag} }
	commit, rollback := &entry.TxCommit{Ref: ref}, &entry.TxRollback{Ref: ref}
	for name, c := range map[string]struct {
		commands []entry.Command
		fails    bool
	}{ // the tags 2 to 4 are void, and 1 and 5 are not
		"real tags":               {[]entry.Command{upTo(1), ack(5)}, false},
		"a void one":              {[]entry.Command{ack(3)}, true},
		"a range":                 {[]entry.Command{upTo(5)}, true},
		"a rollback":              {[]entry.Command{upTo(5), rollback, ack(5)}, false},
		"again after a rollback":  {[]entry.Command{ack(3), rollback, ack(3)}, true},
		"the one before":          {[]entry.Command{ack(3), commit, upTo(2)}, true},
		"the one after":           {[]entry.Command{upTo(3), commit, upTo(5)}, true},
		"all were settled before": {[]entry.Command{ack(3), ack(2), ack(4), commit, upTo(5)}, false},
	} {
		d := newLeasedSession(t)
		d.Batch(1, publishTo("", "q", nil), publishTo("", "q", nil), &entry.TxSelect{Ref: ref},
			&entry.Reinstate{Ref: ref, Tag: 1, Number: 1, Queue: "q"}, &entry.Reinstate{Ref: ref, Tag: 4, Number: 9, Queue: "q"},
			&entry.Reinstate{Ref: ref, Tag: 5, Number: 2, Queue: "q"})
		early := only(d.Batch(1, c.commands...), core.EffectRefused)
		if last := d.Batch(1, publishTo("", "q", nil), commit); len(early) > 0 || (last[0].Kind == core.EffectRefused) != c.fails {
			t.Errorf("%s: %v, and then %v", name, formatted(early), formatted(last))
		}
	}
}

func TestOnlyAnotherClusterHasAnotherDeploymentID(t *testing.T) {
	id := func(nonce uint64, vhost string) string {
		x := newTenant(t, entry.Level)
		x.m = core.New(0)
		x.control(&entry.NodeUp{Node: 1, Nonce: nonce})
		if vhost != "" {
			x.control(&entry.VhostPut{ID: vhost, Name: "/", Group: 1})
		}
		x.control(&entry.LevelRaise{Level: entry.Level})
		return x.m.Deployment()
	}
	if id(1, "") == id(2, "") || id(1, "a") == id(1, "b") || id(1, "a") != id(2, "a") {
		t.Errorf("the ids are %q", []string{id(1, ""), id(2, ""), id(1, "a"), id(1, "b"), id(2, "a")})
	}
}

// leasedCommands returns random commands that only a leased session has.
func (x *exactStorm) leasedCommands(r entry.Ref) []entry.Command {
	r.Channel = uint16(1 + x.one(2))
	update := &entry.LeaseUpdate{
		Ref: r, Credit: pick[uint32](x, 0, 200, 8<<20, 8<<20), Final: x.coin(8), Deliveries: uint32(x.one(3)),
		Release: x.coin(25), Clean: x.coin(2),
	}
	commands := []entry.Command{&entry.Redo{Ref: r, Again: x.coin(5), Closed: x.coin(20)}}
	for range x.one(4) {
		commands = append(commands, core.AnyReinstate(x.d.Machine, r, x.one))
	}
	if x.coin(4) {
		commands = append(commands, &entry.Fragment{Ref: r, Piece: []byte(x.fresh("kept"))}, &entry.KeepPieces{Ref: r})
	}
	return append(commands, update)
}

// piecesAfterAResume returns the number of a large message's pieces, of which the first was to be kept and the second not.
func piecesAfterAResume(_ *testing.T, d *coretest.Driver) any {
	attached := d.Batch(1, attachLeased("e", 1, 0))[0]
	r := entry.Ref{Session: attached.Session, Epoch: attached.Epoch, Channel: 1}
	piece := func() entry.Command { return &entry.Fragment{Ref: r, Piece: []byte("piece")} }
	d.Batch(1, &entry.ChannelOpen{Ref: r}, piece(), &entry.KeepPieces{Ref: r}, piece())
	r.Epoch = only(d.Batch(1, attachLeased("e", 2, 0)), core.EffectAttached)[0].Epoch
	last := &entry.Publish{Ref: r, Mandatory: true, Fragmented: true, Record: coretest.Record("", "nowhere", nil, "rest")}
	return len(only(d.Batch(1, piece(), last), core.EffectReturned)[0].Parts)
}

func discardsOfAResentTransaction(_ *testing.T, d *coretest.Driver) any {
	attached := d.Batch(1, attachLeased("e", 1, 0))[0]
	r := entry.Ref{Session: attached.Session, Epoch: attached.Epoch, Channel: 1}
	to := func(exchange string) entry.Command {
		return &entry.Publish{Ref: r, Record: coretest.Record(exchange, "q", nil, "")}
	}
	effects := d.Batch(1, &entry.Advance{Ref: r, Number: 1, Recovering: true}, &entry.ChannelOpen{Ref: r}, &entry.TxSelect{Ref: r},
		to(""), to("missing"), to(""), &entry.TxCommit{Ref: r})
	discards := uint32(0)
	for _, e := range effects {
		if e.Command == entry.KindRedo && e.Active {
			discards += max(e.Count, 1)
		}
	}
	return discards
}

func leasedPopulation(noAck bool) population {
	return population{fmt.Sprint("deliveries of a leased session with no-ack ", noAck), 130_000, 20_000, func(x *tenant, n int) {
		quorumQueue(x, nil)
		x.do(attachLeased("e", 1, 0), &entry.ChannelOpen{Ref: anonymous})
		x.each(n, func(int) entry.Command {
			return &entry.Publish{Ref: anonymous, Record: coretest.Record("", nth(0), nil, "x")}
		})
		x.each(n, func(int) entry.Command { return &entry.Get{Ref: anonymous, Queue: nth(0), NoAck: noAck} })
	}, []event{
		client("received", &entry.Advance{Ref: anonymous, Number: 1, Received: 1 << 20}),
		client("final receipt", &entry.LeaseUpdate{Ref: anonymous, Final: true}),
		after("abandoned", 6000, &entry.Abandoned{Ref: anonymous}, &entry.Detach{Ref: anonymous}),
	}}
}

func TestASidecarsUnreportedNoAckDeliveriesReturnUnlessItsApplicationHasClosed(t *testing.T) {
	end := &entry.End{Ref: ref}
	for name, c := range map[string]struct {
		end  func(*coretest.Driver)
		want int
	}{
		"an operator's close": {func(d *coretest.Driver) { d.Control(&entry.SessionClose{Session: ref.Session}) }, 7},
		"a lost application":  {func(d *coretest.Driver) { d.Batch(1, end) }, 7},
		"a clean close":       {func(d *coretest.Driver) { d.Batch(1, &entry.LeaseUpdate{Ref: ref, Clean: true}, end) }, 0},
	} {
		d := newLeasedSession(t)
		d.Batch(1, &entry.Consume{Ref: ref, Queue: "q", Tag: "c", NoAck: true})
		sent := only(d.Batch(1, slices.Repeat([]entry.Command{publishTo("", "q", nil)}, 10)...), core.EffectDelivered)
		d.Batch(1, &entry.Advance{Ref: ref, Number: 1, Received: uint64(sent[2].Sequence)})
		c.end(d)
		passTime(d, 1000)
		if ready, _, _ := d.Machine.Messages("/", "q", 0, 10); len(ready) != c.want {
			t.Errorf("after %s, %d messages are ready, want %d", name, len(ready), c.want)
		}
	}
}

func TestATransactionWhoseResentResultWasRefusedAcknowledgesNoJob(t *testing.T) {
	d := newLeasedSession(t)
	d.Batch(1, publishTo("", "q", nil), &entry.Get{Ref: ref, Queue: "q"}, &entry.TxSelect{Ref: ref})
	d.Batch(1, &entry.Redo{Ref: ref, Again: true}, publishTo("missing", "", nil), &entry.Redo{Ref: ref})
	d.Batch(1, &entry.LeaseUpdate{Ref: ref, Credit: 1}) // its client has not heard of the refusal yet
	d.Batch(1, &entry.Settle{Ref: ref, Outcome: entry.Accepted, First: 1, Last: 1}, &entry.TxCommit{Ref: ref})
	if ready, _, _ := d.Machine.Messages("/", "q", 0, 10); len(ready) != 1 {
		t.Errorf("%d jobs are ready, want 1", len(ready))
	}
}
