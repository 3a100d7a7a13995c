//go:build interop

package page

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// letters is a node whose queues imports and payments dead-letter into the queue dead.
type letters struct {
	*scene
	ch *amqp.Channel
}

func startLetters(t *testing.T) letters {
	node := harness.Start(t, harness.Options{}).Node(1)
	conn, err := amqp.Dial(node.URL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	if err != nil {
		t.Fatal(err)
	}
	l := letters{&scene{t, node}, ch}
	l.put("/api/users/operator", `{"password":"p","tags":"management"}`) // guest cannot log in through a proxy
	l.put("/api/permissions/%2F/operator", `{"configure":".*","write":".*","read":".*"}`)
	l.declare(ch, "dead", nil)
	l.declare(ch, "imports", deadLettersTo("dead", amqp.Table{}))
	l.declare(ch, "payments", deadLettersTo("dead", amqp.Table{}))
	return l
}

func deadLettersTo(queue string, args amqp.Table) amqp.Table {
	args["x-dead-letter-exchange"] = ""
	args["x-dead-letter-routing-key"] = queue
	return args
}

// holds waits until a queue has exactly n ready messages.
func (l letters) holds(queue string, n int) {
	l.t.Helper()
	if err := harness.Await(timeout, func(context.Context) error {
		q, err := l.ch.QueueDeclarePassive(queue, true, false, false, false, nil)
		if err == nil && q.Messages != n {
			err = fmt.Errorf("%s has %d messages, want %d", queue, q.Messages, n)
		}
		return err
	}); err != nil {
		l.t.Fatal(err)
	}
}

// reject rejects n deliveries of a queue.
func (l letters) reject(queue string, n int, requeue bool) {
	l.t.Helper()
	for range n {
		if err := harness.Await(timeout, func(context.Context) error {
			d, ok, err := l.ch.Get(queue, false)
			if !ok {
				return errors.Join(err, errors.New(queue+" is empty"))
			}
			return d.Reject(requeue)
		}); err != nil {
			l.t.Fatal(err)
		}
	}
}

// kill publishes n messages to a queue, and rejects them.
func (l letters) kill(queue string, n int) {
	l.t.Helper()
	l.publish(l.ch, queue, n)
	l.reject(queue, n, false)
}

func (l letters) open(address, queue string) *tab {
	b := open(l.t, address+"/#/queues/%2F/"+queue)
	b.logIn("operator", "p")
	return b
}

func TestARetriedDeadLetterIsSentBackToItsWorkQueueWhichThenLacksConsumers(t *testing.T) {
	l := startLetters(t)
	l.declare(l.ch, "work", deadLettersTo("dead", amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": 1}))
	l.declare(l.ch, "wait", deadLettersTo("work", amqp.Table{"x-message-ttl": 1}))
	l.publish(l.ch, "wait", 5)
	l.reject("work", 10, true)
	l.holds("dead", 5)
	b := l.open("http://"+l.node.Admin, "dead")
	b.shows("delivery limit")
	b.press("", "Send all back")
	b.shows("This returns 5 dead letters", "5 to work")
	b.confirm()
	b.shows("5 messages moved")
	l.holds("work", 5)
	b.visit("queues/%2F/work")
	b.shows("No consumers")
	b.visit("queues")
	b.shows("work no consumers")
}

func TestTheDeadLettersStayCurrentAndADialogActsOnWhatItShowed(t *testing.T) {
	l := startLetters(t)
	l.kill("imports", 24)
	l.holds("dead", 24)
	b := l.open("http://"+l.node.Admin, "dead")
	b.press("", "Send all back")
	b.shows("This returns 24 dead letters", "24 to imports")
	l.kill("payments", 40)
	l.holds("dead", 64)
	b.confirm()
	b.shows("24 messages moved", "payments\trejected\t40")
	l.holds("imports", 24)
	l.holds("dead", 40)
	l.reject("imports", 24, false)
	b.shows("imports\trejected\t24")

	held, _, err := l.ch.Get("dead", false)
	if err != nil {
		t.Fatal(err)
	}
	b.press("", "Purge")
	b.shows("This deletes 63 messages")
	if err := held.Reject(true); err != nil {
		t.Fatal(err)
	}
	l.kill("payments", 2)
	l.holds("dead", 66)
	b.confirm()
	b.shows("63 messages deleted")
	l.holds("dead", 3)
}

func TestDeadLettersAreListedBehindAPageOfOtherMessages(t *testing.T) {
	l := startLetters(t)
	l.publish(l.ch, "dead", 10)
	l.kill("imports", 2)
	l.open("http://"+l.node.Admin, "dead").shows("imports\trejected\t2")
}

func TestSendingBackReportsTheTrueTotalAfterALostResponse(t *testing.T) {
	l := startLetters(t)
	l.kill("imports", 52)
	l.holds("dead", 52)
	var lost atomic.Bool
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: l.node.Admin})
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	proxy.ModifyResponse = func(r *http.Response) error {
		if strings.HasSuffix(r.Request.URL.RequestURI(), "/move") && !lost.Swap(true) {
			return errors.New("the response is lost")
		}
		return nil
	}
	server := httptest.NewServer(proxy)
	t.Cleanup(server.Close)
	b := l.open(server.URL, "dead")
	b.press("", "Send all back")
	b.shows("This returns 52 dead letters")
	b.confirm()
	b.shows("52 messages moved")
	if !lost.Load() {
		t.Error("no response was lost")
	}
}
