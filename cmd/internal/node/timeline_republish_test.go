package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/replication"
)

func (a *archivist) purge(queue string) {
	_, err := a.ch.QueuePurge(queue, false)
	succeed(a.T, err)
}

// subscribe declares a queue, and binds it to the exchange to which broadcast publishes.
func (a *archivist) subscribe(queue string, arguments amqp.Table) {
	_, err := a.ch.QueueDeclare(queue, true, false, false, false, arguments)
	succeed(a.T, err)
	succeed(a.T, a.ch.QueueBind(queue, "", "amq.fanout", false, nil))
}

func (a *archivist) broadcast() {
	confirm, err := a.ch.PublishWithDeferredConfirm("amq.fanout", "key", false, false, amqp.Publishing{MessageId: "m"})
	succeed(a.T, err)
	confirm.Wait()
}

// holds checks the numbers of ready messages, which are given as in "mails=1 payments=0".
func (a *archivist) holds(want string) {
	a.Helper()
	var got []string
	for pair := range strings.FieldsSeq(want) {
		name, _, _ := strings.Cut(pair, "=")
		q, err := a.ch.QueueDeclarePassive(name, true, false, false, false, nil)
		succeed(a.T, err)
		got = append(got, fmt.Sprint(name, "=", q.Messages))
	}
	if strings.Join(got, " ") != want {
		a.Errorf("the queues hold %s, want %s", got, want)
	}
}

func TestASearchNamesOnlyTheQueuesThatHaveLostAMessage(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		a := newArchivist(t, replication.HistorySpareDisk, "worker", "parked")
		to := func(key string) amqp.Table {
			return amqp.Table{"x-message-ttl": 1000, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": key}
		}
		for _, queue := range []string{"consumed", "waits", "busy", "held", "early", "late", "rejected", "deleted"} {
			a.subscribe(queue, nil)
		}
		a.subscribe("expired", amqp.Table{"x-message-ttl": 1000})
		a.subscribe("retry", to("worker"))
		a.subscribe("parks", to("parked"))
		a.subscribe("strands", to("nowhere"))
		a.broadcast()
		succeed(t, a.get("consumed").Ack(false))
		succeed(t, a.get("rejected").Reject(false))
		a.get("held")
		inFlight := a.get("deleted")
		_, err := a.ch.QueueDelete("deleted", false, false, false)
		succeed(t, err)
		time.Sleep(2 * time.Second)
		succeed(t, inFlight.Reject(true))
		succeed(t, a.get("worker").Ack(false))
		a.purge("early")
		time.Sleep(time.Minute)
		a.purge("late")
		a.purge("parked")
		for query, want := range map[string]string{
			"id=m":                           "deleted early expired late parked rejected strands",
			"id=m&queue=consumed":            "",
			"outcome=purged":                 "early late parked",
			"outcome=purged&since=30s":       "late parked",
			"outcome=purged&until=30s":       "early",
			"outcome=purged&queue=late":      "late",
			"outcome=expired":                "expired strands",
			"outcome=acknowledged":           "consumed worker",
			"outcome=dead-lettered":          "parks retry strands",
			"outcome=waiting,unacknowledged": "",
		} {
			found, _ := a.find(query + "&destinations=true")
			if len(found.Messages) != 1 || strings.Join(found.Messages[0].Destinations, " ") != want {
				t.Errorf("%s: want %q, found %+v", query, want, found.Messages)
			}
		}
	})
}

func TestRepublishingReturnsAMessageOnceToEachQueueThatHasLostIt(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		a := newArchivist(t, replication.HistorySpareDisk)
		a.broadcast() // unroutable
		for _, queue := range []string{"mails", "audit", "payments"} {
			a.subscribe(queue, nil)
		}
		a.broadcast()
		succeed(t, a.get("payments").Ack(false))
		expect := func(query string, x api.Republish, want api.Republished, queues string) {
			t.Helper()
			if done := a.republish(query, x); done != want {
				t.Errorf("%s with %+v gives %+v, want %+v", query, x, done, want)
			}
			a.holds(queues)
		}
		once := api.Republish{SkipRepeated: true}
		expect("queue=payments", once, api.Republished{Count: 1, NotLost: 1}, "mails=1 audit=1 payments=0")
		a.purge("mails")
		a.purge("audit") // after the preview, which has named only mails
		shown := api.Republish{SkipRepeated: true, Destinations: []string{"mails"}}
		expect("outcome=purged", shown, api.Republished{Count: 1}, "mails=1 audit=0 payments=0")
		expect("outcome=purged", once, api.Republished{Count: 1}, "mails=1 audit=1 payments=0")
		expect("outcome=purged", once, api.Republished{Count: 1, Repeated: 1}, "mails=1 audit=1 payments=0")
		for range 2 { // the first response is lost
			expect("outcome=purged", api.Republish{Run: "again"}, api.Republished{Count: 1}, "mails=2 audit=2 payments=0")
		}
		once.Run = "first"
		for range 2 {
			expect("outcome=unroutable", once, api.Republished{Count: 1}, "mails=3 audit=3 payments=1")
		}
	})
}
