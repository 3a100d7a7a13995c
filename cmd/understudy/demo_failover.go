package main

import (
	"context"
	"errors"
	"io"
	"net/http"
	"syscall"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// protect enables automatic failover, which is the demo's only command.
func (d *demo) protect(ctx context.Context) error {
	c := &client{url: "http://" + d.source[0].admin, user: "guest:guest", out: io.Discard, timeout: demoTimeout}
	var refusal error
	err := d.await(ctx, "automatic failover is enabled", func() bool { // a new cluster may refuse at first
		_, err := c.ask(ctx, http.MethodPost, "/api/link/failover/enable", api.FailoverChange{})
		if ctx.Err() == nil {
			refusal = err
		}
		return err == nil
	})
	if err != nil {
		return errors.Join(err, refusal)
	}
	return d.awaitProtected(ctx, d.source[0])
}

func (d *demo) awaitProtected(ctx context.Context, primary *demoNode) error {
	var l api.Link
	err := d.await(ctx, "the pair is protected", func() bool {
		return get(ctx, primary.admin, "/api/link", &l) == nil && l.Failover != nil && l.Failover.Protected
	})
	if err == nil {
		d.say("protected: %s", l.Failover.Summary)
	}
	return err
}

// failOver kills the primary, and watches the standby take over.
func (d *demo) failOver(ctx context.Context) error {
	d.say("%d messages confirmed; killing all three nodes of the primary", d.confirmed.Load())
	for _, n := range d.source {
		_ = n.cmd.Process.Signal(syscall.SIGKILL)
	}
	killed := time.Now()
	if err := d.await(ctx, "the standby takes over", func() bool {
		return get(ctx, d.other[0].admin, "/health/active", nil) == nil
	}); err != nil {
		return err
	}
	d.say("the standby took over by itself after %v", time.Since(killed).Round(time.Millisecond))
	confirmed := d.confirmed.Load()
	if err := d.await(ctx, "the client resumes", func() bool { return d.confirmed.Load() >= confirmed+demoAfter }); err != nil {
		return err
	}
	d.say("the client has %d more confirms after %v", demoAfter, time.Since(killed).Round(time.Millisecond))
	return nil
}

// rejoin starts the killed nodes with their old settings, and watches them become the standby.
func (d *demo) rejoin(ctx context.Context) error {
	d.say("starting the three nodes again")
	for _, n := range d.source {
		<-n.ended
		if err := n.start(n.data, n.args...); err != nil {
			return err
		}
	}
	started := time.Now()
	err := d.await(ctx, "the former primary rejoins", func() bool {
		var r api.Rejoin
		return get(ctx, d.other[0].admin, "/api/link/rejoin", &r) == nil && r.State == api.RejoinDone
	})
	if err != nil {
		return err
	}
	d.say("they rejoined as the standby by themselves after %v", time.Since(started).Round(time.Millisecond))
	return d.awaitProtected(ctx, d.other[0])
}
