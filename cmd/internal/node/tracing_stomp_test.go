package node

import (
	"net"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/internal/stomptest"
)

func TestAMessageIsTracedFromSTOMPToSTOMP(t *testing.T) {
	x := startTraced(t, func(c *config.Config) { c.STOMP = "127.0.0.1:0" })
	conn, err := net.Dial("tcp", address(x.n, "stomp"))
	succeeds(t, err)
	defer conn.Close()
	c := stomptest.On(conn)
	_, err = c.Connect()
	succeeds(t, err)
	succeeds(t, c.Do(stomptest.New("SUBSCRIBE", "destination:orders", "ack:client")))
	succeeds(t, c.Do(stomptest.Send("orders", "body", "traceparent:"+publishersParent)))
	m, err := c.Message()
	succeeds(t, err)
	succeeds(t, c.Do(stomptest.New("ACK", "id:"+m.Headers["ack"])))
	for _, s := range x.await("publish orders", "deliver orders", "ack orders") {
		if s.Trace != publishersTrace || m.Headers["traceparent"] != publishersParent {
			t.Errorf("the span %+v and the message %v, want the trace %s", s, m, publishersTrace)
		}
	}
}
