package node

import (
	"crypto/x509"
	"net"
	"time"

	"github.com/understudy-mq/understudy/amqp"
	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/cmd/internal/access/login"
	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// clientPort returns the options with which a kind of listener is served.
func (n *Node) clientPort(kind api.ClientPort) amqp.Port {
	p := amqp.Port{Protocol: kind.Protocol}
	if n.cfg.UsesWebCertificate(kind) {
		p.TLS = n.webTLS
	} else if kind.TLS {
		p.TLS = n.clientTLS
	}
	web := &amqp.WebSocket{Origins: n.cfg.Origins()}
	switch kind.Protocol {
	case amqp.AMQP:
		if kind.WebSocket {
			p.Adjust = withoutHosts
		}
	case amqp.MQTT:
		web.Path = n.cfg.WebMQTTPath
		p.Adjust = n.adjustMQTT
	case amqp.STOMP:
		web.Path = n.cfg.WebSTOMPPath
		web.Text = n.cfg.WebSTOMPFrames == "text"
		p.Adjust = n.adjustSTOMP
	}
	if kind.WebSocket {
		p.WebSocket = web
	}
	return p
}

// withoutHosts keeps the nodes' AMQP addresses from WebSocket clients. One that adopted them could not reconnect.
func withoutHosts(o *endpoint.Options) {
	o.Hosts = func() []string { return nil }
	o.SiteHosts = func(bool) []string { return nil }
}

func (n *Node) adjustMQTT(o *endpoint.Options) {
	n.logins.Configure(o, amqp.MQTT)
	o.HandshakeTimeout = time.Duration(n.cfg.MQTTLoginTimeout * float64(time.Second))
	o.MQTT = n.o.Live.Now().MQTTOptions()
	o.MQTT.MappedVhost = func(cert *x509.Certificate, local net.Addr) (string, error) {
		return login.MappedVhost(n.groups.Parameter, cert, n.cfg.TLSLoginFrom, local)
	}
}

func (n *Node) adjustSTOMP(o *endpoint.Options) {
	n.logins.Configure(o, amqp.STOMP)
	o.HandshakeTimeout = time.Duration(n.cfg.STOMPLoginTimeout * float64(time.Second))
	o.STOMP = n.o.Live.Now().STOMPOptions()
}
