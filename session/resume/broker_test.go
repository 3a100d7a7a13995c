package resume

import (
	"bufio"
	"crypto/tls"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"sync"
	"testing"
)

// broker is a minimal fake broker with empty queues. It records the channel of each consumer.
type broker struct {
	t  *testing.T
	l  net.Listener
	mu sync.Mutex
	// consumers maps consumer tags to channel numbers.
	consumers map[string]uint16
	open      map[net.Conn]bool
	refusals  []string // the reasons with which the next connections are refused
	serving   sync.WaitGroup
}

// startBroker starts a fake broker, with TLS if secure is not nil.
func startBroker(t *testing.T, secure *tls.Config) *broker {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	if secure != nil {
		l = tls.NewListener(l, secure)
	}
	b := &broker{t: t, l: l, consumers: map[string]uint16{}, open: map[net.Conn]bool{}}
	b.serving.Go(b.accept)
	t.Cleanup(func() {
		_ = l.Close()
		b.abort()
		b.serving.Wait()
	})
	return b
}

func (b *broker) accept() {
	for {
		c, err := b.l.Accept()
		if err != nil {
			return
		}
		b.mu.Lock()
		b.open[c] = true
		b.mu.Unlock()
		b.serving.Go(func() { b.serve(c) })
	}
}

// abort drops all connections without a close handshake, and forgets the consumers.
func (b *broker) abort() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for c := range b.open {
		_ = c.Close()
	}
	clear(b.open)
	clear(b.consumers)
}

// forcedClose returns a connection.close with the code 320.
func forcedClose(reason string) []byte {
	return methodFrame(0, 10, 50, slices.Concat([]byte{320 >> 8, 320 & 0xff}, short(reason), []byte{0, 0, 0, 0})...)
}

// closeAll closes all connections with a reason.
func (b *broker) closeAll(reason string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for c := range b.open {
		_, _ = c.Write(forcedClose(reason)) // the client may have left
	}
}

func (b *broker) refuseNext(reason string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.refusals = append(b.refusals, reason)
}

func (b *broker) answerOpen() []byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.refusals) == 0 {
		return methodFrame(0, 10, 41, 0)
	}
	reason := b.refusals[0]
	b.refusals = b.refusals[1:]
	return forcedClose(reason)
}

// channelOf returns the number of the channel on which a consumer is, 0 for none.
func (b *broker) channelOf(tag string) uint16 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.consumers[tag]
}

func short(s string) []byte { return append([]byte{byte(len(s))}, s...) }
func long(s string) []byte  { return append(binary.BigEndian.AppendUint32(nil, uint32(len(s))), s...) }

// serve answers every method of a connection until it ends.
func (b *broker) serve(c net.Conn) {
	in := bufio.NewReader(c)
	if _, err := in.Discard(8); err != nil { // the protocol header
		return
	}
	resumption := append(short("session_resumption"), 't', 1)
	capabilities := append(append(short("capabilities"), 'F'), long(string(resumption))...)
	start := append([]byte{0, 9}, long(string(capabilities))...)
	out := methodFrame(0, 10, 10, append(start, append(long("PLAIN"), long("en_US")...)...)...)
	for {
		if _, err := c.Write(out); err != nil {
			return
		}
		head := make([]byte, frameHeader)
		if _, err := io.ReadFull(in, head); err != nil {
			return
		}
		payload := make([]byte, binary.BigEndian.Uint32(head[3:])+1)
		if _, err := io.ReadFull(in, payload); err != nil {
			return
		}
		out = nil
		if head[0] == 1 {
			out = b.answer(binary.BigEndian.Uint16(head[1:]), binary.BigEndian.Uint32(payload), payload[4:])
		}
	}
}

// answer returns the frames that reply to a method.
func (b *broker) answer(channel uint16, method uint32, args []byte) []byte {
	switch method {
	case 10<<16 | 11: // start-ok
		return methodFrame(0, 10, 30, 2047>>8, 2047&0xff, 0, 2, 0, 0, 0, 0)
	case 10<<16 | 40:
		return b.answerOpen()
	case 20<<16 | 10:
		return methodFrame(channel, 20, 11, 0, 0, 0, 0)
	case 60<<16 | 20: // basic.consume: two reserved octets, then queue and tag
		tag := shortString(args[2+1+int(args[2]):])
		b.mu.Lock()
		b.consumers[tag] = channel
		b.mu.Unlock()
		return methodFrame(channel, 60, 21, short(tag)...)
	case 60<<16 | 70: // basic.get of the session's status, a message without a body
		got := methodFrame(channel, 60, 71, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0)
		content := []byte{2, byte(channel >> 8), byte(channel), 0, 0, 0, 14, 0, 60, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xCE}
		return append(got, content...)
	case 10<<16 | 50, 20<<16 | 40, 60<<16 | 10: // connection.close, channel.close, basic.qos
		return methodFrame(channel, uint16(method>>16), uint16(method)+1)
	}
	return nil
}
