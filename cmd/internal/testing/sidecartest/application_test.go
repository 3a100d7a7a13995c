package sidecartest

import (
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// application is an unchanged amqp091-go with one channel.
type application struct {
	*amqp.Channel
	s      *site
	conn   *amqp.Connection
	socket net.Conn
	closed chan *amqp.Error
}

func (s *site) application() *application { return s.applicationAt("guest:guest@"+s.address, nil) }

func (s *site) applicationAt(authority string, properties amqp.Table) *application {
	a := &application{s: s}
	var err error
	a.conn, err = amqp.DialConfig("amqp://"+authority, amqp.Config{Properties: properties, Dial: func(_, address string) (net.Conn, error) {
		a.socket = s.connect(address)
		return a.socket, nil
	}})
	s.must(err)
	a.closed = a.conn.NotifyClose(make(chan *amqp.Error, 1))
	a.Channel, err = a.conn.Channel()
	s.must(err)
	return a
}

func (a *application) declare(queues ...string) *application {
	for _, name := range queues {
		_, err := a.QueueDeclare(name, true, false, false, false, amqp.Table{"x-queue-type": "quorum"})
		a.s.must(err)
	}
	return a
}

func (a *application) lock(queue string) error {
	_, err := a.QueueDeclare(queue, false, false, true, false, nil)
	return err
}

// publish sends the numbers from first up to end, and waits for each confirm if the channel has them.
func (a *application) publish(queue string, first, end int) {
	for i := first; i < end; i++ {
		confirm, err := a.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{Body: []byte(strconv.Itoa(i))})
		a.s.must(err)
		if confirm != nil && !confirm.Wait() {
			a.s.Fatalf("message %d was not confirmed", i)
		}
	}
}

func (a *application) take(queue string) amqp.Delivery {
	d, found, err := a.Get(queue, false)
	if err != nil || !found {
		a.s.Fatalf("no message in %s: %v", queue, err)
	}
	return d
}

func (a *application) wantClosed(code int, text string) {
	a.s.Helper()
	select {
	case e := <-a.closed:
		if e == nil || e.Code != code || !strings.Contains(e.Reason, text) {
			a.s.Errorf("closed with %v, want %d and %q", e, code, text)
		}
	case <-time.After(nodetest.Timeout):
		a.s.Errorf("the connection is still open, want %d and %q", code, text)
	}
}

// wantNumbers checks that a queue has exactly the numbers from first up to end, in order.
func (s *site) wantNumbers(queue string, first, end int) {
	s.Helper()
	s.awaitQuiet()
	a := s.bystander()
	defer a.conn.Close()
	if got, want := a.drain(queue), numbers(first, end); !slices.Equal(got, want) {
		s.Errorf("%s has %v, want %v", queue, got, want)
	}
}

// bystander returns an application without a sidecar.
func (s *site) bystander() *application { return s.applicationAt("guest:guest@"+s.direct(), nil) }

func numbers(first, end int) (list []string) {
	for i := first; i < end; i++ {
		list = append(list, strconv.Itoa(i))
	}
	return list
}

// drain removes a queue's ready messages, and returns their bodies.
func (a *application) drain(queue string) (bodies []string) {
	for _, d := range a.takeAll(queue) {
		bodies = append(bodies, string(d.Body))
	}
	return bodies
}

func (a *application) takeAll(queue string) (all []amqp.Delivery) {
	q, err := a.QueueDeclarePassive(queue, true, false, false, false, nil)
	a.s.must(err)
	if q.Messages > 0 {
		deliveries, err := a.Consume(queue, "all", true, false, false, false, nil)
		a.s.must(err)
		for range q.Messages {
			all = append(all, a.next(deliveries))
		}
		a.s.must(a.Cancel("all", false))
	}
	return all
}

func (a *application) consume(queue string, autoAck bool) <-chan amqp.Delivery {
	deliveries, err := a.Consume(queue, "", autoAck, false, false, false, nil)
	a.s.must(err)
	return deliveries
}

func (a *application) next(deliveries <-chan amqp.Delivery) amqp.Delivery {
	a.s.Helper()
	select {
	case d, open := <-deliveries:
		if open {
			return d
		}
	case <-time.After(nodetest.Timeout):
	}
	a.s.Fatalf("no delivery; the connection is closed: %v", a.conn.IsClosed())
	return amqp.Delivery{}
}

func (a *application) wantOpen() {
	a.s.Helper()
	if err := a.ExchangeDeclarePassive("amq.direct", "direct", true, false, false, false, nil); err != nil {
		a.s.Fatalf("the channel is closed: %v", err)
	}
}
