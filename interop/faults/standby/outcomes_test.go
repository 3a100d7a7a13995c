package standby

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// namedChannel returns a channel with confirms, in the named session "orders".
func namedChannel(t *testing.T, n *harness.Node) *amqp.Channel {
	t.Helper()
	c := client{vhost: "/", session: "orders"}
	conn, ch, err := c.try(place{address: n.AMQP})
	must(t, err)
	t.Cleanup(func() { drop(conn) })
	must(t, ch.Confirm(false))
	return ch
}

// sendOnce publishes messages to the queue "q" with their ids as dedup ids.
func sendOnce(t *testing.T, ch *amqp.Channel, ids ...string) {
	t.Helper()
	for _, id := range ids {
		c, err := ch.PublishWithDeferredConfirm("", "q", false, false, amqp.Publishing{
			MessageId: id,
			Headers:   amqp.Table{"x-dedup-id": id},
		})
		if err != nil || !c.Wait() {
			t.Fatalf("%s is not confirmed: %v", id, err)
		}
	}
}

func TestTheLostTailShowsEachMessagesOutcomeAndReplaysOnlyTheMissing(t *testing.T) {
	for name, stop := range map[string]func(*testing.T, *harness.Node){
		"killed": func(_ *testing.T, n *harness.Node) { n.Kill9() },
		"stopped, with a checkpoint": func(t *testing.T, n *harness.Node) {
			_, err := n.Terminate(t.Context())
			must(t, err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			checkLostTail(t, stop)
		})
	}
}

func checkLostTail(t *testing.T, stop func(*testing.T, *harness.Node)) {
	p := harness.StartPair(t, harness.PairOptions{Args: []string{"--groups", "1"}})
	old, next := p.Source.Node(1), p.Standby.Node(1)
	publisher, consumer := namedChannel(t, old), openChannel(t, old, "/")
	declare(t, consumer, "classic", "q")
	must(t, consumer.Confirm(false))
	must(t, p.WaitCaughtUp(harness.Timeout))
	until(t, "the source has an image of its store", hasImage(old))
	p.CutLinks()
	sendOnce(t, publisher, "acked", "rejected", "unacked", "published again", "missing", "missing")
	sendOnce(t, consumer, "anonymous")
	get := func() amqp.Delivery {
		d, _, err := consumer.Get("q", false)
		must(t, err)
		return d
	}
	must(t, get().Ack(false))
	must(t, get().Reject(false))
	get()
	declare(t, consumer, "classic", "q") // its reply says that all of the above is in the log
	stop(t, old)
	_, err := next.Promote(t.Context(), "promote")
	must(t, err)
	sendOnce(t, namedChannel(t, next), "published again")

	args := []string{"standby", "lost-tail", "--data", old.Data, "--admin-url", "http://" + next.Admin, "--amqp-url", next.URL()}
	listed := map[string]string{}
	for lines := json.NewDecoder(bytes.NewReader(understudy(t, args...))); lines.More(); {
		var l struct {
			ID                  string `json:"message_id"`
			Consumed, Surviving string
			Repeats, Missing    bool
		}
		must(t, lines.Decode(&l))
		if l.ID != "" && !l.Repeats {
			listed[l.ID] = fmt.Sprint(l.Consumed, " ", l.Surviving, " ", l.Missing)
		}
	}
	want := map[string]string{ // consumed, surviving, missing
		"acked": "yes no false", "rejected": "unknown no true", "unacked": "no no true",
		"published again": "no yes false", "missing": "no no true", "anonymous": "no unknown true",
	}
	if !maps.Equal(listed, want) {
		t.Errorf("listed %q\nwant   %q", listed, want)
	}

	out := string(understudy(t, append(args, "--into", "lost")...))
	if !strings.Contains(out, "published 4 messages") || !strings.Contains(out, "skipped 3 messages") || !strings.Contains(out, "--all") {
		t.Errorf("the replay says %q", out)
	}
	for _, d := range all(t, channelTo(t, next, "lost"), "q") {
		if got := fmt.Sprint(d.Headers["x-lost-consumed"], " ", d.Headers["x-lost-surviving"], " true"); got != want[d.MessageId] {
			t.Errorf("%s is replayed as %q, want %q", d.MessageId, got, want[d.MessageId])
		}
	}
	understudy(t, append(args, "--into", "everything", "--all")...)
	if n := len(all(t, channelTo(t, next, "everything"), "q")); n != 7 {
		t.Errorf("--all has replayed %d of 7 publishes", n)
	}
}

func hasImage(n *harness.Node) func(context.Context) error {
	return func(context.Context) error {
		if found, _ := filepath.Glob(filepath.Join(n.Data, "images", "*", "MANIFEST*")); len(found) == 0 {
			return errors.New("not yet")
		}
		return nil
	}
}
