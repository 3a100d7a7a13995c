package understudytest_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"go.uber.org/goleak"

	"github.com/understudy-mq/understudy/cmd/understudy/understudytest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func receive[T any](t *testing.T, from <-chan T) T {
	t.Helper()
	var value T
	open := false
	select {
	case value, open = <-from:
	case <-time.After(2 * time.Minute):
	}
	if !open {
		t.Fatalf("no %T has arrived", value)
	}
	return value
}

func TestOneConnectionSurvivesEveryFaultOfAPair(t *testing.T) {
	t.Parallel()
	p := understudytest.StartPair(t)
	conn, err := amqp.Dial(p.URL())
	check(t, err)
	defer conn.Close()
	blocked := conn.NotifyBlocked(make(chan amqp.Blocking, 16))
	ch, err := conn.Channel()
	check(t, err)
	q, err := ch.QueueDeclare("", false, false, true, false, nil)
	check(t, errors.Join(err, ch.Qos(1, 0, false)))
	deliveries, err := ch.Consume(q.Name, "", false, false, false, false, nil)
	check(t, err)
	publish := func(i int) { check(t, ch.Publish("", q.Name, false, false, amqp.Publishing{Body: fmt.Append(nil, i)})) }

	p.RaiseAlarm()
	publish(0)
	if !receive(t, blocked).Active {
		t.Error("the alarm has not blocked the publisher")
	}
	p.ClearAlarm()
	held := receive(t, deliveries)
	for i, fault := range []func(){p.KillNode, p.LoseSite, p.Repair, p.SwitchOver} {
		before := p.AdminURL()
		publish(i + 1)
		fault()
		if changesSite := i%2 == 1; changesSite && p.AdminURL() == before {
			t.Errorf("fault %d has not changed the site", i)
		}
		check(t, held.Ack(false))
		if held = receive(t, deliveries); string(held.Body) != fmt.Sprint(i+1) || held.Redelivered {
			t.Fatalf("after fault %d: message %s, redelivered %v", i, held.Body, held.Redelivered)
		}
	}
}
