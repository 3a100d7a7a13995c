package events

import (
	"crypto/tls"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
)

var _ endpoint.Watcher = (*Hub)(nil)

// LoggedIn implements endpoint.Watcher.
func (h *Hub) LoggedIn(c endpoint.Info, refusal error) {
	if !h.WantsEvents() {
		return
	}
	headers := table("name", c.User[:min(len(c.User), 255)], "connection_name", c.Name, "connection_type", "network")
	if refusal == nil {
		h.event("user.authentication.success", headers, socket(&c))
		return
	}
	h.event("user.authentication.failure", headers, socket(&c), table("error", refusal.Error()))
}

// Opened implements endpoint.Watcher.
func (h *Hub) Opened(c endpoint.Info) {
	if !h.WantsEvents() {
		return
	}
	headers := table("type", "network", "user", c.User, actor, c.User, "vhost", c.Vhost, "connected_at", c.Since.UnixMilli(),
		"channel_max", int64(c.ChannelMax), "frame_max", int64(c.FrameMax), "timeout", int64(c.Heartbeat/time.Second))
	if c.Container != "" {
		headers = append(headers, table("container_id", c.Container)...)
	}
	h.event("connection.created", h.connection(&c), headers, socket(&c), security(c.TLS))
}

// Closed implements endpoint.Watcher.
func (h *Hub) Closed(c endpoint.Info) {
	if h.WantsEvents() {
		h.event("connection.closed", h.connection(&c))
	}
}

func (h *Hub) connection(c *endpoint.Info) message.Table {
	properties, _ := message.ParseTable(c.Properties) // the endpoint has encoded them
	t := table("name", c.Name, "pid", core.ProcessID(c.Name, 0), "node", h.o.Node, "client_properties", properties)
	if c.Title != "" && c.Container == "" {
		t = append(t, table("user_provided_name", c.Title)...)
	}
	return t
}

func socket(c *endpoint.Info) message.Table {
	host, port := erlangAddress(c.Local)
	peerHost, peerPort := erlangAddress(c.Peer)
	return table("host", host, "port", port, "peer_host", peerHost, "peer_port", peerPort,
		"protocol", api.ProtocolTerm(c.Protocol), "auth_mechanism", c.Mechanism, "ssl", c.TLS != nil)
}

// security returns the event fields that describe a connection's TLS. state is nil for a plain
// connection. Go names a cipher suite as a whole, so the fields for the key exchange and the hash
// are empty.
func security(state *tls.ConnectionState) message.Table {
	var protocol, cipher, subject, issuer, validity string
	if state != nil {
		protocol, cipher = strings.Replace(tls.VersionName(state.Version), "TLS ", "tlsv", 1), tls.CipherSuiteName(state.CipherSuite)
	}
	if state != nil && len(state.PeerCertificates) > 0 {
		c := state.PeerCertificates[0]
		subject, issuer = c.Subject.String(), c.Issuer.String()
		validity = c.NotBefore.UTC().Format(time.RFC3339) + " - " + c.NotAfter.UTC().Format(time.RFC3339)
	}
	return table("ssl_protocol", protocol, "ssl_cipher", cipher, "ssl_key_exchange", "", "ssl_hash", "",
		"peer_cert_subject", subject, "peer_cert_issuer", issuer, "peer_cert_validity", validity)
}
