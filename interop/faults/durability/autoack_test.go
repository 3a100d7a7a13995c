package durability

import (
	"bytes"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// pausingConn records its input, and reads none while paused is locked.
type pausingConn struct {
	net.Conn
	paused sync.Mutex
	input  bytes.Buffer
}

func (c *pausingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.paused.Lock()
	defer c.paused.Unlock()
	c.input.Write(b[:n])
	return n, err
}

func TestAPausedAutoAckConsumerLosesNothingWithItsNode(t *testing.T) {
	const count = 200 // more than the client's socket holds, and less than both sockets do
	body := func(i int) []byte { return fmt.Appendf(nil, "<%d>%s", i, strings.Repeat("x", 1000)) }
	cluster := harness.Start(t, harness.Options{})
	n := cluster.Node(1)
	ch := channel(t, n.URL())
	_, err := ch.QueueDeclare("q", true, false, false, false, nil)
	must(t, err)
	for i := range count {
		confirm, err := ch.PublishWithDeferredConfirm("", "q", false, false, amqp.Publishing{Body: body(i)})
		if err != nil || !confirm.Wait() {
			t.Fatalf("message %d is not confirmed: %v", i, err)
		}
	}

	socket := &pausingConn{}
	conn, err := amqp.DialConfig(n.URL(), amqp.Config{Heartbeat: time.Minute, Dial: func(network, address string) (_ net.Conn, err error) {
		socket.Conn, err = net.Dial(network, address)
		return socket, err
	}})
	must(t, err)
	closed := conn.NotifyClose(make(chan *amqp.Error, 1))
	consuming, err := conn.Channel()
	must(t, err)
	socket.paused.Lock()
	_, err = consuming.Consume("q", "", true, false, false, true, nil)
	must(t, err)
	time.Sleep(2 * time.Second) // the node reports after a second; a slower one only makes the test weaker
	n.Kill9()
	_, _ = socket.Write([]byte("\x08\x00\x00\x00\x00\x00\x00\xce")) // a heartbeat, which resets the connection
	must(t, n.Start(), cluster.WaitReady(harness.Timeout))
	socket.paused.Unlock()
	<-closed

	socket.paused.Lock()
	defer socket.paused.Unlock()
	got := socket.input.Bytes()
	ch = channel(t, n.URL())
	for {
		m, found, err := ch.Get("q", true)
		must(t, err)
		if !found {
			break
		}
		got = append(got, m.Body...)
	}
	for i := range count {
		if !bytes.Contains(got, body(i)) {
			t.Fatalf("message %d is lost", i)
		}
	}
}
