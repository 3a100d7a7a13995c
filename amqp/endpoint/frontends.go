package endpoint

import (
	"cmp"
	"crypto/x509"
	"net"
	"time"

	"github.com/understudy-mq/understudy/amqp/sasl"
)

// MQTTOptions configure MQTT connections.
type MQTTOptions struct {
	Logins
	Vhost    string // for clients whose vhost is not chosen in another way
	Exchange string // the topic exchange of all publishes and subscriptions
	Prefetch uint16 // maximum unacknowledged deliveries of a client; at least 1

	IgnoreRetain bool // no message is stored as retained

	SessionExpiryMax time.Duration // also the expiry of a persistent session before MQTT 5.0
	QueueType        string        // of persistent sessions: "classic" or "quorum"
	TopicAliasMax    uint16        // 0 turns topic aliases off
	ConnectBytesMax  int           // maximum size of a packet before the login
	PacketBytesMax   int           // maximum size of a packet after the login

	// KeepUnauthorized keeps a client connected after a publish or subscription that its permissions
	// do not allow.
	KeepUnauthorized bool
	// IgnoreColons takes a user name literally, and not as VHOST:USER.
	IgnoreColons bool
	// MappedVhost returns the vhost that global parameters assign to the certificate of a login, which
	// may be nil, or else to the listener's port. It returns "" if they assign none.
	MappedVhost func(cert *x509.Certificate, local net.Addr) (string, error)
}

// DefaultMQTT returns RabbitMQ's defaults.
func DefaultMQTT() *MQTTOptions {
	return &MQTTOptions{
		Logins:           Logins{AnonymousUser: "guest", AnonymousPassword: "guest"},
		Vhost:            "/",
		Exchange:         "amq.topic",
		Prefetch:         10,
		SessionExpiryMax: 24 * time.Hour,
		QueueType:        "classic",
		TopicAliasMax:    16,
		ConnectBytesMax:  64 << 10,
		PacketBytesMax:   16 << 20,
		MappedVhost:      func(*x509.Certificate, net.Addr) (string, error) { return "", nil },
	}
}

// STOMPOptions configure STOMP connections.
type STOMPOptions struct {
	Logins
	Vhost           string // for clients that send no host header
	TopicExchange   string // the exchange of /topic destinations
	NackRequeue     bool   // the default of NACK's requeue header
	ImplicitConnect bool   // a first frame other than CONNECT logs in without credentials
	HideServerInfo  bool   // CONNECTED has no server header
	TrailingLF      bool   // a line feed follows each frame
	FrameBytesMax   int
}

// DefaultSTOMP returns RabbitMQ's defaults.
func DefaultSTOMP() *STOMPOptions {
	return &STOMPOptions{
		Logins:        Logins{AnonymousUser: "guest", AnonymousPassword: "guest"},
		Vhost:         "/",
		TopicExchange: "amq.topic",
		NackRequeue:   true,
		TrailingLF:    true,
		FrameBytesMax: 4 << 20,
	}
}

// Logins says how a protocol without SASL logs in the clients that send no credentials.
type Logins struct {
	Certificate       bool   // a verified client certificate names the user
	AnonymousUser     string // "" refuses anonymous clients
	AnonymousPassword string
}

// Implied returns the credentials of a client that has sent none, or false if the client must be
// refused. certified is the result of Conn.Certified.
func (l Logins) Implied(certified bool) (sasl.Credentials, bool) {
	if l.Certificate && certified {
		return sasl.Credentials{External: true, Mechanism: sasl.External}, true
	}
	return sasl.Credentials{User: l.AnonymousUser, Password: l.AnonymousPassword, Mechanism: sasl.Anonymous}, l.AnonymousUser != ""
}

// MappedVhost returns the vhost that global parameters assign to an MQTT client that logs in with
// the given credentials, or "" if they assign none.
func (c *Conn) MappedVhost(with sasl.Credentials) (string, error) {
	var cert *x509.Certificate
	if with.External {
		cert = c.certificate()
	}
	return c.opts.MQTT.MappedVhost(cert, c.nc.LocalAddr())
}

// tunnel is a WebSocket connection.
type tunnel interface {
	// Transport returns the TCP or TLS connection that carries the WebSocket frames.
	Transport() net.Conn
}

// WebSocket reports whether the client uses WebSocket, where each Write becomes one message.
func (c *Conn) WebSocket() bool {
	_, ok := c.nc.(tunnel)
	return ok
}

// transport returns the connection's TCP or TLS connection.
func (c *Conn) transport() net.Conn {
	if t, ok := c.nc.(tunnel); ok {
		return t.Transport()
	}
	return c.nc
}

// protocolName returns the protocol for listings. negotiated includes the version, and is empty
// until that is known.
func (c *Conn) protocolName(negotiated string) string {
	name := cmp.Or(negotiated, c.protocol.Name)
	if c.WebSocket() {
		return "Web " + name
	}
	return name
}
