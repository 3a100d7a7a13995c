package amqp

import (
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	v091 "github.com/understudy-mq/understudy/amqp/v091"
	v10 "github.com/understudy-mq/understudy/amqp/v10"
)

// lingerTimeout is how long a refused peer has to read the answer.
const lingerTimeout = time.Second

// speaker creates the protocol handlers of a connection.
type speaker func(*endpoint.Conn, *endpoint.Options) endpoint.Protocol

// protocol is a supported protocol, identified by its protocol header. All headers have the same
// length.
type protocol struct {
	header string
	speak  speaker
}

var protocols = []protocol{
	{v091.Header, v091.New}, {v091.HeaderOld, v091.New}, {v10.HeaderSASL, v10.NewSASL}, {v10.Header, v10.New},
}

// headerError holds the first bytes of a connection, which match no supported protocol.
type headerError string

func (e headerError) Error() string { return fmt.Sprintf("protocol header begins with %q", string(e)) }

// sniff reads a connection's protocol header and returns the matching protocol. As soon as the
// input cannot be a supported header, it replies with the header of AMQP 0-9-1 and returns an error
// that quotes the input.
func sniff(c net.Conn, until time.Time) (*protocol, error) {
	_ = c.SetDeadline(until)
	var b [len(v091.Header)]byte
	for n := 0; ; {
		k, err := c.Read(b[n:])
		n += k
		at := slices.IndexFunc(protocols, func(p protocol) bool { return strings.HasPrefix(p.header, string(b[:n])) })
		if at < 0 {
			refuse(c)
			return nil, headerError(b[:n])
		}
		if n == len(b) {
			return &protocols[at], c.SetDeadline(time.Time{})
		}
		if err != nil {
			return nil, fmt.Errorf("after %d bytes of the protocol header: %w", n, err)
		}
	}
}

// refuse sends the AMQP 0-9-1 header and drains the peer's input. Closing with unread input would
// reset the connection before the peer could read the reply.
func refuse(c net.Conn) {
	_ = c.SetDeadline(time.Now().Add(lingerTimeout))
	if _, err := io.WriteString(c, v091.Header); err != nil {
		return
	}
	if w, ok := c.(interface{ CloseWrite() error }); ok && w.CloseWrite() == nil {
		_, _ = io.Copy(io.Discard, c)
	}
}
