package growth

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// confirmUntil publishes numbered messages one at a time. After count of them it calls fault while
// it continues. It returns how long before the fault each was confirmed.
func confirmUntil(t *testing.T, url, queue string, count int, fault func()) (ages []time.Duration) {
	conn, err := amqp.Dial(url)
	must(t, err)
	defer conn.Close()
	ch, err := conn.Channel()
	must(t, err)
	_, err = ch.QueueDeclare(queue, true, false, false, false, nil)
	must(t, err)
	must(t, ch.Confirm(false))
	var confirmed []time.Time
	reached, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		for {
			confirm, err := ch.PublishWithDeferredConfirm("", queue, false, false,
				amqp.Publishing{Body: []byte(strconv.Itoa(len(confirmed)))})
			if err != nil || !confirm.Wait() {
				return
			}
			if confirmed = append(confirmed, time.Now()); len(confirmed) == count {
				close(reached)
			}
		}
	}()
	select {
	case <-reached:
	case <-ended:
		t.Fatalf("the connection ended after %d messages", len(confirmed))
	}
	at := time.Now()
	fault()
	<-ended
	for _, when := range confirmed {
		ages = append(ages, at.Sub(when))
	}
	return ages
}

// keptInOrder empties a queue of numbered messages, and returns their number.
func keptInOrder(t *testing.T, url, queue string) (n int) {
	conn, err := amqp.Dial(url)
	must(t, err)
	defer conn.Close()
	ch, err := conn.Channel()
	must(t, err)
	for ; ; n++ {
		m, found, err := ch.Get(queue, true)
		must(t, err)
		if !found {
			return n
		}
		if string(m.Body) != strconv.Itoa(n) {
			t.Fatalf("message %s is in place %d", m.Body, n)
		}
	}
}

// The ratio of the confirms' latencies is measured by TestDurabilityClasses in interop/bench.
func TestTheMemoryClassLosesOnlyItsLastWritesAndOnlyWithAllPower(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Cuttable: true, Args: []string{"--groups", "1"}})
	first, rng := c.Node(1), rand.New(rand.NewPCG(*seed, 13))
	must(t, first.Put(t.Context(), "/api/global-parameters/placement", `{"value":{"default":{"sync":"memory"}}}`))
	await := func(what string, holds func(*harness.Node) bool) {
		for _, n := range c.Members() {
			harness.Eventually(t, func(context.Context) error {
				if !holds(n) {
					return fmt.Errorf("node %d: %s", n.ID, what)
				}
				return nil
			})
		}
	}
	reportsLoss := func(n *harness.Node) bool {
		var status json.RawMessage
		return n.Get(t.Context(), "/api/status", &status) == nil && strings.Contains(string(status), "recent-writes-lost")
	}
	round := func(queue string, fault func()) (lost []time.Duration) {
		await("the memory class", func(n *harness.Node) bool {
			marks, _ := os.ReadFile(filepath.Join(n.Data, "log", "unsynced"))
			return strings.HasSuffix(string(marks), "\n1 1\n")
		})
		ages := confirmUntil(t, first.URL(), queue, 500, fault)
		for _, n := range c.Members() {
			must(t, n.Start())
		}
		must(t, c.WaitReady(harness.Timeout))
		return ages[min(keptInOrder(t, first.URL(), queue), len(ages)):]
	}
	cut := func(nodes ...*harness.Node) {
		_, err := harness.CutPower(nodes, rng)
		must(t, err)
	}
	if lost := round("killed", c.KillAll); len(lost) > 0 || reportsLoss(first) {
		t.Errorf("all processes were killed: %d messages are lost, reported: %v", len(lost), reportsLoss(first))
	}
	if lost := round("one host", func() {
		c.KillAll()
		cut(first)
	}); len(lost) > 0 || reportsLoss(first) {
		t.Errorf("one host lost power: %d messages are lost, reported: %v", len(lost), reportsLoss(first))
	}
	for i := range max(*runs, 1) {
		if lost := round("all hosts "+strconv.Itoa(i), func() { cut(c.Members()...) }); len(lost) > 0 {
			t.Logf("%d messages are lost, the first confirmed %v before the cut", len(lost), lost[0])
		}
		await("a problem reports the loss", reportsLoss)
	}
}
