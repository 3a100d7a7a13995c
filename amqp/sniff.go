package amqp

import (
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/v091"
	"github.com/understudy-mq/understudy/amqp/v10"
)

// lingerTimeout is how long a refused peer has to read the answer.
const lingerTimeout = time.Second

// speaker makes what a connection speaks.
type speaker func(*endpoint.Conn, *endpoint.Options) endpoint.Protocol

// protocol is one that is spoken here, by the header that its clients begin with. All headers are
// equally long.
type protocol struct {
	header string
	speak  speaker
}

var protocols = []protocol{
	{v091.Header, v091.New}, {v091.HeaderOld, v091.New}, {v10.HeaderSASL, v10.NewSASL}, {v10.Header, v10.New},
}

// sniff reads a connection's protocol header, and answers what it is for. Anything that no header
// begins with is answered, as soon as that is clear, with the one of AMQP 0-9-1; the error says
// what came.
func sniff(c net.Conn, protocols []protocol, until time.Time) (speaker, error) {
	_ = c.SetDeadline(until)
	var b [len(v091.Header)]byte
	for n := 0; ; {
		k, err := c.Read(b[n:])
		n += k
		at := slices.IndexFunc(protocols, func(p protocol) bool { return strings.HasPrefix(p.header, string(b[:n])) })
		if at < 0 {
			refuse(c)
			return nil, fmt.Errorf("protocol header begins with %q", b[:n])
		}
		if n == len(b) {
			return protocols[at].speak, c.SetDeadline(time.Time{})
		}
		if err != nil {
			return nil, fmt.Errorf("after %d bytes of the protocol header: %w", n, err)
		}
	}
}

// refuse answers with our header and lets the peer read it: to close with its octets unread would
// reset the connection.
func refuse(c net.Conn) {
	_ = c.SetDeadline(time.Now().Add(lingerTimeout))
	if _, err := io.WriteString(c, v091.Header); err != nil {
		return
	}
	if w, ok := c.(interface{ CloseWrite() error }); ok && w.CloseWrite() == nil {
		_, _ = io.Copy(io.Discard, c)
	}
}
