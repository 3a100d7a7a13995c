package node

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/amqp/v10"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// openAsSole opens an AMQP 1.0 connection as Qpid JMS does, and reports whether it was accepted.
func openAsSole(t *testing.T, n *Node) (net.Conn, bool) {
	t.Helper()
	c, err := nodetest.Connect("tcp", dial(t, n).RemoteAddr().String())
	succeed(t, err)
	t.Cleanup(func() { _ = c.Close() })
	succeed(t, c.SetDeadline(time.Now().Add(timeout)))
	open := &wire.Open{ContainerID: "billing", MaxFrameSize: 4096, DesiredCapabilities: []amqp10.Symbol{"sole-connection-for-container"}}
	_, err = c.Write(wire.AppendFrame([]byte(v10.Header), wire.TypeAMQP, 0, open))
	succeed(t, err)
	head := make([]byte, len(v10.Header)+8) // the protocol header and one frame header
	_, err = io.ReadFull(c, head)
	succeed(t, err)
	body := make([]byte, wire.FrameBytes(head[len(v10.Header):])-8)
	_, err = io.ReadFull(c, body)
	succeed(t, err)
	succeed(t, wire.Decode(body, open))
	_, failed := open.Properties.Get("amqp:connection-establishment-failed")
	return c, !failed
}

func TestAClientIDIsUniqueAcrossNodesAndFreeAfterALoss(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := trio(t)
		first, ok := openAsSole(t, nodes[0])
		if _, duplicate := openAsSole(t, nodes[1]); !ok || duplicate {
			t.Fatalf("accepted are the first connection: %v, and its duplicate: %v", ok, duplicate)
		}
		succeed(t, first.Close())
		if _, ok := openAsSole(t, nodes[1]); !ok {
			t.Fatal("the client is refused after its connection was lost")
		}
		stop(t, nodes[1])
		if _, ok := openAsSole(t, nodes[2]); !ok {
			t.Error("the client is refused after its node has stopped")
		}
	})
}
