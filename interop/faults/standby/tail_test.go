package standby

import (
	"context"
	"fmt"
	"sync"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/testing/checker"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// ahead is the number of unconfirmed messages that a publisher may have.
const ahead = 100

// awaitConfirms waits for n more confirms.
func awaitConfirms(t *testing.T, h *checker.History, n int64) {
	t.Helper()
	want := h.Confirmed() + n
	until(t, "messages are confirmed", func(context.Context) error {
		if got := h.Confirmed(); got < want {
			return fmt.Errorf("%d of %d are", got, want)
		}
		return nil
	})
}

func messageID(a checker.Attempt) string { return fmt.Sprintf("%d-%d", a.Producer, a.Seq) }

// publishUntilLost publishes to the queue, some hundred messages ahead of their confirms, until its
// connection is lost.
func publishUntilLost(ch *amqp.Channel, h *checker.History) {
	if ch.Confirm(false) != nil {
		return
	}
	answers := ch.NotifyPublish(make(chan amqp.Confirmation, 2*ahead))
	record, producer := h.Producer()
	for tag, open := uint64(1), uint64(0); ; tag++ {
		attempt := checker.Attempt{Producer: producer, Seq: tag}
		record.Publish(attempt)
		if ch.Publish("", "tail", false, false, amqp.Publishing{MessageId: messageID(attempt), Body: []byte("x")}) != nil {
			return
		}
		for open++; open >= ahead || len(answers) > 0; open-- {
			a, ok := <-answers
			if !ok {
				return
			}
			if a.Ack {
				record.Settle(int(a.DeliveryTag)-1, checker.Confirmed, h.Now())
			}
		}
	}
}

// Together, the former primary's nodes must report exactly the messages that the promoted cluster
// lacks: every confirmed and lost message, none that was replicated, and none that was never sent.
func TestTheLostTailHasTheConfirmedMessagesThatThePromotedClusterMisses(t *testing.T) {
	p := harness.StartPair(t, harness.PairOptions{Nodes: 3, Args: []string{"--groups", "2"}})
	h := checker.NewHistory()
	if _, err := channelTo(t, p.Source.Node(1), "/").QueueDeclare("tail", true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	var publishing sync.WaitGroup
	for _, n := range p.Source.Members() {
		ch := channelTo(t, n, "/")
		publishing.Go(func() { publishUntilLost(ch, h) })
	}
	awaitConfirms(t, h, 500)
	if err := p.WaitCaughtUpWithin(1000, harness.Timeout); err != nil {
		t.Fatal(err)
	}
	p.CutLinks()
	awaitConfirms(t, h, 500+nodes*ahead) // the standby may still have received the publishes in flight
	p.Source.KillAll()
	publishing.Wait()
	next := p.Standby.Node(1)
	if _, err := next.Promote(t.Context(), "promote"); err != nil {
		t.Fatal(err)
	}

	present := map[string]bool{}
	for _, d := range all(t, channelTo(t, next, "/"), "tail") {
		present[d.MessageId] = true
	}
	told := map[string]bool{}
	for _, n := range p.Source.Members() {
		for _, id := range lostIDs(t, understudy(t, "standby", "lost-tail", "--data", n.Data, "--admin-url", "http://"+next.Admin)) {
			told[id] = true
		}
	}
	outcomes := map[string]checker.Outcome{}
	for _, record := range h.Producers {
		for _, a := range record.Attempts {
			outcomes[messageID(a)] = a.Outcome
		}
	}
	lost := 0
	for id, outcome := range outcomes {
		if outcome == checker.Confirmed && !present[id] {
			lost++
			if !told[id] {
				t.Errorf("%s was confirmed and is lost, and no node's tail tells of it", id)
			}
		}
	}
	for id := range told {
		if _, sent := outcomes[id]; !sent || present[id] {
			t.Errorf("the tail tells of %s: sent %v, at the promoted cluster %v", id, sent, present[id])
		}
	}
	t.Logf("confirmed %d, at the promoted cluster %d, lost %d, told of %d", h.Confirmed(), len(present), lost, len(told))
	if lost < 500 {
		t.Errorf("%d are lost: what was confirmed while the link was cut are 500 at least", lost)
	}

	for _, n := range p.Source.Members() { // each node adds the messages that the previous ones lacked
		understudy(t, "standby", "lost-tail", "--data", n.Data, "--admin-url", "http://"+next.Admin,
			"--amqp-url", next.URL(), "--into", "lost")
	}
	quarantined := map[string]int{}
	for _, d := range all(t, channelTo(t, next, "lost"), "tail") {
		quarantined[d.MessageId]++
	}
	for id, times := range quarantined {
		if times != 1 || !told[id] {
			t.Errorf("%s is in quarantine %d times, told of %v", id, times, told[id])
		}
	}
	if len(quarantined) != len(told) {
		t.Errorf("%d messages are in quarantine of %d that are told of", len(quarantined), len(told))
	}
}
