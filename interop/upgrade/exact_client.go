package upgrade

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/rawclient"
)

// exactClient speaks enough of amqp/sidecar/PROTOCOL.md to continue a session that another process has begun, which
// a sidecar cannot do. After an error, its methods do nothing.
type exactClient struct {
	frames *rawclient.Frames
	seen   []*rawclient.Event
	err    error
}

// The method ids of the extension.
const (
	methodHello   = 1
	methodReceipt = 3
)

// exactFrame returns a frame of the extension. A number below 128 is one byte.
func exactFrame(method uint32, fields ...byte) []byte {
	return rawclient.AppendFrame(nil, 1, 0, append(binary.BigEndian.AppendUint32(nil, 0xF000<<16|method), fields...))
}

// receipt returns a receipt for the replies to a session's setup, with a credit of 16 KiB.
func receipt() []byte {
	return exactFrame(methodReceipt, setupReplies, 0, 0, setupReplies, 0x80, 0x80, 0x01, 0, 0)
}

// dialExact asks for an exact session. Every attempt but the first is a resume.
func dialExact(n *harness.Node, session string, attempt, received byte) *exactClient {
	c := new(exactClient)
	c.frames, c.err = rawclient.DialBare(n.URL())
	if c.err == nil {
		_, c.err = c.frames.Login(n.URL(), nil)
	}
	resumes := min(attempt-1, 1)
	hello := append([]byte{byte(len(session))}, session...)
	hello = append(hello, attempt, 0, 0, 0, received, 0, 0, 0, 0, resumes)
	hello = append(hello, 2, 1, 's', 0, 0, 0, 0, 0, 0, 0) // the version, a secret, and no name
	c.send(call(0, "connection.tune-ok", 10, 1<<17), exactFrame(methodHello, hello...), call(0, "connection.open", unmoved))
	return c
}

func call(channel uint16, name string, arguments ...any) []byte {
	return rawclient.AppendCall(nil, channel, name, arguments...)
}

func publication(channel uint16, queue, body string) []byte {
	return rawclient.AppendContent(call(channel, "basic.publish", "", queue), channel, 1<<17, &rawclient.Properties{}, []byte(body))
}

func (c *exactClient) send(frames ...[]byte) *exactClient {
	for _, frame := range frames {
		if c.err == nil {
			c.err = c.frames.Write(frame)
		}
	}
	return c
}

// await reads up to the next method with the given name.
func (c *exactClient) await(name string) *exactClient {
	const framesExpected = 200 // the broker sends one every second, so a read never times out
	for c.err == nil {
		var e *rawclient.Event
		if e, c.err = c.frames.Next(); c.err != nil {
			break
		}
		c.seen = append(c.seen, e)
		if e.Name == name {
			break
		}
		if e.Name == "end" || len(c.seen) > framesExpected {
			c.err = fmt.Errorf("an exact session got no %s, but %v", name, c.seen)
		}
	}
	return c
}

// drop ends the connection without a close, and returns the client's error.
func (c *exactClient) drop() error {
	if c.frames == nil {
		return c.err
	}
	return errors.Join(c.err, c.frames.Close())
}

func (c *exactClient) close() error {
	return c.send(call(0, "connection.close", 200)).await("connection.close-ok").drop()
}
