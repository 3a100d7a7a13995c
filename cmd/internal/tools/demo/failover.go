package demo

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/tools/localpair"
)

// messagesPerStep is the number of messages that the client consumes before and after each fault.
const messagesPerStep = 1000

// failOver kills a node and then a site under a client that has no reconnect code.
func (d *demo) failOver(ctx context.Context) error {
	p, err := d.startPair(ctx, "127.0.0.1:0", slog.DiscardHandler)
	if err != nil {
		return err
	}
	defer p.Close()
	d.say("two sites of three nodes, a witness and a sidecar are running")
	c, err := startClient(p.URL())
	if err != nil {
		return err
	}
	d.say("a plain amqp091-go client, with no reconnect code, publishes and consumes")
	if _, err := c.awaitMore(ctx, messagesPerStep); err != nil {
		return err
	}
	for _, fault := range []localpair.Action{localpair.KillNode, localpair.LoseSite} {
		if err := d.do(ctx, p, fault); err != nil {
			return err
		}
		pause, err := c.awaitMore(ctx, messagesPerStep)
		if err != nil {
			return err
		}
		d.say("  the client continued on the same connection, after a pause of %v", pause.Round(time.Millisecond))
	}
	if err := d.do(ctx, p, localpair.Repair); err != nil {
		return err
	}
	n, err := c.finish(ctx)
	if err != nil {
		return err
	}
	d.say("\npublished %d, confirmed %d, consumed %d, repeated or out of order %d", n.published, n.confirmed, n.consumed, n.misplaced)
	if n.confirmed != n.published || n.consumed != n.published || n.misplaced > 0 {
		return errors.New("the demo failed: messages were lost, repeated or reordered")
	}
	return nil
}

func (d *demo) do(ctx context.Context, p *localpair.Pair, a localpair.Action) error {
	stop := showProgress("waiting for " + a.Name)
	result, err := p.Do(ctx, a)
	stop()
	if err == nil {
		d.say("%s", result)
	}
	return err
}
