package amqp_test

import (
	"bytes"
	"io"
	"net"
	"testing"
	"time"

	client "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp"
	"github.com/understudy-mq/understudy/core/coretest"
)

func TestASlowNoAckConsumerGetsWhatWasWrittenBeforeItsConnectionWasClosed(t *testing.T) {
	s, m, address := serve(t, func(o *amqp.Options) { o.Endpoint.CloseTimeout = 50 * time.Millisecond })
	counts := func() (ready, taken int) {
		m.mu.Lock()
		defer m.mu.Unlock()
		q := coretest.Queues(&m.machine.View, "/")[0]
		return int(q.Ready), int(q.Unacknowledged)
	}
	const n = 3000
	body := bytes.Repeat([]byte("m"), 4096)
	out := channel(t, dial(t, address))
	declare(t, out, "q")
	for range n {
		if err := out.Publish("", "q", false, false, client.Publishing{Body: body}); err != nil {
			t.Fatal(err)
		}
	}
	declare(t, out, "q") // its reply follows the publishes

	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = s.ServePort(t.Context(), l, amqp.Port{Protocol: amqp.STOMP}) }()
	slow, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer slow.Close()
	_ = slow.SetDeadline(time.Now().Add(timeout))
	_, _ = io.WriteString(slow, "CONNECT\nlogin:guest\npasscode:guest\n\n\x00SUBSCRIBE\ndestination:/amq/queue/q\n\n\x00")
	waitFor(t, func() bool { ready, _ := counts(); return ready < n })
	waitFor(t, func() bool { ready, taken := counts(); return ready+taken < n })
	s.CloseAll("test")
	waitFor(t, func() bool { _, taken := counts(); return s.Sockets() == 0 && taken == 0 })

	_, _ = io.WriteString(slow, "\n") // a closed socket answers this heartbeat with a reset
	input, _ := io.ReadAll(slow)
	received := bytes.Count(input, body)
	if ready, _ := counts(); received+ready < n || received == 0 || ready == 0 {
		t.Errorf("of %d messages the client has %d, and the queue %d", n, received, ready)
	}
}
