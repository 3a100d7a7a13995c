package demo

import (
	"context"
	"errors"
	"net/http"
	"syscall"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// protect enables automatic failover, which is the only operator action in the demo.
func (d *demo) protect(ctx context.Context) error {
	var refusal error
	err := d.await(ctx, "automatic failover is enabled", func() bool { // a new cluster may refuse at first
		_, err := d.primary[0].client.Ask(ctx, http.MethodPost, "/api/link/failover/enable", api.FailoverChange{})
		if ctx.Err() == nil {
			refusal = err
		}
		return err == nil
	})
	if err != nil {
		return errors.Join(err, refusal)
	}
	return d.awaitProtected(ctx, d.primary[0])
}

func (d *demo) awaitProtected(ctx context.Context, primary *node) error {
	var l api.Link
	err := d.await(ctx, "the pair is protected", func() bool {
		return primary.get(ctx, "/api/link", &l) == nil && l.Failover != nil && l.Failover.Protected
	})
	if err == nil {
		d.say("protected: %s", l.Failover.Summary)
	}
	return err
}

// failOver kills the primary, and watches the standby take over.
func (d *demo) failOver(ctx context.Context) error {
	d.say("%d messages confirmed; killing all three nodes of the primary", d.confirmed.Load())
	for _, n := range d.primary {
		_ = n.cmd.Process.Signal(syscall.SIGKILL)
	}
	killed := time.Now()
	if err := d.await(ctx, "the standby takes over", func() bool {
		return d.standby[0].get(ctx, "/health/active", nil) == nil
	}); err != nil {
		return err
	}
	d.say("the standby took over by itself after %v", time.Since(killed).Round(time.Millisecond))
	confirmed := d.confirmed.Load()
	if err := d.await(ctx, "the client resumes", func() bool { return d.confirmed.Load() >= confirmed+confirmsAfter }); err != nil {
		return err
	}
	d.say("the client has %d more confirms after %v", confirmsAfter, time.Since(killed).Round(time.Millisecond))
	return nil
}

// rejoin starts the killed nodes with their old settings, and watches them become the standby.
func (d *demo) rejoin(ctx context.Context) error {
	d.say("starting the three nodes again")
	for _, n := range d.primary {
		<-n.ended
		if err := n.start(n.data, n.args...); err != nil {
			return err
		}
	}
	started := time.Now()
	err := d.await(ctx, "the former primary rejoins", func() bool {
		var r api.Rejoin
		return d.standby[0].get(ctx, "/api/link/rejoin", &r) == nil && r.State == api.RejoinDone
	})
	if err != nil {
		return err
	}
	d.say("they rejoined as the standby by themselves after %v", time.Since(started).Round(time.Millisecond))
	return d.awaitProtected(ctx, d.standby[0])
}
