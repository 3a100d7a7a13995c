package core_test

import (
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

const (
	burstLimit  = 100  // the x-max-length of burstQueue
	burstWindow = 2000 // deliveries that need no report
)

var burstQueue = deviceQueue(0, true)

func subscribesToBurst(i int) []entry.Command {
	sub := deviceSubscribes(i, "burst", true)
	sub.Arguments = table("x-max-length", int32(burstLimit))
	return []entry.Command{sub}
}

func burst(n int) []entry.Command {
	return slices.Repeat([]entry.Command{publishTo("amq.topic", "burst", nil)}, n)
}

// burstDriver returns a Driver whose session 2 subscribes to the bursts of session 1.
func burstDriver(t *testing.T) *coretest.Driver {
	d := coretest.New(t)
	d.Audit = (*core.Machine).Audit
	d.Control(&entry.NodeUp{Node: 1, Nonce: 7}, &entry.VhostCreate{ID: "v", Name: "/"})
	d.Batch(1, &entry.Attach{Vhost: "/"}, &entry.ChannelOpen{Ref: ref}, attachSubscriber("a"), &entry.SubscriberOpen{Ref: device(0)})
	d.Batch(1, subscribesToBurst(0)...)
	return d
}

func readyIn(d *coretest.Driver, queue string) int {
	q, _ := d.Machine.Queue("/", queue)
	return q.Ready
}

func TestABestEffortSubscriberThatKeepsUpGetsAWholeBurst(t *testing.T) {
	const n = 9000
	d := burstDriver(t)
	effects := d.Batch(1, burst(n)...)
	waits := only(effects, core.EffectBacklog)
	if len(waits) == 0 || waits[0].Session != ref.Session || waits[0].Count != 1 || waits[len(waits)-1].Count < 10 {
		t.Errorf("the publisher is not asked to wait, or not longer as the queue grows: %d requests", len(waits))
	}
	d.Restart()
	delivered := len(only(effects, core.EffectDelivered))
	written := &entry.Written{Ref: device(0)}
	written.Channel = entry.ChannelBestEffort
	for written.Tag < uint64(delivered) {
		written.Tag = uint64(delivered)
		delivered += len(only(append(d.Batch(1, written), catchUp(d)...), core.EffectDelivered))
	}
	if waits = only(d.Batch(1, burst(burstWindow)...), core.EffectBacklog); delivered != n || len(waits) > 0 {
		t.Errorf("%d of %d messages were delivered, and the publisher is still asked %d times to wait", delivered, n, len(waits))
	}
}

func TestATakeoverReturnsTheBestEffortDeliveriesThatAreKnownToBeUnsent(t *testing.T) {
	for reported, want := range map[bool]int{true: 3, false: 0} {
		d := burstDriver(t)
		d.Batch(1, burst(5)...)
		former, next := device(0), device(0)
		former.Channel = entry.ChannelBestEffort
		next.Channel = entry.ChannelBestEffort
		next.Epoch++
		d.Batch(1, attachSubscriber("a"), &entry.SubscriberOpen{Ref: next})
		d.Restart()
		if reported {
			d.Batch(1, &entry.Written{Ref: former, Tag: 2}, &entry.Unsent{Ref: former})
		}
		effects := d.Batch(1, &entry.Consume{Ref: next, Queue: burstQueue, Tag: burstQueue, NoAck: true}, &entry.Unsent{Ref: former})
		if got := len(only(effects, core.EffectDelivered)); got != want {
			t.Errorf("with a report %v, the new connection gets %d messages, want %d", reported, got, want)
		}
	}
}

func TestABestEffortSubscriberThatIsSlowOrAwayKeepsItsLimitAndSlowsNobody(t *testing.T) {
	for name, cmd := range map[string]entry.Command{
		"slow": &entry.SubscriberSlow{Ref: device(0), Slow: true},
		"away": &entry.Detach{Ref: device(0)},
	} {
		d := burstDriver(t)
		d.Batch(1, burst(burstWindow+1500)...)
		d.Batch(1, cmd)
		d.Restart()
		catchUp(d)
		before := readyIn(d, burstQueue)
		waits := only(d.Batch(1, burst(500)...), core.EffectBacklog)
		if after := readyIn(d, burstQueue); before != burstLimit || after != burstLimit || len(waits) > 0 {
			t.Errorf("%s: %d and then %d messages are ready, and the publisher is asked %d times to wait", name, before, after, len(waits))
		}
	}
}

func TestASubscriberIsSlowUntilItRecoversOrReconnects(t *testing.T) {
	again := entry.Ref{Session: 2, Epoch: 2, Channel: entry.ChannelBestEffort}
	for name, cmds := range map[string][]entry.Command{
		"recovers": {&entry.SubscriberSlow{Ref: device(0)}},
		"reconnects": {
			attachSubscriber("a"), &entry.SubscriberOpen{Ref: again},
			&entry.Consume{Ref: again, Queue: burstQueue, Tag: burstQueue, NoAck: true},
		},
	} {
		d := burstDriver(t)
		d.Batch(1, &entry.SubscriberSlow{Ref: device(0), Slow: true})
		d.Batch(1, cmds...)
		d.Batch(1, burst(burstWindow+500)...)
		if got := readyIn(d, burstQueue); got != 500 {
			t.Errorf("%s: %d messages are ready, want 500", name, got)
		}
	}
}

func TestAStretchedQueueHasALimitToo(t *testing.T) {
	const limit = burstLimit + core.StretchMessagesMax
	x := newTenant(t, entry.Level)
	attachDevices(x, 1, subscribesToBurst)
	x.do(burst(burstWindow + limit + 10)...)
	if got := x.ready(burstQueue); got != limit {
		t.Errorf("%d messages are ready, want %d", got, limit)
	}
}
