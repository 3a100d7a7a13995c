package upgrade

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// tooOld is how a node names the cause when it refuses a peer.
const tooOld = "runs a release older than 0.7.0"

// worked is a cluster of a release with a queue whose messages were taken in that release's order. The first one ignored
// priorities, so under today's rules its acknowledgements would name other messages.
type worked struct {
	*harness.Cluster
	t    *testing.T
	sent int
	left []string // confirmed, and not acknowledged
}

// startWorked leaves the nodes with different checkpoints, because a clean stop writes one.
func startWorked(t *testing.T, r Release) *worked {
	w := &worked{Cluster: harness.Start(t, harness.Options{Nodes: 3, Direct: true, Binary: r.Binary(t)}), t: t}
	for _, n := range w.Members()[:2] {
		w.work(w.Node(3))
		roll(t, r.Binary(t), n)
	}
	w.work(w.Node(3))
	return w
}

// work publishes messages of rising priority, and acknowledges half as many.
func (w *worked) work(n *harness.Node) {
	const count = 10
	ch := channelOf(w.t, n)
	_, err := ch.QueueDeclare("work", true, false, false, false, amqp.Table{"x-queue-type": "quorum"})
	must(w.t, err)
	for priority := range uint8(count) {
		w.sent++
		w.left = append(w.left, strconv.Itoa(w.sent))
		must(w.t, publish(ch, "", "work", amqp.Publishing{Priority: priority, Body: []byte(strconv.Itoa(w.sent))}))
	}
	for range count / 2 {
		d, _, err := ch.Get("work", false)
		must(w.t, err)
		must(w.t, d.Ack(false))
		w.left = slices.DeleteFunc(w.left, func(body string) bool { return body == string(d.Body) })
	}
	must(w.t, errors.Join(publish(ch, "", "no queue", amqp.Publishing{}), ch.Close())) // the confirm covers the acknowledgements
}

func (w *worked) startUpgraded(nodes ...*harness.Node) {
	for _, n := range nodes {
		n.Kill9()
		n.SetBinary(harness.Binary(w.t))
		must(w.t, n.Start())
	}
}

// check requires equal replicas, exactly the messages that were left, and today's behaviour.
func (w *worked) check() {
	for _, n := range w.Running() {
		must(w.t, harness.Await(harness.Timeout, n.WaitReady))
		must(w.t, servesAtTheFloor(w.t.Context(), n))
	}
	must(w.t, w.Fingerprints(harness.Timeout))
	got, err := getBodies(channelOf(w.t, w.Node(1)), "work")
	must(w.t, err)
	if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(w.left))) {
		w.t.Errorf("the queue has %q, want %q", got, w.left)
	}
}

func TestThreeKilledReplicasOfEachReleaseOpenWholeAlsoIfOneNeverReturns(t *testing.T) {
	for _, r := range built(t) {
		for _, returning := range []int{3, 2} {
			t.Run(fmt.Sprint(r.Version, "/", returning, " return"), func(t *testing.T) {
				w := startWorked(t, r)
				w.KillAll()
				w.startUpgraded(w.Members()[:returning]...)
				w.check()
			})
		}
	}
}

// awaitText waits until the response at a path, or its error, has all the texts.
func awaitText(t *testing.T, n *harness.Node, path string, texts ...string) {
	t.Helper()
	harness.Eventually(t, func(ctx context.Context) error {
		body, err := n.Do(ctx, "GET", path, nil)
		said := fmt.Sprint(string(body), err)
		if slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(said, text) }) {
			return fmt.Errorf("%s lacks one of %q: %s", path, texts, said)
		}
		return nil
	})
}

// An operator who ignores the manual gets a short outage at the second node, and loses nothing.
func TestANodeNamesOlderPeersAndLeavesThemServing(t *testing.T) {
	for _, r := range slices.DeleteFunc(built(t), Release.hasLevel7) {
		t.Run(r.Version, func(t *testing.T) {
			w := startWorked(t, r)
			w.startUpgraded(w.Node(1))
			awaitText(t, w.Node(1), "/api/status", "No quorum")
			awaitText(t, w.Node(1), "/health/ready", tooOld, "upgrade them together")
			must(t, harness.Await(harness.Timeout, w.Node(3).WaitReady))
			w.work(w.Node(3))

			w.startUpgraded(w.Node(2))
			must(t, harness.Await(harness.Timeout, w.Node(1).WaitReady))
			awaitText(t, w.Node(1), "/api/problems", "node 3", tooOld)
			w.work(w.Node(1))

			w.startUpgraded(w.Node(3))
			w.check()
		})
	}
}

// lastBelowTheFloor returns the newest release that this version refuses.
func lastBelowTheFloor(t *testing.T) Release {
	older := slices.DeleteFunc(Releases(t), Release.hasLevel7)
	return older[len(older)-1]
}

func TestASiteNamesAnOlderSiteAndReplicatesOnceThatIsUpgraded(t *testing.T) {
	r, now := lastBelowTheFloor(t), harness.Binary(t)
	for name, v := range map[string]versions{"older standby": {now, r.Binary(t)}, "older primary": {r.Binary(t), now}} {
		t.Run(name, func(t *testing.T) {
			p := r.newPair(t, v)
			source, standby := p.Source.Node(1), p.Standby.Node(1)
			must(t, errors.Join(unpack(r.file("killed", ".tar.gz"), source.Data), unpack(r.file("standby", ".tar.gz"), standby.Data)))
			must(t, errors.Join(p.StartSource(), p.StartStandby(t.Context())))
			awaitText(t, standby, "/api/link", tooOld, "upgrade them together")
			roll(t, now, source, standby)
			must(t, takeOver(t.Context(), p))
			must(t, servesAtTheFloor(t.Context(), standby))
			must(t, inVhost(standby, unmoved, checkLetterBacklog))
		})
	}
}

func TestAnOlderSidecarIsRefusedAndTheMessagesOfItsSessionsReturn(t *testing.T) {
	r := lastBelowTheFloor(t)
	p := r.newPair(t, versions{harness.Binary(t), harness.Binary(t)})
	n := p.Source.Node(1)
	must(t, unpack(r.file("killed", ".tar.gz"), n.Data))
	must(t, p.StartSource())

	sidecar := startSidecarOf(t, r.Binary(t), n.AMQP)
	out, err := exec.CommandContext(t.Context(), harness.Binary(t), "get", "plain", "--amqp-url", sidecar.URL()).CombinedOutput()
	if said := string(out) + n.LogTail(8000); err == nil || !strings.Contains(said, "upgrade the sidecar") {
		t.Errorf("a client behind the sidecar gets %v: %s", err, said)
	}

	harness.Eventually(t, func(context.Context) error {
		time.Sleep(time.Second)
		return inVhost(n, unmoved, func(ch *amqp.Channel) error {
			got, err := getBodies(ch, exactAttached) // they return when the channel closes
			if err != nil || slices.Equal(slices.Sorted(slices.Values(got)), []string{"first", "second", "third"}) {
				return err
			}
			return fmt.Errorf("the session's queue has %q", got)
		})
	})
}
