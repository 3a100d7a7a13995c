package harness

import (
	"bytes"
	"context"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"testing"
)

// resumesMin is reached by a program's round trips alone. The number of further reads, and so of cuts, depends on the
// host's speed.
const resumesMin = 5

// cutter is a proxy that cuts open connections in the middle of random reads.
type cutter struct {
	mu   sync.Mutex
	r    *rand.Rand
	cuts int
}

// BehindCutSidecar starts a sidecar whose connections to a node are cut at random. The result has the sidecar's
// address for AMQP, and the node's Admin and Data. The test fails if fewer than resumesMin connections were resumed.
func BehindCutSidecar(t testing.TB, n *Node) *Node {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	c := &cutter{r: rand.New(rand.NewPCG(1, 1))}
	go func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			go c.serve(client, n.AMQP)
		}
	}()
	sidecar := StartSidecar(t, l.Addr().String(), "--no-discovery")
	t.Cleanup(func() {
		metrics, err := sidecar.Metrics(context.Background())
		resumes := metrics["understudy_sidecar_resumes_total"]
		t.Logf("the sidecar has resumed %v connections", resumes)
		if resumes < resumesMin {
			t.Errorf("too few connections were resumed (%v)", err)
		}
	})
	return &Node{AMQP: sidecar.AMQP, Admin: n.Admin, Data: n.Data}
}

func (c *cutter) serve(client net.Conn, to string) {
	node, err := net.Dial("tcp", to)
	if err != nil {
		_ = client.Close()
		return
	}
	var open atomic.Bool
	go c.copy(node, client, &open)
	c.copy(client, node, &open)
}

// copy spares the handshake, because the pause after its failure is longer than some libraries' tests allow.
func (c *cutter) copy(to, from net.Conn, open *atomic.Bool) {
	const openOk = "\x00\x0a\x00\x29"
	b := make([]byte, 32<<10)
	carried := 0
	for n, err := from.Read(b); err == nil; n, err = from.Read(b) {
		passed, cut := n, false
		if open.Load() {
			passed, cut = c.decide(n, carried)
		}
		carried += n
		if _, err := to.Write(b[:passed]); err != nil || cut {
			break
		}
		open.CompareAndSwap(false, bytes.Contains(b[:n], []byte(openOk)))
	}
	_ = to.Close()
	_ = from.Close()
}

// decide returns how many of n bytes pass, and whether a cut follows them. Cuts become rarer, so that tests with
// much traffic end. They are also rarer for a connection that has carried many bytes, because a delivery starts again after a cut.
func (c *cutter) decide(n, carried int) (passed int, cut bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.r.IntN((12+c.cuts/25)*(1+carried>>16)) > 0 {
		return n, false
	}
	c.cuts++
	return min(c.r.IntN(2*n), n), true
}
