package core_test

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

func withScheduledMessage(t *testing.T, at any) *coretest.Driver {
	d := started(t)
	d.Batch(1, &entry.QueueDeclare{Ref: ref, Name: "later", Durable: true, Arguments: table("x-queue-type", "quorum")},
		publishTo("", "later", table("x-opt-delivery-time", at)))
	return d
}

// wantDueAt checks that the message of withScheduledMessage becomes ready exactly at a time.
func wantDueAt(t *testing.T, d *coretest.Driver, vhost string, at int64) {
	t.Helper()
	for ready := range 2 {
		d.Stamp = at - 1 + int64(ready)
		d.Control(&entry.Tick{})
		if q, _ := d.Machine.Queue(vhost, "later"); q.Ready != ready || q.Waiting != 1-ready {
			t.Errorf("at %d, %d messages are ready and %d wait", d.Stamp, q.Ready, q.Waiting)
		}
	}
}

func TestADeliveryTimeMayHaveTheTypeOfAnyClient(t *testing.T) {
	for _, at := range []any{int64(5000), int32(5000), float64(5000), "5000", message.Timestamp(5)} {
		wantDueAt(t, withScheduledMessage(t, at), "/", 5000)
	}
}

func TestARestoredVhostKeepsDeliveryTimes(t *testing.T) {
	d := withScheduledMessage(t, int64(5000))
	to := restoreTarget(t, d.Stamp)
	if end := restoreInto(to, salvaged(t, d, &core.Salvage{}), rand.New(rand.NewPCG(1, 1))); !end.Done {
		t.Fatalf("the restore has ended with %+v", end)
	}
	wantDueAt(t, to, "copy", 5000)
}

func TestAFragmentsShareOfALimitDropsNoMessageThatWasScheduledBefore(t *testing.T) {
	const messages = 6
	from, to := started(t), coretest.New(t)
	arguments := table("x-queue-type", "quorum", "x-max-length", int32(8))
	from.Batch(1, &entry.QueueDeclare{Ref: ref, Name: "later", Durable: true, Arguments: arguments})
	for range messages {
		from.Batch(1, publishTo("", "later", table("x-opt-delivery-time", int64(5000))))
	}
	if obstacle := relocate(from, to, entry.FragmentsIn(1, 2, 3, 4)); obstacle != "" {
		t.Fatal(obstacle)
	}
	to.Restart()
	to.Stamp = 5000
	to.Control(&entry.Tick{})
	if q, _ := to.Machine.Queue("/", "later"); q.Ready != messages {
		t.Errorf("%d of %d messages are ready", q.Ready, messages)
	}
}

func TestMessagesThatFellDueBeforeARestoreJoinTheEndInTheOrderOfTheirTimes(t *testing.T) {
	publishAt := func(body string, at int64) entry.Command {
		return &entry.Publish{Ref: ref, Record: coretest.Record("", "later", table("x-opt-delivery-time", at), body)}
	}
	d := started(t)
	d.Batch(1, &entry.QueueDeclare{Ref: ref, Name: "later", Durable: true, Arguments: table("x-queue-type", "quorum")},
		publishAt("cancel", 6000), publishAt("remind", 5000), publishAt("paid", 1))
	to := restoreTarget(t, 9000)
	if end := restoreInto(to, salvaged(t, d, &core.Salvage{}), rand.New(rand.NewPCG(1, 1))); !end.Done {
		t.Fatalf("the restore has ended with %+v", end)
	}
	to.Control(&entry.Tick{})
	got := readyTexts(to, "copy", "later")
	if want := []string{"paid", "remind", "cancel"}; !slices.EqualFunc(got, want, strings.Contains) {
		t.Errorf("the queue should have %v, but has\n%s", want, strings.Join(got, "\n"))
	}
}

func TestAQueueWithAScheduledMessageIsNotDeletedAsEmpty(t *testing.T) {
	d := withScheduledMessage(t, int64(5000))
	refusals := only(d.Batch(1, &entry.QueueDelete{Ref: ref, Name: "later", IfEmpty: true}), core.EffectRefused)
	if len(refusals) != 1 || refusals[0].Code != core.CodePreconditionFailed {
		t.Fatalf("the refusals are %+v", refusals)
	}
	wantDueAt(t, d, "/", 5000)
}
