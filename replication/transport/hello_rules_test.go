package transport

import (
	"bytes"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/facts"
)

// scriptedConn has all that a peer sends, and keeps the replies.
type scriptedConn struct {
	net.Conn
	in, out bytes.Buffer
}

func (c *scriptedConn) Read(b []byte) (int, error)  { return c.in.Read(b) }
func (c *scriptedConn) Write(b []byte) (int, error) { return c.out.Write(b) }
func (c *scriptedConn) SetDeadline(time.Time) error { return nil }
func (c *scriptedConn) RemoteAddr() net.Addr        { return &net.TCPAddr{} }

// greeting returns node 1, and a connection on which node 2 greets it after a prefix.
func greeting(prefix, situation string) (*Transport, *scriptedConn) {
	node, conn := &Transport{opts: newEnd(1).opts}, &scriptedConn{}
	h := Hello{From: 2, To: 1}
	f := Frame{Kind: kindHello, Payload: h.encode()}
	for word, v := range facts.Words(situation) {
		switch word {
		case "length":
			f.Payload = f.Payload[:v.Number()]
		case "kind":
			f.Kind = Kind(v.Number())
		case "undecided":
			node.opts.Admit = func(Hello) error { return ErrUndecided }
		default:
			f.Payload[map[string]int{"version": 0, "role": 1, "from": 10, "to": 18, "cluster-length": 19}[word]] = byte(v.Number())
		}
	}
	conn.in.WriteString(prefix)
	_ = writeFrame(&conn.in, f)
	return node, conn
}

func TestBothSidesRefuseAHelloThatIsMalformedOrMisdirected(t *testing.T) {
	table := facts.Table{
		"":                   "",
		"length=0":           "refused: empty handshake",
		"length=19":          "refused: truncated handshake",
		"version=2":          "refused: the peer uses protocol version 2...",
		"role=5":             "refused: malformed handshake",
		"cluster-length=1":   "refused: malformed handshake",
		"cluster-length=128": "refused: malformed handshake",
		"to=3":               "refused: this is node 1...",
		"from=0":             "refused: the peer ...",
		"from=1":             "refused: the peer ...",
		"kind=16":            "..." + errUnexpected.Error(),
		"undecided":          ErrUndecided.Error(),
	}
	table.Check(t, func(situation string) string {
		node, conn := greeting(magic, situation)
		_, _, err := node.receive(conn)
		reply, _ := newFrameReader(&conn.out).next()
		return facts.Result(facts.If((reply.Kind == kindRefusal) != errors.Is(err, ErrRefused), "wrong reply"), err)
	})
	table["from=3"] = "refused: the peer is node 3, not node 2"
	table.Check(t, func(situation string) string {
		node, conn := greeting("", situation)
		_, err := node.greet(conn, 2, roleBulk)
		return facts.Result(err)
	})
}

func TestANodeKeepsTheClusterFromWhichItHasReceivedData(t *testing.T) {
	facts.Table{
		"":                 "then new",
		"data=2":           "adopts old then old",
		"data=3":           "then new",
		"data=2 data=3":    "adopts old then old",
		"has-id data=2":    "then new",
		"disk-full data=2": "record the cluster's id: EOF then old",
	}.Check(t, func(situation string) (result string) {
		node := &Transport{opts: Options{ClusterID: func() string { return facts.If(strings.Contains(situation, "has-id"), "id") }}}
		node.opts.Adopt = func(id string) error {
			if strings.Contains(situation, "disk-full") {
				return io.EOF
			}
			result = facts.Result(result, "adopts", id)
			return nil
		}
		node.first.choose(&Hello{From: 2, Cluster: "old"}, true)
		for word, v := range facts.Words(situation) {
			if word == "data" {
				err := node.adoptClusterOf(v.Number())
				result = facts.Result(result, err)
			}
		}
		return facts.Result(result, "then", node.first.choose(&Hello{From: 2, Cluster: "new"}, true))
	})
}
