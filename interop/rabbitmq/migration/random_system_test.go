//go:build interop

package migration

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// This file has the applications of a random system, which runs in one vhost.

// queueKind is a way of declaring and reading a queue.
type queueKind struct {
	arguments                    amqp.Table
	autoDelete, exclusive, polls bool
	risky                        bool // the check may name it
}

var queueKinds = []queueKind{
	{},
	{},
	{exclusive: true},
	{exclusive: true},
	{arguments: amqp.Table{"x-queue-type": "quorum"}},
	{arguments: amqp.Table{"x-max-priority": 3}},
	{arguments: amqp.Table{"x-max-length": 5000, "x-overflow": "reject-publish"}},
	{arguments: amqp.Table{"x-message-ttl": 600_000}},
	{risky: true, arguments: amqp.Table{"x-max-length": 2}},
	{risky: true, arguments: amqp.Table{"x-message-ttl": 0}},
	{risky: true, arguments: amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": 0}},
	{risky: true, arguments: amqp.Table{"x-single-active-consumer": true}},
	{risky: true, autoDelete: true},
	{risky: true, polls: true},
}

// link is a binding of a queue.
type link struct{ exchange, key string }

// reader is an application with one queue.
type reader struct {
	queueKind
	name  string
	links map[link]bool
	uri   string
	conn  *amqp.Connection
	ch    *amqp.Channel
	ended chan struct{}
}

// system is a set of applications. Its methods are for one goroutine.
type system struct {
	user, vhost string
	brokers     [2]string // the hosts; they are equal in the control
	admins      []*harness.Node
	readers     map[string]*reader
	deleted     []string // the queues that a deployment has removed from RabbitMQ
	generation  int

	mu       sync.Mutex
	got      map[string][]string // the key and the body of each message, by the application
	failures map[string]error
}

func (s *system) uri(broker int) string {
	return fmt.Sprintf("amqp://%s:%[1]s@%s/%s", s.user, s.brokers[broker], s.vhost)
}

func (s *system) note(application, message string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if message != "" {
		s.got[application] = append(s.got[application], message)
	}
	if err != nil {
		s.failures[application] = err
	}
}

// results returns each application's messages, and its failure.
func (s *system) results() map[string]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[string]string{}
	for application, messages := range s.got {
		all[application] = fmt.Sprint(slices.Sorted(slices.Values(messages)))
	}
	for application, err := range s.failures {
		all[application] += err.Error()
	}
	return all
}

func (r *reader) stop() {
	if r.conn != nil {
		_ = r.conn.Close() // the broker may have closed it
		<-r.ended
		r.conn = nil
	}
}

// start stops a reader, and starts it at a broker. It declares its queue and its bindings, as frameworks do.
func (s *system) start(r *reader, broker int) (err error) {
	r.stop()
	r.uri = s.uri(broker)
	if r.conn, err = amqp.Dial(r.uri); err != nil {
		return err
	}
	r.ended = make(chan struct{})
	var in <-chan amqp.Delivery
	if r.ch, err = r.conn.Channel(); err == nil {
		in, err = s.subscribe(r)
	}
	if err != nil {
		close(r.ended)
		return fmt.Errorf("%s: %w", r.name, err)
	}
	go s.read(r.name, r.ch, in, !r.exclusive, r.ended)
	return nil
}

// queue returns the name of a reader's queue. Each process of a subscriber has another.
func (s *system) queue(r *reader) string {
	if r.exclusive {
		return fmt.Sprintf("%s.%s", r.name, strings.ReplaceAll(r.conn.LocalAddr().String(), ":", "."))
	}
	return r.name
}

func (s *system) subscribe(r *reader) (<-chan amqp.Delivery, error) {
	_, err := r.ch.QueueDeclare(s.queue(r), !r.exclusive, r.autoDelete, r.exclusive, false, r.arguments)
	for l := range r.links {
		err = errors.Join(err, r.ch.QueueBind(s.queue(r), l.key, l.exchange, false, nil))
	}
	if err != nil || r.polls {
		return nil, err
	}
	return r.ch.Consume(s.queue(r), "", true, false, false, false, nil)
}

// read records messages, and polls if it has no deliveries. It answers requests, and retries some jobs as Celery does.
func (s *system) read(name string, ch *amqp.Channel, in <-chan amqp.Delivery, retries bool, ended chan<- struct{}) {
	defer close(ended)
	for {
		var d amqp.Delivery
		var ok bool
		if in != nil {
			d, ok = <-in
		} else if d, ok, _ = ch.Get(name, true); !ok && !ch.IsClosed() {
			time.Sleep(200 * time.Millisecond)
			continue
		}
		if !ok {
			return
		}
		var err error
		switch verb, rest, _ := strings.Cut(string(d.Body), " "); {
		case verb == "retried" && rest[:strings.Index(rest, " ")] != name: // a single broker routes a retry to other queues too
			continue
		case verb == "call":
			err = ch.Publish("app.replies", rest, false, false, amqp.Publishing{Body: d.Body})
		case verb == "retry" && retries:
			err = ch.Publish(d.Exchange, d.RoutingKey, false, false, amqp.Publishing{Body: []byte("retried " + name + " " + rest)})
		}
		s.note(name, d.RoutingKey+" "+string(d.Body), err)
	}
}

// call binds a new reply queue, names its key only in a request's body, and waits for the reply.
func (s *system) call(broker int) error {
	s.generation++
	key := fmt.Sprint("caller", s.generation)
	return connected(s.uri(broker), func(ch *amqp.Channel) error {
		_, err := ch.QueueDeclare("app."+key, false, false, true, false, nil)
		if err := errors.Join(err, ch.QueueBind("app."+key, key, "app.replies", false, nil)); err != nil {
			return err
		}
		in, err := ch.Consume("app."+key, "", true, false, false, false, nil)
		if err := errors.Join(err, publish(ch, "app.calls", "", amqp.Publishing{Body: []byte("call " + key)})); err != nil {
			return err
		}
		d, err := receive(in)
		s.note("caller", string(d.Body), err)
		return nil
	})
}

// awaitBindings waits until both brokers route to the queues that are not excepted as the readers have asked.
func (s *system) awaitBindings(except map[string]bool) error {
	want, checked := map[string]bool{}, map[string]bool{}
	for _, r := range s.readers {
		checked[s.queue(r)] = !except[r.name]
		for l := range r.links {
			want[fmt.Sprint(s.queue(r), l)] = !except[r.name]
		}
	}
	return harness.Await(harness.Timeout, func(ctx context.Context) error {
		for _, admin := range s.admins {
			var rows []struct {
				Source, Destination string
				Key                 string `json:"routing_key"`
			}
			text, err := admin.Do(ctx, "GET", "/api/bindings/"+s.vhost, nil)
			if err := errors.Join(err, json.Unmarshal(text, &rows)); err != nil {
				return err
			}
			missing := maps.Clone(want)
			for _, row := range rows {
				queue := row.Destination[max(strings.Index(row.Destination, "app."), 0):] // without the prefix of a proxy
				binding := fmt.Sprint(queue, link{row.Source, row.Key})
				delete(missing, binding)
				if checked[queue] && strings.HasPrefix(row.Source, "app.") && !want[binding] {
					return fmt.Errorf("%s has the binding %s", admin.Admin, binding)
				}
			}
			maps.DeleteFunc(missing, func(_ string, needed bool) bool { return !needed })
			if len(missing) > 0 {
				return fmt.Errorf("%s lacks the bindings %v", admin.Admin, missing)
			}
		}
		time.Sleep(100 * time.Millisecond)
		return nil
	})
}
