//go:build interop

package growth

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// jobs is the name of a fragmented vhost, and of its queue.
const jobs = "jobs"

func TestAPullThatAnAsynchronousStandbyLacksIsReportedAndRecovered(t *testing.T) {
	p := harness.StartPair(t, harness.PairOptions{Args: []string{"--groups", "2"}})
	former, next := p.Source.Node(1), operator{t, p.Standby.Node(1)}
	operator{t, former}.run("vhosts add %s --fragments 2", jobs)
	must(t, harness.MakeVhost("http://"+former.Admin, jobs))
	publisher, consumer := channelOfJobs(t, former), channelOfJobs(t, former) // each gets another fragment
	_, err := publisher.QueueDeclare(jobs, true, false, false, false, nil)
	must(t, errors.Join(err, publisher.Confirm(false), consumer.Qos(2, 0, false)))
	bodies := [][]byte{bytes.Repeat([]byte("large "), 500_000), []byte("small")}
	for _, body := range bodies {
		if c, err := publisher.PublishWithDeferredConfirm("", jobs, true, false, amqp.Publishing{Body: body}); err != nil || !c.Wait() {
			t.Fatal("a message is not confirmed: ", err)
		}
	}
	must(t, p.WaitCaughtUp(harness.Timeout))
	p.CutLinks()
	deliveries, err := consumer.Consume(jobs, "", false, false, false, false, nil)
	must(t, err)
	for range bodies {
		select {
		case <-deliveries:
		case <-time.After(harness.Timeout):
			t.Fatal("no message is pulled")
		}
	}
	former.Kill9()
	if out := next.run("standby promote --force"); !strings.Contains(out, "Fragmented vhosts: jobs.") {
		t.Errorf("the report does not warn of pulls:\n%s", out)
	}
	next.run("standby lost-tail --data %s --amqp-url %s --into lost", former.Data, next.node.URL())
	client, err := amqp.Dial(next.node.URL() + "lost")
	must(t, err)
	defer client.Close()
	ch, err := client.Channel()
	must(t, err)
	for _, want := range bodies {
		if d, _, err := ch.Get(jobs, true); err != nil || !bytes.Equal(d.Body, want) || d.Headers["x-lost-vhost"] != jobs {
			t.Fatalf("recovered %d bytes with %v, want %d: %v", len(d.Body), d.Headers, len(want), err)
		}
	}
}
