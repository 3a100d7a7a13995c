//go:build interop

package growth

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// Nodes are killed while a client declares and binds queues. Every queue that exists afterwards
// must get a message from every fragment, also in a restored backup.
func TestFragmentsKeepOneTopologyOverKillsADrillAndARestore(t *testing.T) {
	const fragments = 4
	ctx := t.Context()
	p := harness.StartPair(t, harness.PairOptions{Nodes: 3, StandbyNodes: 1, Direct: true})
	c := p.Source
	o := operator{t, c.Node(1)}
	o.isRefused("vhosts add jobs --fragments 5", "understudy groups add 1")
	o.run("vhosts add jobs --fragments %d", fragments)

	var answered atomic.Int64
	for _, n := range c.Members() {
		ended, want := make(chan struct{}), answered.Load()+10
		h := channelOfJobs(t, n)
		go func() {
			defer close(ended)
			for {
				name := fmt.Sprint("q", answered.Load())
				if _, err := h.QueueDeclare(name, true, false, false, false, nil); err != nil ||
					h.QueueBind(name, "", "amq.fanout", false, nil) != nil {
					return
				}
				answered.Add(1)
			}
		}()
		harness.Eventually(t, func(context.Context) error {
			if answered.Load() < want {
				return errors.New("no change is answered")
			}
			return nil
		})
		n.Kill9()
		<-ended
		must(t, errors.Join(n.Start(), c.WaitReady(harness.Timeout)))
	}
	publish := func(n *harness.Node, rounds int) {
		t.Helper()
		var h *amqp.Channel
		for range fragments { // the connections stay open, so that each gets another fragment
			h = channelOfJobs(t, n)
			must(t, h.Confirm(false))
			confirm, err := h.PublishWithDeferredConfirm("amq.fanout", "", false, false, amqp.Publishing{})
			must(t, err)
			if !confirm.Wait() {
				t.Fatal("a publish was not confirmed")
			}
		}
		harness.Eventually(t, func(context.Context) error { // a follower may lag
			for i := range answered.Load() {
				if q, err := h.QueueDeclarePassive(fmt.Sprint("q", i), true, false, false, false, nil); err != nil ||
					q.Messages != rounds*fragments {
					return fmt.Errorf("%+v, %w", q, err)
				}
			}
			return nil
		})
	}
	publish(c.Node(1), 1)
	must(t, p.WaitCaughtUp(harness.Timeout))
	if report := (operator{t, p.Standby.Node(1)}).run("standby drill"); !strings.Contains(report, "in 2 of 2 vhosts") {
		t.Errorf("the drill:\n%s", report)
	}

	place, target := t.TempDir(), harness.New(t, harness.Options{}).Node(1)
	for _, command := range []string{
		fmt.Sprint("backup run --source ", c.Node(1).Link, " --link-token-file ", p.Token, " --to ", place),
		fmt.Sprint("restore --from ", place, " --data ", target.Data, " --peer ", target.Peer),
	} {
		if out, err := exec.CommandContext(ctx, harness.Binary(t), strings.Fields(command)...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", command, err, out)
		}
	}
	c.KillAll()
	must(t, errors.Join(target.Start(), target.WaitReady(ctx)))
	publish(target, 2)
	if list := (operator{t, target}).run("vhosts list"); !strings.Contains(list, "2,3,4,1") {
		t.Errorf("the restored vhosts:\n%s", list)
	}
}

func channelOfJobs(t *testing.T, n *harness.Node) (h *amqp.Channel) {
	t.Helper()
	harness.Eventually(t, func(context.Context) error {
		c, err := amqp.Dial(n.URL() + "jobs")
		if err == nil {
			t.Cleanup(func() { _ = c.Close() })
			h, err = c.Channel()
		}
		return err
	})
	return h
}
