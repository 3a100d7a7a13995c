package node

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/replication"
)

const smallSegment = 64 << 10

// archivist is a client of a node whose log has small segments.
type archivist struct {
	*testing.T
	o  Options
	n  *Node
	ch *amqp.Channel
}

func newArchivist(t *testing.T, historyBytes int64, queues ...string) *archivist {
	c := settings(t, 1)
	c.HistoryBytes = historyBytes
	a := &archivist{T: t, o: options(t, c)}
	a.o.TuneRaft = func(o *replication.Options) {
		o.SegmentBytes = smallSegment
		o.CheckpointBytes = smallSegment / 2
		o.LogBytesMax = smallSegment
	}
	a.start()
	for _, name := range append(queues, "busy") {
		_, err := a.ch.QueueDeclare(name, true, false, false, false, nil)
		succeed(t, err)
	}
	return a
}

func (a *archivist) start() {
	a.n = startWith(a.T, a.o)
	ready(a.T, a.n)
	a.ch = channelOf(a.T, dial(a.T, a.n))
	succeed(a.T, a.ch.Confirm(false))
}

func (a *archivist) publish(queue, id string, bytes int) {
	confirm, err := a.ch.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{MessageId: id, Body: make([]byte, bytes)})
	succeed(a.T, err)
	confirm.Wait()
}

func (a *archivist) get(queue string) amqp.Delivery {
	d, _, err := a.ch.Get(queue, false)
	succeed(a.T, err)
	return d
}

// pass lets other messages fill so many segments, and gives the node time to save a state for each.
func (a *archivist) pass(segments int) {
	for range segments {
		for range 100 {
			a.publish("busy", "other", smallSegment/200)
		}
		_, err := a.ch.QueuePurge("busy", false)
		succeed(a.T, err)
		time.Sleep(3 * time.Second)
	}
}

// find returns the result of a search, and the number of its reads from the log.
func (a *archivist) find(query string) (h api.MessageHistory, reads uint64) {
	a.Helper()
	before := a.n.groups.Node().LogReads()
	status, body := request(a.T, a.n, "guest:guest", "GET", historyPath+"?"+query, "")
	if err := json.Unmarshal([]byte(body), &h); err != nil || status != 200 {
		a.Fatalf("%s: %d %s", query, status, body)
	}
	return h, a.n.groups.Node().LogReads() - before
}

func (a *archivist) republish(query string, x api.Republish) (done api.Republished) {
	a.Helper()
	found, _ := a.find(query + "&limit=1000")
	for _, m := range found.Messages {
		x.Refs = append(x.Refs, m.Ref)
	}
	done, err := a.n.Management().RepublishMessages(a.Context(), "guest", "/", x)
	if err != nil {
		done.Error = err.Error()
	}
	return done
}

func TestASearchByIDSkipsTheLogInWhichItsMessageHasNoEvent(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		ids := []string{"consumed", "late", "held", "bounced", "waiting", "last"}
		a := newArchivist(t, replication.HistorySpareDisk, ids...)
		for _, id := range ids[:4] {
			a.publish(id, id, 10)
		}
		succeed(t, a.get("consumed").Ack(false))
		held := a.get("held")
		for range 3 {
			a.pass(5)
			succeed(t, a.get("bounced").Reject(true))
		}
		a.publish("waiting", "waiting", 10)
		succeed(t, a.get("late").Ack(false))
		a.pass(15)
		succeed(t, held.Ack(false))
		a.publish("last", "last", 10)
		for range 2 {
			_, all := a.find("outcome=expired")
			for _, id := range ids {
				want, _ := a.find("queue=" + id)
				got, reads := a.find("id=" + id)
				if !got.Complete || len(got.Messages) != 1 || !reflect.DeepEqual(got.Messages, want.Messages) {
					t.Errorf("the id %s gives %+v, want %+v", id, got, want.Messages)
				}
				if reads > all/3 && id != "bounced" {
					t.Errorf("the id %s takes %d reads, and the whole log %d", id, reads, all)
				}
			}
			if got, reads := a.find("id=none"); !got.Complete || len(got.Messages) > 0 || reads > all/10 {
				t.Errorf("an absent id takes %d of %d reads, and gives %+v", reads, all, got)
			}
			nodetest.Call(t, a.n, "GET", historyPath+"?id=none&queue=lats", "", 404)
			stop(t, a.n)
			a.start() // the index outlasts a restart
		}
	})
}

func TestRepublishingRecoversWhatIsLeftExactlyOnce(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		const count = 60
		a := newArchivist(t, 16*smallSegment, "q")
		for i := range count {
			a.publish("q", fmt.Sprint(i), smallSegment/2)
			time.Sleep(time.Second)
		}
		purge := func() {
			_, err := a.ch.QueuePurge("q", false)
			succeed(t, err)
			time.Sleep(time.Minute)
		}
		purge()
		const purged = "queue=q&outcome=purged"
		if none, _ := a.find("id=none"); none.LimitedBy != api.HistoryCutByBytes || !strings.Contains(none.Remedy, "history-bytes") {
			t.Errorf("a search without a result does not explain the history's start: %+v", none)
		}
		if strict := a.republish(purged, api.Republish{}); strict.Count != 0 || !strings.Contains(strict.Error, "does not have") {
			t.Fatalf("without skip_missing the result is %+v", strict)
		}
		found, _ := a.find(purged + "&limit=1000")
		kept := len(slices.DeleteFunc(found.Messages, func(m api.FoundMessage) bool { return m.ID == "" }))
		skipping := api.Republish{SkipMissing: true, SkipRepeated: true}
		first := a.republish(purged, skipping)
		if kept == 0 || first != (api.Republished{Count: count, Missing: count - kept}) {
			t.Fatalf("the history has %d bodies, and the result is %+v", kept, first)
		}
		last := fmt.Sprint("id=", count-1) // finds the copy too
		for query, want := range map[string]api.Republished{
			purged: {Count: count, Missing: count - kept, Repeated: kept},
			last:   {Count: 2, Repeated: 2},
		} {
			if again := a.republish(query, skipping); again != want {
				t.Errorf("%s: a second run gives %+v, want %+v", query, again, want)
			}
		}
		if q, err := a.ch.QueueDeclarePassive("q", true, false, false, false, nil); q.Messages != kept {
			t.Errorf("the queue has %d messages, want %d: %v", q.Messages, kept, err)
		}
	})
}

func TestAMessageIsRepublishedAgainIfItsCopyWasRefusedOrLost(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		a := newArchivist(t, replication.HistorySpareDisk, "q")
		_, err := a.ch.QueueDeclare("full", true, false, false, false, amqp.Table{"x-max-length": 0, "x-overflow": "reject-publish"})
		succeed(t, err)
		a.publish("q", "m", 10)
		for round := range 2 {
			_, err = a.ch.QueuePurge("q", false)
			succeed(t, err)
			a.pass(2)
			if refused := a.republish("queue=q&outcome=purged", api.Republish{ToQueue: "full", SkipRepeated: true}); refused.Error == "" {
				t.Errorf("a full queue gives %+v", refused)
			}
			done := a.republish("queue=q&outcome=purged", api.Republish{SkipRepeated: true})
			if done != (api.Republished{Count: round + 1, Repeated: round}) {
				t.Errorf("round %d gives %+v", round, done)
			}
		}
	})
}
