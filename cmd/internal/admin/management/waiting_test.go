package management_test

import (
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/limits"
)

func TestAQueueNamesTheLimitWhileItsDeadLettersAreHeldBack(t *testing.T) {
	t.Parallel()
	n := start(t, settings(t, 1))
	ready(t, n)
	adminCall(t, n, "PUT", "/api/users/tenant", `{"password":"secret","tags":""}`, 201)
	furnishCostly(t, n, "v")
	ch := must(inVhost(t, n, "v").Channel())(t)
	must(ch.QueueDeclare("short", true, false, false, false, amqp.Table{"x-max-length": 0, "x-dead-letter-exchange": "mine.costly"}))(t)
	if err := ch.Publish("", "short", false, false, amqp.Publishing{Headers: amqp.Table{"s": strings.Repeat("x", 50_000)}}); err != nil {
		t.Fatal(err)
	}
	waiting := func() string { return getAs[api.Queue](t, n, "guest:guest", "/api/queues/v/short").Waiting }
	eventually(t, "the queue names the limit", func() bool { return waiting() == limits.DeadLetterWork.Reason() })
	must(ch.QueuePurge("short", false))(t)
	if reason := waiting(); reason != "" {
		t.Errorf("after a purge the queue still waits: %s", reason)
	}
}
