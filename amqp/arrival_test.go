package amqp_test

import (
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/amqp"
	"github.com/understudy-mq/understudy/internal/crowd"
	"github.com/understudy-mq/understudy/internal/replay"
)

// silentClient counts the connections at which the server has begun to wait for input.
type silentClient struct {
	net.Conn
	awaited *atomic.Int32
}

func (c silentClient) AwaitInput() error {
	c.awaited.Add(1)
	return net.ErrClosed
}

func TestABusyNodeStartsNewConnectionsInPortions(t *testing.T) {
	const clients = 3 * crowd.Portion
	replay.Test(t, func(t *testing.T) {
		s := amqp.New(amqp.Options{Lap: func() (processors int) {
			time.Sleep(10 * time.Millisecond)
			return 1
		}})
		var awaited atomic.Int32
		for range clients {
			client, server := net.Pipe()
			_ = client.Close()
			s.Take(silentClient{server, &awaited})
		}
		synctest.Wait()
		atOnce := awaited.Load()
		time.Sleep(time.Second)
		if atOnce != crowd.Portion || awaited.Load() != clients {
			t.Errorf("%d connections have started at once, and %d in the end", atOnce, awaited.Load())
		}
	})
}
