package tracing

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

func TestATraceContinuesAfterAPromotion(t *testing.T) {
	r, args := collect(t)
	p := harness.StartPair(t, harness.PairOptions{Args: args})
	source, standby := p.Source.Node(1), p.Standby.Node(1)
	who := amqp.Table{"x-session-id": "case-13-of-tracing", "x-session-expiry": "60"}
	x := dial(t, source, who)
	x.declare("q", nil)
	list := x.consume("q")
	x.publish("q", "m", "")
	next(t, list)
	first := find(t, r, "deliver q", attempt("1"))
	if s := find(t, r, "replicate", any); s.Parent != first.Parent || s.End.Before(s.Start) {
		t.Errorf("%+v, want the parent %s", s, first.Parent)
	}
	if err := p.WaitCaughtUp(harness.Timeout); err != nil {
		t.Fatal(err)
	}
	source.Kill9()
	if _, err := standby.Promote(t.Context(), "promote"); err != nil {
		t.Fatal(err)
	}
	x = dial(t, standby, who)
	d := next(t, x.consume("q"))
	if err := d.Ack(false); err != nil {
		t.Fatal(err)
	}
	second := find(t, r, "deliver q", attempt("2"))
	if !slices.Equal(second.Links, []string{first.ID}) || second.Parent != first.Parent ||
		second.Text("understudy.generation") != "1" || first.Text("understudy.generation") != "0" {
		t.Errorf("the attempts are %+v\nand %+v", first, second)
	}
	if ack := find(t, r, "ack q", any); ack.Parent != second.ID {
		t.Errorf("the parent of ack is %s, want %s", ack.Parent, second.ID)
	}
}

func TestAPublishLastsAsLongAsItsConfirmWaitsForAStandby(t *testing.T) {
	r, args := collect(t)
	p := harness.StartPair(t, harness.PairOptions{Args: args})
	source, standby := p.Source.Node(1), p.Standby.Node(1)
	if err := source.Put(t.Context(), "/api/policies/%2F/sync",
		`{"pattern":"","apply-to":"vhost","definition":{"link-confirm":"sync","link-on-loss":"block"}}`); err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, func(context.Context) error {
		if !strings.Contains(source.LogTail(1<<20), "confirms wait for a standby") {
			return errors.New("confirms wait for nobody")
		}
		return nil
	})
	x := dial(t, source, nil)
	x.declare("q", nil)
	if err := standby.Pause(); err != nil {
		t.Fatal(err)
	}
	const held = time.Second
	resumed := make(chan error, 1)
	go func() {
		err := harness.Await(harness.Timeout, func(ctx context.Context) error {
			if q, err := source.Queue(ctx, "q"); err != nil || q.Messages == 0 {
				return errors.Join(errors.New("the publish is not committed"), err)
			}
			return nil
		})
		time.Sleep(held)
		resumed <- errors.Join(err, standby.Resume())
	}()
	x.publish("q", "m", "")
	if err := <-resumed; err != nil {
		t.Fatal(err)
	}
	s := find(t, r, "publish q", any)
	if committed, ok := s.Events["committed"]; !ok || s.End.Sub(committed) < held/2 {
		t.Errorf("it was committed at %v, and ended at %v", committed, s.End)
	}
	if strings.Contains(source.LogTail(1<<20), "confirms no longer wait for the standby") {
		t.Error("the standby was given up")
	}
}
