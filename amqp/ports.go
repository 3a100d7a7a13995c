package amqp

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/internal/mqtt"
	"github.com/understudy-mq/understudy/amqp/internal/stomp"
	"github.com/understudy-mq/understudy/amqp/internal/websocket"
	"github.com/understudy-mq/understudy/amqp/listener"
	v10 "github.com/understudy-mq/understudy/amqp/v10"
)

// The values of Port.Protocol.
const (
	AMQP  = "amqp"
	MQTT  = "mqtt"
	STOMP = "stomp"
)

// frontEnds are the protocols that have listeners of their own.
var frontEnds = map[string]struct {
	speak        speaker  // nil if the client's protocol header decides
	subprotocols []string // of WebSocket
}{
	AMQP: {subprotocols: []string{"amqp", "AMQPWSB10"}},
	MQTT: {
		subprotocols: []string{"mqtt", "mqttv3.1"},
		speak:        mqtt.New,
	},
	STOMP: {
		subprotocols: []string{"v12.stomp", "v11.stomp", "v10.stomp"},
		speak:        stomp.New,
	},
}

// Port says how the clients of a listener connect.
type Port struct {
	Protocol  string
	TLS       *tls.Config // nil for no TLS
	WebSocket *WebSocket  // nil for no WebSocket
	// Adjust changes a copy of Options.Endpoint for the listener's clients. It may be nil.
	Adjust func(*endpoint.Options)
}

// WebSocket configures a WebSocket listener.
type WebSocket struct {
	Path string // "" accepts every path
	// Origins are the origins whose pages may connect, in addition to the host of the request. An
	// element is SCHEME://HOST[:PORT] in lower case, whose host may begin with "*.", or "*" for all.
	Origins []string
	Text    bool // send valid UTF-8 in text messages
}

// servedPort is a Port with the options that its connections share.
type servedPort struct {
	Port
	mu             sync.Mutex
	base, adjusted *endpoint.Options
}

// options returns the server's current options, as the port adjusts them.
func (p *servedPort) options(base *endpoint.Options) *endpoint.Options {
	if p.Adjust == nil {
		return base
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.base != base {
		p.base = base
		p.adjusted = new(*base)
		p.Adjust(p.adjusted)
	}
	return p.adjusted
}

// openAMQP reads a client's protocol header, and returns its endpoint, or nil on failure.
func (s *Server) openAMQP(nc net.Conn, o *endpoint.Options, since time.Time) *endpoint.Conn {
	p, err := sniff(nc, since.Add(o.HandshakeTimeout))
	if err != nil {
		if input, ok := errors.AsType[headerError](err); ok {
			s.opts.Balancers.ExplainRefusal(nc, string(input))
		}
		s.opts.Logger.Debug("not an AMQP client", "peer", nc.RemoteAddr().String(), "error", err)
		return nil
	}
	// A refusal in AMQP 1.0 must follow an open, after which Qpid Proton never tries its next address.
	if (p.header == v10.Header || p.header == v10.HeaderSASL) && s.opts.TurnsAway != nil && s.opts.TurnsAway() {
		s.opts.Logger.Debug("turned an AMQP 1.0 client away, because this node serves no clients", "peer", nc.RemoteAddr().String())
		return nil
	}
	return endpoint.NewConn(nc, since, o, p.speak)
}

// open returns the endpoint of a client whose TLS handshake, if any, is complete, or nil on
// failure. The handshake's timeout runs from since.
func (s *Server) open(nc net.Conn, p *servedPort, o *endpoint.Options, since time.Time) *endpoint.Conn {
	if p.WebSocket != nil {
		if nc = s.upgrade(nc, p, since.Add(o.HandshakeTimeout)); nc == nil {
			return nil
		}
	}
	if p.Protocol == AMQP {
		return s.openAMQP(nc, o, since)
	}
	return endpoint.NewConn(nc, since, o, frontEnds[p.Protocol].speak)
}

// upgrade answers a client's WebSocket handshake, and returns the stream of its messages, or nil on failure.
func (s *Server) upgrade(nc net.Conn, p *servedPort, until time.Time) net.Conn {
	_ = nc.SetDeadline(until)
	upgraded, err := websocket.Upgrade(nc, websocket.Options{
		Path:         p.WebSocket.Path,
		Subprotocols: frontEnds[p.Protocol].subprotocols,
		Origins:      p.WebSocket.Origins,
		Strict:       p.Protocol == MQTT,
		Text:         p.WebSocket.Text,
	})
	if err != nil {
		level := slog.LevelInfo
		if listener.Abandoned(err) {
			level = slog.LevelDebug
		}
		s.opts.Logger.Log(context.Background(), level, "WebSocket handshake failed", "peer", nc.RemoteAddr().String(), "error", err)
		return nil
	}
	_ = nc.SetDeadline(time.Time{})
	return upgraded
}
