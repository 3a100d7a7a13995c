package endpoint

import (
	"bytes"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/session"
)

const toyTokenBytes = 60_000

// tokenReceiver takes frames of toyTokenBytes. Those that begin with 't' are tokens, and checking
// one takes a millisecond.
type tokenReceiver struct {
	toyReceiver
	checking, checked *atomic.Int32
	t                 *testing.T
}

func (r *tokenReceiver) MayHoldSecret(b []byte) bool { return b[0] == 't' }

func (r *tokenReceiver) FrameSize(b []byte) (octets, limit int) {
	return min(len(b), 1) * toyTokenBytes, toyTokenBytes
}

func (r *tokenReceiver) Input(b []byte) int {
	if len(b) < toyTokenBytes {
		return 0
	}
	if b[0] == 't' {
		if n := r.checking.Add(1); n > secretsAtOnce {
			r.t.Errorf("%d tokens are in memory at once", n)
		}
		time.Sleep(time.Millisecond)
		r.checking.Add(-1)
	}
	r.checked.Add(1)
	return toyTokenBytes
}

// elsewhere is a connection with another address than a pipe has.
type elsewhere struct{ net.Conn }

func (elsewhere) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1)} }

// tokenClients returns n client connections to one node, and a counter of the frames that the node
// has processed from them. The first client has an address of its own.
func tokenClients(t *testing.T, n int) (clients []net.Conn, checked *atomic.Int32) {
	opts, checking := &Options{}, new(atomic.Int32)
	opts.EnsureDefaults()
	checked = new(atomic.Int32)
	for i := range n {
		client, server := net.Pipe()
		if i == 0 {
			server = elsewhere{server}
		}
		conn := NewConn(server, time.Now(), opts, func(c *Conn, _ *Options) Protocol {
			receiver := &tokenReceiver{toyReceiver: toyReceiver{c: c}, checking: checking, checked: checked, t: t}
			return Protocol{Receiver: receiver, Sender: &silentSender{}, Close: func(*session.Error) any { return "Q" }}
		})
		served := make(chan struct{})
		go func() {
			defer close(served)
			conn.Serve(func() {})
		}()
		t.Cleanup(func() {
			_ = client.Close()
			<-served
		})
		clients = append(clients, client)
	}
	return clients, checked
}

func sendLater(c net.Conn, first byte, n int) {
	go func() { _, _ = c.Write(bytes.Repeat([]byte{first}, n)) }()
}

func TestFewLargeTokensAreReadAtOnce(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		clients, checked := tokenClients(t, 10*secretsAtOnce)
		for round := 1; round <= 2; round++ { // a login, and then a refresh
			for _, c := range clients {
				sendLater(c, 't', toyTokenBytes)
			}
			time.Sleep(secretHold / 2)
			if got := int(checked.Load()); got != round*len(clients) {
				t.Fatalf("round %d: %d tokens were checked", round, got)
			}
		}
	})
}

func TestClientsThatStopWithinATokenDelayOnlyOtherTokensAndOnlyBriefly(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		clients, checked := tokenClients(t, 10*secretsAtOnce)
		for _, c := range clients[2:] {
			sendLater(c, 't', 100)
		}
		synctest.Wait()
		sendLater(clients[0], 't', toyTokenBytes)
		sendLater(clients[1], 'm', toyTokenBytes)
		time.Sleep(secretHold / 2)
		if got := checked.Load(); got != 1 {
			t.Errorf("%d frames were taken, want only the message", got)
		}
		time.Sleep(secretHold)
		if got := checked.Load(); got != 2 {
			t.Errorf("%d frames were taken, want the token too", got)
		}
	})
}
