package resume

import (
	"context"
	"slices"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// timeout bounds every wait of these tests.
const timeout = time.Minute

func TestPlacesKeepTheRolesNumbersAndLeaveOneForTheGeneralChannel(t *testing.T) {
	for _, c := range []struct{ roles, want []int }{
		{nil, []int{1}},
		{[]int{2, 3}, []int{1, 2, 3}},
		{[]int{1, 2}, []int{1, 2, 3}},
		{[]int{9, 1, 3}, []int{1, 2, 3, 9}},
	} {
		var roles []role
		for _, n := range c.roles {
			roles = append(roles, &Consumer{numbered: numbered{uint16(n)}})
		}
		var got []int
		for _, p := range places(roles) {
			got = append(got, p.number)
			if (p.role == nil) == slices.Contains(c.roles, p.number) {
				t.Errorf("%v: place %d has role %v", c.roles, p.number, p.role)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%v: places %v, want %v", c.roles, got, c.want)
		}
	}
}

// amqp091-go wraps around at the broker's channel-max, and reuses the numbers of closed channels.
func TestASessionResumesAfterMoreChannelsThanAConnectionHasNumbers(t *testing.T) {
	b := startBroker(t, nil)
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	resumed := make(chan struct{}, 10)
	events := func(e Event) {
		if e.Kind == Resumed {
			resumed <- struct{}{}
		}
	}
	s, err := Dial(ctx, Options{URLs: []string{"amqp://" + b.l.Addr().String()}, Events: events})
	if err != nil {
		t.Fatal(err)
	}
	<-resumed
	consume := func(tag string) *Consumer {
		c, err := s.Consume(ctx, "q", ConsumeOptions{Tag: tag})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	consume("early")
	for range 2043 {
		if err := consume("job").Close(); err != nil {
			t.Fatal(err)
		}
	}
	for _, tag := range []string{"last number", "last but none", "second round", "third"} {
		consume(tag)
	}
	tags := []string{"early", "last number", "last but none", "second round", "third"}
	before := make([]uint16, len(tags))
	for i, tag := range tags {
		before[i] = b.channelOf(tag)
	}
	if !slices.Contains(before, 2047) || before[4] > before[0]+3 {
		t.Fatalf("the numbers did not begin again: %v", before)
	}
	b.abort()
	select {
	case <-resumed:
	case <-ctx.Done():
		t.Fatal("the session did not come back")
	}
	for i, tag := range tags {
		if got := b.channelOf(tag); got != before[i] {
			t.Errorf("%s is on channel %d, was on %d", tag, got, before[i])
		}
	}
	if err := s.Do(ctx, func(ch *amqp.Channel) error { return ch.Qos(1, 0, false) }); err != nil {
		t.Error(err)
	}
	if err := s.Close(ctx); err != nil {
		t.Error(err)
	}
}
