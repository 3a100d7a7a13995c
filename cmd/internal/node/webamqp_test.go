package node

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// webStream is the client's end of AMQP over WebSocket. It spreads each write over two messages, and
// fails the test unless each of the node's messages is of a moderate size and has whole frames.
type webStream struct {
	net.Conn
	t         *testing.T
	frameSize func(start []byte) int
	unread    bytes.Reader
}

func frameSize091(b []byte) int { return int(binary.BigEndian.Uint32(b[3:])) + 8 }

func frameSize10(b []byte) int {
	if bytes.HasPrefix(b, []byte("AMQP")) {
		return 8
	}
	return int(binary.BigEndian.Uint32(b))
}

func (w *webStream) Write(b []byte) (int, error) {
	for part := range slices.Chunk(b, len(b)/2+1) {
		if err := wsutil.WriteClientBinary(w.Conn, part); err != nil {
			return 0, err
		}
	}
	return len(b), nil
}

func (w *webStream) Read(b []byte) (int, error) {
	if w.unread.Len() == 0 {
		message, err := wsutil.ReadServerBinary(w.Conn)
		if err != nil {
			return 0, err
		}
		end := 0
		for end+8 <= len(message) {
			end += w.frameSize(message[end:])
		}
		if end != len(message) || end > 2*endpoint.WriteBytes {
			w.t.Errorf("a message has %d bytes, and its frames have %d", len(message), end)
		}
		w.unread.Reset(message)
	}
	return w.unread.Read(b)
}

// onWebAMQP runs a test for web-amqp and web-amqps. Pages from https://app.example may connect.
func onWebAMQP(t *testing.T, test func(frontEnd)) {
	onEveryTransport(t, "web-amqp", func(c *config.Config) {
		c.WebAMQP = c.AMQP
		c.WebAMQPS = c.AMQP
		c.WebOrigins = "https://app.example"
	}, test)
}

// upgrade returns a stream and its subprotocol.
func (f frontEnd) upgrade(target string, header http.Header, offers ...string) (*webStream, string, error) {
	nc, err := nodetest.Connect("tcp", address(f.node, f.Name))
	succeeds(f.t, err)
	f.t.Cleanup(func() { _ = nc.Close() })
	if f.TLS {
		nc = tls.Client(nc, f.secure)
	}
	to, err := url.Parse(target)
	succeeds(f.t, err)
	_, agreed, err := ws.Dialer{Protocols: offers, Header: ws.HandshakeHeaderHTTP(header)}.Upgrade(nc, to)
	return &webStream{Conn: nc, t: f.t, frameSize: frameSize091}, agreed.Protocol, err
}

func (f frontEnd) openWeb091(properties amqp.Table) (*amqp.Connection, *amqp.Channel) {
	stream, _, err := f.upgrade("ws://localhost/", nil)
	succeeds(f.t, err)
	conn, err := amqp.Open(stream, amqp.Config{
		SASL: []amqp.Authentication{&amqp.PlainAuth{Username: "guest", Password: "guest"}}, Vhost: "/", Properties: properties,
	})
	succeeds(f.t, err)
	channel, err := conn.Channel()
	succeeds(f.t, err)
	return conn, channel
}

func (f frontEnd) openWeb10(properties map[string]any) *amqp10.Conn {
	stream, _, err := f.upgrade("ws://localhost/ws", nil, "amqp")
	succeeds(f.t, err)
	stream.frameSize = frameSize10
	conn, err := amqp10.NewConn(f.t.Context(), stream, &amqp10.ConnOptions{
		SASLType: amqp10.SASLTypePlain("guest", "guest"), Properties: properties,
	})
	succeeds(f.t, err)
	return conn
}

func TestBothVersionsOfAMQPWorkOverWebSocket(t *testing.T) {
	onWebAMQP(t, func(f frontEnd) {
		t, ctx := f.t, f.t.Context()
		conn091, channel := f.openWeb091(nil)
		closed := conn091.NotifyClose(make(chan *amqp.Error, 1))
		conn10 := f.openWeb10(nil)
		links, err := conn10.NewSession(ctx, nil)
		succeeds(t, err)
		sender, err := links.NewSender(ctx, "there", nil)
		succeeds(t, err)
		receiver, err := links.NewReceiver(ctx, "back", nil)
		succeeds(t, err)
		for _, body := range [][]byte{[]byte("small"), bytes.Repeat([]byte("large"), 300_000)} {
			succeeds(t, sender.Send(ctx, amqp10.NewMessage(body), nil))
			there, _, err := channel.Get("there", true)
			succeeds(t, err, channel.Publish("", "back", false, false, amqp.Publishing{Body: there.Body}))
			back, err := receiver.Receive(ctx, nil)
			succeeds(t, err)
			succeeds(t, receiver.AcceptMessage(ctx, back))
			if !bytes.Equal(back.GetData(), body) {
				t.Errorf("%s: a body of %d bytes has changed, and has %d", f.Name, len(body), len(back.GetData()))
			}
		}
		f.shows("/api/connections", `"protocol":"Web AMQP 0-9-1"`, `"protocol":"Web AMQP 1-0"`, fmt.Sprint(`"ssl":`, f.TLS))
		f.shows("/api/health/checks/protocol-listener/"+f.Setting, `"ok"`)
		f.node.clients.CloseAll("maintenance")
		<-conn10.Done()
		f.expect(fmt.Sprint(<-closed), "maintenance")
		f.expect(fmt.Sprint(conn10.Err()), "maintenance")
	})
}

func TestAMQPOverWebSocketTakesThePathsAndSubprotocolsOfItsClients(t *testing.T) {
	onWebAMQP(t, func(f frontEnd) {
		for _, c := range []struct{ path, offers, want string }{
			{"/ws", "amqp", "amqp"},
			{"/", "binary AMQPWSB10 amqp", "AMQPWSB10"},
			{"/ws/amqp", "", ""},
		} {
			if _, got, err := f.upgrade("ws://localhost"+c.path, nil, strings.Fields(c.offers)...); got != c.want || err != nil {
				f.t.Errorf("%s: %+v: got %q, %v", f.Name, c, got, err)
			}
		}
	})
}

func TestOnlyLocalPagesLogInAsGuestOverAMQP(t *testing.T) {
	onWebAMQP(t, func(f frontEnd) {
		logsIn := func(host string, header http.Header, login amqp10.SASLType) bool {
			stream, _, err := f.upgrade("ws://"+host, header)
			succeeds(f.t, err)
			stream.frameSize = frameSize10
			conn, err := amqp10.NewConn(f.t.Context(), stream, &amqp10.ConnOptions{SASLType: login})
			if err == nil {
				succeeds(f.t, conn.Close())
			}
			return err == nil
		}
		for _, c := range []struct {
			host, header, value string
			local               bool
		}{
			{"localhost", "User-Agent", "no browser", true},
			{"127.0.0.1", "Origin", "http://localhost:3000", true},
			{"localhost", "Origin", "https://app.example", false},
			{"rebound.example", "Origin", "http://rebound.example", false},
			{"localhost", "X-Forwarded-For", "192.0.2.1", false},
		} {
			header := http.Header{c.header: {c.value}}
			guest := logsIn(c.host, header, amqp10.SASLTypePlain("guest", "guest"))
			anonymous := logsIn(c.host, header, amqp10.SASLTypeAnonymous())
			app := logsIn(c.host, header, amqp10.SASLTypePlain("app", "secret"))
			if guest != c.local || anonymous != c.local || !app {
				f.t.Errorf("%s: %+v: guest logs in: %v, an anonymous client: %v, app: %v", f.Name, c, guest, anonymous, app)
			}
			time.Sleep(time.Minute) // so that the limit on failed logins refuses nobody
		}
		_, _, err := f.upgrade("ws://localhost", http.Header{"Origin": {"https://other.example"}})
		f.expect(fmt.Sprint(err), "403")
	})
}

func TestWebSocketClientsAreNotToldAMQPAddresses(t *testing.T) {
	onWebAMQP(t, func(f frontEnd) {
		awaitSiteHosts(f.t, f.node, protocolAMQP, f.node)
		conn091, channel := f.openWeb091(amqp.Table{"x-session-id": f.Setting + "091"})
		status, _, err := channel.Get("amq.session", true)
		succeeds(f.t, err, conn091.Close())
		f.expect(fmt.Sprint(status.Headers), "x-session-state:new", "!"+address(f.node, protocolAMQP))

		conn10 := f.openWeb10(map[string]any{"x-session-id": f.Setting + "10"})
		f.expect(fmt.Sprint(conn10.Properties()), "x-session-state:new", "!x-session-hosts")
		succeeds(f.t, conn10.Close())
	})
}
