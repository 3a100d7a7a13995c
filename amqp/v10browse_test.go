package amqp_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/amqp"
	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/session"
)

func browser10(queue string) *wire.Source {
	return &wire.Source{Address: address10(queue), DistributionMode: "copy", DefaultOutcome: terminus(&wire.Rejected{})}
}

// wantReady checks that a queue holds n messages and has none in flight.
func (m *memory) wantReady(t *testing.T, queue string, n int) {
	t.Helper()
	if q, _ := m.look().Queue("/", queue); q.Ready != n || q.Unacknowledged != 0 {
		t.Errorf("queue %s has %d messages ready and %d in flight, want %d and 0", queue, q.Ready, q.Unacknowledged, n)
	}
}

func TestABrowserLeavesTheQueueAsItIs(t *testing.T) {
	_, m, address := serve(t, nil)
	var bodies []string
	for i := range 250 {
		bodies = append(bodies, fmt.Sprint(i))
	}
	for some := range slices.Chunk(bodies, 50) {
		sendsTo(t, address, "q", some...)
	}
	for _, outcome := range []wire.Composite{&wire.Accepted{}, &wire.Rejected{}, &wire.Modified{DeliveryFailed: true}} {
		c := connectAs(t, address, "browser")
		if s := c.receivesFrom(0, "b", browser10("q")); s.DistributionMode != "copy" {
			t.Errorf("the mode in effect is %q", s.DistributionMode)
		}
		if got := c.drainsFrom(0, 0, 3) + " " + c.drainsFrom(0, 3, 1000); got != strings.Join(bodies, " ") {
			t.Errorf("the browser gets %s", got)
		}
		c.send(0, &wire.Disposition{Receiver: true, Last: wire.Some(99), Settled: true, State: terminus(outcome)})
		c.send(0, &wire.Disposition{Receiver: true, First: 100, State: terminus(outcome)})
		if d := expect[wire.Disposition](c); !d.Settled || d.First != 100 {
			t.Errorf("an unsettled outcome is answered by %+v", d)
		}
		c.detaches(0, true) // the remaining deliveries get the default outcome
		m.wantReady(t, "q", len(bodies))
	}
	ctx, s := dial10(t, address)
	if got, err := receiver10(t, ctx, s, "q", nil).Receive(ctx, nil); err != nil ||
		!got.Header.FirstAcquirer || got.Header.DeliveryCount != 0 {
		t.Errorf("a consumer gets %+v, %v", got, err)
	}
}

func TestABrowserFollowsNewMessagesUntilItsQueueIsDeleted(t *testing.T) {
	_, _, address := serve(t, nil)
	c := connectAs(t, address, "browser")
	c.receivesFrom(0, "b", browser10("q"))
	c.credit(0, 0, 10, nil)
	for _, body := range []string{"first", "second", strings.Repeat("big", 10_000)} {
		sendsTo(t, address, "q", body)
		if _, got := c.delivery(); got != body {
			t.Errorf("the browser gets %.20q, want %.20q", got, body)
		}
	}
	if _, err := channel(t, dial(t, address)).QueueDelete("q", false, false, false); err != nil {
		t.Fatal(err)
	}
	if e := errorIn(t, expect[wire.Detach](c).Error); e.Condition != "amqp:not-found" {
		t.Errorf("the link ends with %+v", e)
	}
}

func TestABrowserWithASelectorGetsOnlyMatchingMessages(t *testing.T) {
	c := dialRaw10(t, opened())
	c.publishes(1, "q", 0)
	for i := range 90 {
		c.tells(1, uint32(i), fmt.Sprint("m", i), int64(i))
	}
	source := browser10("q")
	source.Filter = selects10("n = 3 OR n > 87")
	c.receivesFrom(0, "b", source)
	if first, rest := c.drainsFrom(0, 0, 2), c.drainsFrom(0, 2, 5); first != "m3 m88" || rest != "m89" {
		t.Errorf("the browser gets %q and then %q", first, rest)
	}
}

// unreadable is a session that cannot read message 2.
type unreadable struct {
	endpoint.Session
	failed func()
}

func (s unreadable) Content(e *session.Event) ([]byte, [][]byte, error) {
	if e.Number == 2 {
		s.failed()
		return nil, nil, errors.New("no such content")
	}
	return s.Session.Content(e)
}

func TestABrowserSkipsAnUnreadableMessageOnlyIfItIsGone(t *testing.T) {
	for _, gone := range []bool{true, false} {
		failed, proceed := make(chan struct{}, 2), make(chan struct{})
		_, _, address := serve(t, func(o *amqp.Options) {
			attach := o.Endpoint.Attach
			o.Endpoint.Attach = func(ctx context.Context, a session.Attach, e session.Endpoint) (endpoint.Session, error) {
				s, err := attach(ctx, a, e)
				return unreadable{s, func() {
					failed <- struct{}{}
					<-proceed
				}}, err
			}
		})
		sendsTo(t, address, "q", "1", "2")
		c := connectAs(t, address, "browser")
		c.receivesFrom(0, "b", browser10("q"))
		c.credit(0, 0, 10, nil)
		<-failed
		if gone {
			if _, err := channel(t, dial(t, address)).QueuePurge("q", false); err != nil {
				t.Error(err)
			}
		}
		close(proceed)
		c.delivery()
		sendsTo(t, address, "q", "3")
		if gone {
			if _, body := c.delivery(); body != "3" {
				t.Errorf("behind a consumed message comes %q", body)
			}
		} else if e := errorIn(t, expect[wire.Detach](c).Error); e.Condition != "amqp:internal-error" {
			t.Errorf("a damaged message ends the link with %+v", e)
		}
	}
}

func TestAMessageAboveTheReceiversMaxSizeStaysInItsQueue(t *testing.T) {
	for _, x := range []struct {
		mode         uint8
		distribution *wire.Source
		left         int
	}{
		{0, &wire.Source{Address: address10("q"), DefaultOutcome: terminus(&wire.Accepted{})}, 2},
		{1, &wire.Source{Address: address10("q")}, 2},
		{1, browser10("q"), 4},
	} {
		_, m, address := serve(t, nil)
		sendsTo(t, address, "q", "a", "b", strings.Repeat("x", 1000), "c")
		c := connectAs(t, address, "small")
		c.send(0, &wire.Attach{Name: "l", Receiver: true, SenderSettleMode: x.mode, MaxMessageSize: 100, Source: terminus(x.distribution)})
		expect[wire.Attach](c)
		c.credit(0, 0, 10, nil)
		for range 2 {
			if first, _ := c.delivery(); first.Settled != (x.mode == 1) {
				t.Errorf("in mode %d settled is %v", x.mode, first.Settled)
			}
		}
		if e := errorIn(t, expect[wire.Detach](c).Error); e.Condition != "amqp:link:message-size-exceeded" {
			t.Errorf("the link ends with %+v", e)
		}
		waitFor(t, func() bool {
			q, _ := m.look().Queue("/", "q")
			return q.Consumers == 0 && int(q.Ready) == x.left // unsent deliveries return after the consumer has ended
		})
		m.wantReady(t, "q", x.left)
	}
}
