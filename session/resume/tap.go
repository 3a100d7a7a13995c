package resume

import (
	"encoding/binary"
	"net"
	"strings"
	"sync"

	amqp "github.com/rabbitmq/amqp091-go"
)

// The class and method ids of the AMQP 0-9-1 methods that are picked out of the server's frames.
const (
	methodOpenOk        = 10<<16 | 41
	methodClose         = 10<<16 | 50
	methodChannelOpenOk = 20<<16 | 11
	// inspectedBytes is the most bytes of each incoming frame's payload that are kept for inspection.
	inspectedBytes = 4 + 2 + 1 + 255
)

// tap wraps a client's socket to record details that amqp091-go hides: the hosts in
// connection.open-ok, the reason in a connection.close that directly follows it, and channel
// numbers.
type tap struct {
	net.Conn
	head    []byte // the current frame's header and up to inspectedBytes of its payload
	left    int    // bytes of the frame that are still to come
	mu      sync.Mutex
	hosts   []string
	refusal *amqp.Error
	channel uint16 // number of the channel that was opened last
}

// Read implements net.Conn.
func (t *tap) Read(b []byte) (int, error) {
	n, err := t.Conn.Read(b)
	t.inspect(b[:n])
	return n, err
}

const frameHeader = 7

func (t *tap) inspect(b []byte) {
	for len(b) > 0 {
		if t.left == 0 {
			k := min(frameHeader-len(t.head), len(b))
			t.head = append(t.head, b[:k]...)
			b = b[k:]
			if len(t.head) < frameHeader {
				return
			}
			t.left = int(binary.BigEndian.Uint32(t.head[3:])) + 1 // includes the frame-end octet
		}
		k := min(t.left, len(b))
		if kept := len(t.head); kept < frameHeader+inspectedBytes {
			t.head = append(t.head, b[:min(k, frameHeader+inspectedBytes-kept)]...)
		}
		t.left -= k
		b = b[k:]
		if t.left == 0 {
			t.frame(t.head)
			t.head = t.head[:0]
		}
	}
}

// frame parses the start of a frame, and records the details that the session needs.
func (t *tap) frame(f []byte) {
	if f[0] != 1 || len(f) < frameHeader+4 { // frame type 1 is a method
		return
	}
	channel := binary.BigEndian.Uint16(f[1:])
	method := binary.BigEndian.Uint32(f[frameHeader:])
	args := f[frameHeader+4:]
	if channel != 0 && method != methodChannelOpenOk {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	switch method {
	case methodChannelOpenOk:
		t.channel = channel
	case methodOpenOk:
		if text := shortString(args); text != "" {
			t.hosts = strings.Split(text, ",")
		}
	case methodClose:
		if len(args) > 2 {
			t.refusal = &amqp.Error{Code: int(binary.BigEndian.Uint16(args)), Reason: shortString(args[2:]), Server: true}
		}
	}
}

func shortString(b []byte) string {
	if len(b) == 0 || int(b[0]) >= len(b) {
		return ""
	}
	return string(b[1 : 1+int(b[0])])
}

// newest returns the number of the channel that was opened last.
func (t *tap) newest() uint16 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.channel
}

// heard returns the hosts that the server announced, and its reason for closing the connection.
func (t *tap) heard() (hosts []string, refusal *amqp.Error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.hosts, t.refusal
}
