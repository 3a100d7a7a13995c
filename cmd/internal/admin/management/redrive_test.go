package management_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

var redriveSeed = flag.Uint64("redrive-seed", 1, "seed of the messages' retries and deaths")

// A framework declares its topology for the queue "work", and retries a delivery as it does in an application.
type framework struct {
	declare func(r *redrive)
	retry   func(r *redrive, d *amqp.Delivery)
	endings []ending
}

// An ending makes all messages leave the queue "work" for good. It returns the queue that then has them, and their cause.
// The cause is "" if the application has published them there, so that they are no dead letters.
type ending func(r *redrive) (queue, reason string)

// byPolicy are the endings of a work queue that an operator's policy gives a dead-letter queue.
var byPolicy = []ending{(*redrive).rejected, (*redrive).exhausted, (*redrive).expired, (*redrive).parked}

var frameworks = map[string]framework{
	"Celery": {
		declare: func(r *redrive) {
			r.delayLevels("celery_delayed_%d", "celery_delayed_delivery")
			r.workQueue("topic", "#.work", nil)
			r.must(r.ch.ExchangeBind("work", "#.work", "celery_delayed_delivery", false, nil))
		},
		retry:   func(r *redrive, d *amqp.Delivery) { r.forward(d, "celery_delayed_27", r.delayKey(), nil) },
		endings: byPolicy,
	},
	"NServiceBus": {
		declare: func(r *redrive) {
			r.delayLevels("nsb.v2.delay-level-%02d", "nsb.v2.delay-delivery")
			r.workQueue("fanout", "", nil)
			r.must(r.ch.ExchangeBind("work", "#.work", "nsb.v2.delay-delivery", false, nil))
		},
		retry:   func(r *redrive, d *amqp.Delivery) { r.forward(d, "nsb.v2.delay-level-27", r.delayKey(), nil) },
		endings: append([]ending{(*redrive).faulted}, byPolicy...),
	},
	"Symfony": {
		declare: func(r *redrive) {
			r.workQueue("fanout", "", nil)
			r.exchange("delays", "direct", nil)
		},
		retry: func(r *redrive, d *amqp.Delivery) {
			delay := 1000 << r.random.IntN(3)
			name := fmt.Sprintf("delay_work_work_%d_retry", delay)
			r.queue(name, "delays", name, amqp.Table{
				"x-message-ttl": delay, "x-expires": delay + 10000, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "work",
			})
			r.forward(d, "delays", name, nil)
		},
		endings: append([]ending{(*redrive).faulted}, byPolicy...),
	},
	"MassTransit": {
		declare: func(r *redrive) {
			r.workQueue("fanout", "", nil)
			r.exchange("work_delay", "x-delayed-message", amqp.Table{"x-delayed-type": "fanout"})
			r.must(r.ch.ExchangeBind("work", "", "work_delay", false, nil))
		},
		retry: func(r *redrive, d *amqp.Delivery) {
			r.forward(d, "work_delay", "", amqp.Table{"x-delay": 1 + r.random.IntN(5000)})
		},
		endings: append([]ending{(*redrive).faulted}, byPolicy...),
	},
	"Spring": { // Spring Cloud Stream with autoBindDlq, dlqTtl and an empty dlqDeadLetterExchange
		declare: func(r *redrive) {
			r.workQueue("topic", "#", amqp.Table{
				"x-dead-letter-exchange": "DLX", "x-dead-letter-routing-key": "work",
				"x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish", // or a cycle would drop the messages
			})
			r.exchange("DLX", "direct", nil)
			r.queue("work.dlq", "DLX", "work", delayQueue(5000, ""))
		},
		retry:   func(r *redrive, d *amqp.Delivery) { r.must(d.Reject(false)) },
		endings: []ending{(*redrive).faulted, (*redrive).cycled},
	},
}

// Messages pass a framework's retries, die, and are sent back, until they have died in each of its ways. After each
// move, the worker must get each of them once.
func TestARedrivenMessageReachesItsWorkerOnce(t *testing.T) {
	for _, name := range slices.Sorted(maps.Keys(frameworks)) {
		t.Run(name, func(t *testing.T) {
			nodetest.Simulate(t, func(t *testing.T) {
				t.Logf("-redrive-seed %d", *redriveSeed)
				f := frameworks[name]
				r := newRedrive(t)
				f.declare(r)
				for i := range redriven {
					r.must(r.ch.Publish("work", "work", true, false, amqp.Publishing{MessageId: fmt.Sprint(i)}))
				}
				for _, i := range r.random.Perm(2 * len(f.endings)) {
					for range r.random.IntN(3) {
						r.work(func(d *amqp.Delivery) { f.retry(r, d) })
					}
					for range 2 { // the second death follows a move directly, and so could look like a cycle
						r.sendBack(f.endings[i%len(f.endings)](r))
					}
				}
				r.work(func(d *amqp.Delivery) { r.must(d.Ack(false)) })
				time.Sleep(2 * workTTL) // any further copy would now be in a queue for dead letters
				for _, q := range getAs[[]api.Queue](t, r.node, "guest:guest", "/api/queues") {
					if q.Messages > 0 {
						t.Errorf("%s still has %d messages", q.Name, q.Messages)
					}
				}
			})
		})
	}
}

const (
	redriven = 3 // messages
	workTTL  = 20 * time.Second
)

type redrive struct {
	t      *testing.T
	node   *node.Node
	ch     *amqp.Channel
	random *rand.Rand
}

func newRedrive(t *testing.T) *redrive {
	n := start(t, settings(t, 1))
	ready(t, n)
	ch, err := dial(t, n).Channel()
	r := &redrive{t, n, ch, rand.New(rand.NewPCG(*redriveSeed, 0))}
	r.must(err)
	r.exchange("failures", "direct", nil)
	r.queue("dead", "failures", "dead", nil)
	r.queue("error", "failures", "error", nil)
	r.queue("held", "failures", "held", amqp.Table{
		"x-message-ttl": 1000, "x-dead-letter-exchange": "failures", "x-dead-letter-routing-key": "dead",
	})
	return r
}

func (r *redrive) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *redrive) exchange(name, kind string, args amqp.Table) {
	r.must(r.ch.ExchangeDeclare(name, kind, true, false, false, false, args))
}

func (r *redrive) queue(name, exchange, key string, args amqp.Table) {
	_, err := r.ch.QueueDeclare(name, true, false, false, false, args)
	r.must(err)
	r.must(r.ch.QueueBind(name, key, exchange, false, nil))
}

func (r *redrive) workQueue(exchangeType, key string, more amqp.Table) {
	args := amqp.Table{"x-queue-type": "quorum"}
	maps.Copy(args, more)
	r.exchange("work", exchangeType, nil)
	r.queue("work", "work", key, args)
	r.deadLetterTo("dead")
}

// deadLetterTo sets the policy of the work queue.
func (r *redrive) deadLetterTo(queue string) {
	const policy = `{"pattern":"^work$","apply-to":"queues","definition":
		{"delivery-limit":1,"message-ttl":%d,"dead-letter-exchange":"failures","dead-letter-routing-key":%q}}`
	if status, text := request(r.t, r.node, "guest:guest", "PUT", "/api/policies/%2F/work",
		fmt.Sprintf(policy, workTTL.Milliseconds(), queue)); status >= 300 {
		r.t.Fatal(text)
	}
}

func delayQueue(millis int64, next string) amqp.Table {
	return amqp.Table{
		"x-queue-type": "quorum", "x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish",
		"x-message-ttl": millis, "x-dead-letter-exchange": next,
	}
}

// delayLevels declares 28 levels, each of which delays by a power of two seconds if its digit of the routing key is 1.
func (r *redrive) delayLevels(format, delivery string) {
	next := delivery
	r.exchange(next, "topic", nil)
	for level := range 28 {
		name, higher := fmt.Sprintf(format, level), strings.Repeat("*.", 27-level)
		r.exchange(name, "topic", nil)
		r.queue(name, name, higher+"1.#", delayQueue(1000<<level, next))
		r.must(r.ch.ExchangeBind(next, higher+"0.#", name, false, nil))
		next = name
	}
}

func (r *redrive) delayKey() string {
	return strings.Join(strings.Split(fmt.Sprintf("%028b", 1+r.random.IntN(7)), ""), ".") + ".work"
}

// forward publishes a copy of a delivery with all its headers, and acknowledges the delivery.
func (r *redrive) forward(d *amqp.Delivery, exchange, key string, more amqp.Table) {
	headers := amqp.Table{}
	maps.Copy(headers, d.Headers)
	maps.Copy(headers, more)
	r.must(r.ch.Publish(exchange, key, true, false, amqp.Publishing{MessageId: d.MessageId, Headers: headers}))
	r.must(d.Ack(false))
}

// work takes every message from the work queue once, and then settles them.
func (r *redrive) work(settle func(*amqp.Delivery)) {
	r.t.Helper()
	var list []amqp.Delivery
	for end := time.Now().Add(workTTL / 2); len(list) < redriven; {
		d, ok, err := r.ch.Get("work", false)
		r.must(err)
		switch {
		case !ok && time.Now().After(end):
			r.t.Fatalf("the worker has got %d of %d messages", len(list), redriven)
		case !ok:
			time.Sleep(time.Second)
		case slices.ContainsFunc(list, func(x amqp.Delivery) bool { return x.MessageId == d.MessageId }):
			r.t.Fatalf("the worker has got message %s twice", d.MessageId)
		case d.Exchange == "failures" && d.RoutingKey != "error": // a retry with that route would skip the work queue
			r.t.Fatalf("message %s has kept the route of a dead letter", d.MessageId)
		default:
			list = append(list, d)
		}
	}
	for i := range list {
		settle(&list[i])
	}
}

func (r *redrive) rejected() (queue, reason string) {
	r.work(func(d *amqp.Delivery) { r.must(d.Reject(false)) })
	return "dead", "rejected"
}

func (r *redrive) exhausted() (queue, reason string) {
	for range 2 {
		r.work(func(d *amqp.Delivery) { r.must(d.Reject(true)) })
	}
	return "dead", "delivery_limit"
}

func (r *redrive) expired() (queue, reason string) {
	time.Sleep(workTTL + workTTL/2)
	return "dead", "expired"
}

// parked passes a dead-letter queue with a TTL. Unless a move ends the cycle, the second passage drops the messages.
func (r *redrive) parked() (queue, reason string) {
	r.deadLetterTo("held")
	defer r.deadLetterTo("dead")
	r.exhausted()
	time.Sleep(2 * time.Second)
	return "dead", "delivery_limit"
}

// cycled leaves the messages waiting for their route, because only a reject lets them pass the work or retry queue again.
func (r *redrive) cycled() (queue, reason string) {
	r.exhausted()
	time.Sleep(workTTL)
	if getAs[api.Queue](r.t, r.node, "guest:guest", "/api/queues/%2F/work").Messages > 0 {
		return "work", "delivery_limit"
	}
	return "work.dlq", "delivery_limit"
}

func (r *redrive) faulted() (queue, reason string) {
	r.work(func(d *amqp.Delivery) { r.forward(d, "failures", "error", nil) })
	return "error", ""
}

// sendBack moves the messages of a queue to the work queue, and checks the preview and the result.
func (r *redrive) sendBack(queue, reason string) {
	r.t.Helper()
	time.Sleep(time.Second)
	x := api.Move{Back: true}
	if reason == "" {
		x = api.Move{To: "work"}
	}
	want := []api.MovedTo{{Name: "work", Reason: reason, Messages: redriven}}
	for _, query := range []string{"?dry-run=true", ""} {
		got := moveAt(r.t, r.node, "/api/queues/%2F/"+queue+"/move"+query, x)
		if !slices.Equal(got.Queues, want) {
			r.t.Fatalf("the move of %s%s has the result %+v, want %+v", queue, query, got.Queues, want)
		}
		x.Preview = got.Preview
	}
}

func moveAt(t *testing.T, n *node.Node, path string, x api.Move) (moved api.Moved) {
	t.Helper()
	body, _ := json.Marshal(x)
	status, text := request(t, n, "guest:guest", "POST", path, string(body))
	if err := json.Unmarshal([]byte(text), &moved); err != nil || status != 200 {
		t.Fatalf("%s: %d %s", path, status, text)
	}
	return moved
}
