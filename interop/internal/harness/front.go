package harness

import (
	"bufio"
	"encoding/binary"
	"net"
	"time"
)

// With a proxy for each pair of nodes, every node has its own addresses for the others. A snapshot
// carries its sender's addresses, so after a move a cut would hit the wrong connections. A front is
// one proxy before a node, which all others dial. It finds the dialler's id in the handshake.

// diallerOffset is where the dialler's id is: after the magic, a frame's prefix and three bytes.
const diallerOffset = 8 + 17 + 3

// startFronts starts one TCP proxy in front of each initial member, through which its peers reach
// it.
func (c *Cluster) startFronts() {
	for _, n := range c.Members() {
		p, err := startRouter(n.Peer, func(near net.Conn) (net.Conn, *gate, *gate) {
			in := bufio.NewReader(near)
			_ = near.SetReadDeadline(time.Now().Add(5 * time.Second))
			head, err := in.Peek(diallerOffset + 8)
			if _ = near.SetReadDeadline(time.Time{}); err != nil {
				return nil, nil, nil
			}
			from := int(binary.BigEndian.Uint64(head[diallerOffset:]))
			return peeked{near, in}, c.gates[pair{from, n.ID}], c.gates[pair{n.ID, from}]
		})
		if err != nil {
			c.t.Fatal(err)
		}
		c.proxies[pair{0, n.ID}] = p
	}
}

// peeked is a connection whose first bytes are in a buffer.
type peeked struct {
	net.Conn
	in *bufio.Reader
}

func (p peeked) Read(b []byte) (int, error) { return p.in.Read(b) }
