package core_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// confirmedDriver returns a Driver in the class "confirmed" with the queue "q", the anonymous session
// 1 and the named session 2.
func confirmedDriver(t *testing.T, arguments []byte) *coretest.Driver {
	d := coretest.New(t)
	d.Audit = (*core.Machine).Audit
	d.Control(&entry.NodeUp{Node: 1, Nonce: 7}, &entry.VhostCreate{ID: "v", Name: "/"}, &entry.Relax{On: true})
	d.Batch(1, &entry.Attach{Vhost: "/"}, &entry.ChannelOpen{Ref: ref},
		&entry.Attach{Vhost: "/", Key: "named", Expiry: 60}, &entry.ChannelOpen{Ref: secondSession},
		&entry.QueueDeclare{Ref: ref, Name: "q", Durable: true, Arguments: arguments})
	return d
}

var secondSession = entry.Ref{Session: 2, Epoch: 1, Channel: 1}

func storeMessages(d *coretest.Driver, n int) {
	var publishes []entry.Command
	for range n {
		publishes = append(publishes, publishTo("", "q", nil))
	}
	d.Batch(1, publishes...)
}

// unflagged returns the numbers of the ready messages of "q" that are not flagged as redelivered.
func unflagged(m *core.Machine) (numbers map[uint64]bool, total int) {
	numbers = map[uint64]bool{}
	for {
		list, _, _ := m.Messages("/", "q", total, 100)
		if len(list) == 0 {
			return numbers, total
		}
		for _, x := range list {
			if !x.Redelivered {
				numbers[x.Number] = true
			}
		}
		total += len(list)
	}
}

// lossWalk applies random relaxed entries, and records what a loss of each would undo.
type lossWalk struct {
	d   *coretest.Driver
	r   *rand.Rand
	log []lossEntry // since the last synced entry
}

type lossEntry struct {
	before *core.Machine
	seen   []uint64 // the messages whose deliveries a client can have got
}

func (w *lossWalk) command() entry.Command {
	switch w.r.IntN(10) {
	case 0, 1:
		p := message.Properties{Set: message.PropPriority, Priority: uint8(w.r.IntN(3))}
		return &entry.Publish{Ref: ref, Record: coretest.RecordWith(&p, "", "q", "")}
	case 2:
		return &entry.Consume{Ref: ref, Queue: "q", Tag: "c"}
	case 3:
		return &entry.Cancel{Ref: ref, Tag: "c"}
	case 4:
		return &entry.Settle{Ref: ref, Multiple: true, Outcome: entry.Released}
	case 5, 6:
		return &entry.Get{Ref: ref, Queue: "q", NoAck: w.r.IntN(2) == 0}
	}
	return &entry.Settle{Ref: ref, Multiple: true}
}

func (w *lossWalk) step(t *testing.T) {
	w.d.Stamp += int64(w.r.IntN(40))
	w.d.Checkpoint()
	x, cmd := lossEntry{before: w.d.Loaded()}, w.command()
	cmds := []entry.Command{cmd}
	if _, consumes := cmd.(*entry.Consume); consumes {
		cmds = []entry.Command{&entry.Cancel{Ref: ref, Tag: "c"}, cmd}
	}
	for _, e := range w.d.Relaxed(1, cmds...) {
		if e.Session == secondSession.Session && !e.Unsynced {
			t.Fatalf("the named session gets an effect before its sync: %s", coretest.Format(&e))
		}
		if (e.Kind == core.EffectDelivered || e.Kind == core.EffectGot) && !e.Unsynced {
			x.seen = append(x.seen, e.Number)
		}
	}
	w.log = append(w.log, x)
}

// loseEach checks the loss of every possible number of entries, and then syncs them.
func (w *lossWalk) loseEach(t *testing.T) {
	for i, x := range w.log {
		loss := entry.Append(nil, entry.PossibleLoss())
		if err := x.before.Apply(w.d.Index+1, coretest.Entry(w.d.Stamp, entry.Batch{Commands: loss}), &core.Effects{}); err != nil {
			t.Fatal(err)
		}
		fresh, _ := unflagged(x.before)
		for _, lost := range w.log[i:] {
			for _, number := range lost.seen {
				if fresh[number] {
					t.Fatalf("message %d was delivered by a lost entry, and is not flagged", number)
				}
			}
		}
	}
	w.log = nil
	if got := only(w.d.Batch(1, &entry.SyncPoint{}), core.EffectSynced); len(got) != 1 {
		t.Fatalf("a sync point has %d answers", len(got))
	}
}

func TestALossFlagsEveryMessageThatALostEntryHasDelivered(t *testing.T) {
	arguments := [][]byte{nil, table("x-max-priority", int32(2)), table("x-max-length", int32(90)), table("x-message-ttl", int32(900))}
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := lossWalk{d: confirmedDriver(t, arguments[seed%4]), r: rand.New(rand.NewPCG(seed, 5))}
			w.d.Batch(1, &entry.Qos{Ref: ref, Prefetch: 9}, &entry.Qos{Ref: secondSession, Prefetch: 2},
				&entry.Consume{Ref: secondSession, Queue: "q", Tag: "named"})
			for range 5 {
				storeMessages(w.d, w.r.IntN(2)*w.r.IntN(150))
				for range w.r.IntN(60) {
					w.step(t)
				}
				w.loseEach(t)
				w.d.Batch(1, &entry.Settle{Ref: secondSession, Multiple: true})
			}
		})
	}
}

func TestALossFlagsOnlyAboutAsManyMessagesAsConsumersHaveJustTaken(t *testing.T) {
	for _, x := range []struct{ taken, millis, flaggedMax, syncsMax int }{{0, 0, 0, 0}, {300, 10, 32, 10}, {300, 0, 300, 4}} {
		d := confirmedDriver(t, nil)
		d.Audit = nil
		storeMessages(d, 1000)
		syncs := 0
		for range x.taken {
			d.Stamp += int64(x.millis)
			if d.Relaxed(1, &entry.Get{Ref: ref, Queue: "q", NoAck: true}, &entry.Written{Ref: ref, Tag: 1 << 20})[0].Unsynced {
				d.Batch(1, &entry.SyncPoint{})
				syncs++
			}
		}
		d.Control(entry.PossibleLoss())
		d.Restart()
		if fresh, total := unflagged(d.Machine); total-len(fresh) > x.flaggedMax || syncs > x.syncsMax {
			t.Errorf("%+v: %d of %d messages are flagged, after %d syncs", x, total-len(fresh), total, syncs)
		}
	}
}

func TestAQueueThatEmptiesNeedsNoSyncForItsReserve(t *testing.T) {
	d := confirmedDriver(t, nil)
	for i := range 100 {
		d.Relaxed(1, publishTo("", "q", nil))
		if got := d.Relaxed(1, &entry.Get{Ref: ref, Queue: "q"}); got[0].Unsynced != (i == 0) {
			t.Fatalf("get %d waits for a sync: %v", i, got[0].Unsynced)
		} else if i == 0 {
			d.Batch(1, &entry.SyncPoint{})
		}
	}
}

func TestAnOverdrawnStateStaysTheSameWhenItBecomesAStandby(t *testing.T) {
	d := confirmedDriver(t, nil)
	storeMessages(d, 2)
	if got := d.Relaxed(1, &entry.Get{Ref: ref, Queue: "q"}); !got[0].Unsynced {
		t.Fatal("the group is not overdrawn")
	}
	if back := d.Rewound(promotion.Generation); back.Machine.Fingerprint() != d.Machine.Fingerprint() {
		t.Error("attaching has changed the replicated state")
	}
}

func TestOnlyANamedReaderOfAStreamKeepsEntriesFromBeingRelaxed(t *testing.T) {
	d := confirmedDriver(t, nil)
	d.Batch(1, &entry.QueueDeclare{Ref: ref, Name: "s", Durable: true, Arguments: table("x-queue-type", "stream")},
		&entry.Qos{Ref: ref, Prefetch: 1}, &entry.Qos{Ref: secondSession, Prefetch: 1})
	for _, x := range []struct {
		cmd  entry.Command
		want bool
	}{
		{&entry.Consume{Ref: secondSession, Queue: "q", Tag: "queue"}, true},
		{&entry.Consume{Ref: ref, Queue: "s", Tag: "anonymous"}, true},
		{&entry.Consume{Ref: secondSession, Queue: "s", Tag: "stream"}, false},
		{&entry.Detach{Ref: secondSession}, true},
	} {
		d.Batch(1, x.cmd)
		d.Checkpoint()
		for _, m := range []*core.Machine{d.Machine, d.Loaded()} {
			if _, now := m.Relaxes(); now != x.want {
				t.Errorf("after %+v, the next entry may be relaxed: %v", x.cmd, now)
			}
		}
	}
}
