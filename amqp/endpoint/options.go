package endpoint

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"log/slog"
	"math"
	"net"
	"time"

	"github.com/understudy-mq/understudy/amqp/sasl"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/crowd"
	"github.com/understudy-mq/understudy/internal/fair"
	"github.com/understudy-mq/understudy/session"
	"github.com/understudy-mq/understudy/session/auth"
)

// Session is the part of *session.Session that an endpoint uses.
type Session interface {
	Do(entry.Addressed)
	Publish(channel uint16, mandatory, inPieces bool, rec *message.Record)
	// Presettled declares that the client awaits no outcome of the next publish.
	Presettled()
	// Fragment encodes a piece of a large message body, before its Publish.
	Fragment(channel uint16, piece []byte)
	// FragmentOf is Fragment for a piece that consists of several slices.
	FragmentOf(channel uint16, pieces [][]byte)
	Settle(channel uint16, outcome entry.Outcome, multiple bool, first, last uint64)
	Flush() error
	FlushLater() error
	Written(channel uint16, tag uint64) error
	// Progress reports that a stream's consumer has settled all messages before offset.
	Progress(channel uint16, consumer string, offset uint64)
	// Note reports the rest of its news.
	Note(*entry.ReaderNote)
	Content(*session.Event) (record []byte, parts [][]byte, err error)
	// Read returns a reader for the stream consumer that the event, a core.EffectReading, starts.
	Read(*session.Event) session.Reader
	// Impersonates reports whether the user may publish with another user's user-id.
	Impersonates() bool
	// Forbids returns why the user may not publish a message, or "" if the user may.
	Forbids(rec *message.Record) string
	// PublishKnown is Publish with a deduplication id. first marks a message that is not a resend.
	PublishKnown(channel uint16, inPieces bool, rec *message.Record, id []byte, first bool)
	// Attachment returns the reference by which the state machine identifies the session and its
	// current connection.
	Attachment() entry.Ref
	// Group returns the Raft group that has the session.
	Group() uint64
	// Expect announces upcoming deliveries, so that their bodies are fetched from another node in one batch.
	Expect([]session.Event)
	// AwaitApplied submits the commands, and reports whether it could wait until they were applied.
	AwaitApplied() bool
	Grant() session.Grant
	Answered()
	End()
	// Close is End, but waits until the commands are durable.
	Close() error
	Detach()
}

var _ Session = (*session.Session)(nil)

// Sessions returns an Options.Attach that attaches connections to the sessions of a broker.
func Sessions(b *session.Broker) func(context.Context, session.Attach, session.Endpoint) (Session, error) {
	return func(ctx context.Context, a session.Attach, e session.Endpoint) (Session, error) {
		s, err := b.Connect(ctx, a, e)
		if err != nil {
			return nil, err // a nil *session.Session would be a non-nil interface
		}
		return s, nil
	}
}

// Look has functions that look up a vhost's queues, exchanges and bindings, in a state that has every
// change from before the connection's last input.
type Look struct {
	Queue    func(vhost, name string) (Queue, bool)
	Exchange func(vhost, name string) bool
	// Bindings returns the bindings from an exchange to a queue or another exchange.
	Bindings func(vhost, source, destination string, toQueue bool) []core.BindingInfo
	// BindingsTo returns up to 100 of the bindings to a queue.
	BindingsTo func(vhost, queue string) []core.BindingInfo
	// Lineage returns the data from which the messages of a stream, or of the vhost's queues if stream
	// is 0, get ids that stay unique across restores and promotions. It may be nil.
	Lineage func(vhost string, stream uint64) (core.Lineage, bool)
	// FragmentLineage returns the data from which the queued messages of one fragment of a vhost get
	// ids that stay unique across restores and promotions. It may be nil.
	FragmentLineage func(vhost string, group uint64) core.Lineage
}

// Queue describes a queue to clients.
type Queue struct {
	core.QueueInfo
	Type     string
	Leader   string   // name of the leader's node
	Replicas []string // names of the replicas' nodes; never empty
}

// Options configure the endpoints of all protocols. Zero values select the defaults.
type Options struct {
	// Attach attaches a connection to a session. Refusals are *session.Error.
	Attach func(context.Context, session.Attach, session.Endpoint) (Session, error)
	// Authenticate checks a login from peer and returns the user's name. A *session.Error means that
	// authentication is unavailable at present. The client gets that error when it opens a vhost,
	// because an earlier close would look like a wrong password.
	Authenticate func(user, password string, peer net.Addr) (name string, err error)
	// Identify checks a login, and replaces Authenticate if it is set. It also admits OAuth 2 and LDAP
	// users, and an empty user name. Errors are as Authenticate's.
	Identify func(user, password string, peer net.Addr) (*auth.Identity, error)
	// IdentifyClient is Identify with all parts of the credentials, including their other reading. It
	// replaces Identify if it is set.
	IdentifyClient func(with sasl.Credentials, peer net.Addr) (*auth.Identity, error)
	// Refresh checks the new secret of a connected user, and stores the resulting rights and expiry in
	// the lease, which is nil for a local user. Its error is for the client. A nil Refresh accepts
	// every secret.
	Refresh func(user string, lease *auth.Lease, secret string, peer net.Addr) error
	// Certified logs a client in by its verified certificate. Errors are as for Authenticate. If it is
	// nil, the mechanism EXTERNAL is not offered.
	Certified func(cert *x509.Certificate, peer net.Addr) (name string, err error)

	// Occupied returns nil if a queue may be declared at once. If the queue is exclusive to another
	// connection, it returns a function that blocks until the queue is free, that connection is known
	// to be alive, or ctx ends. May be nil.
	Occupied func(vhost, queue string) (wait func(ctx context.Context))

	// Look looks up queues, exchanges and bindings.
	Look Look
	// LookFor returns functions that look up queues, exchanges and bindings, and that call failed if a
	// vhost cannot be read. input counts the connection's input. If it is set, it replaces Look.
	LookFor func(input func() uint64, failed func(error)) Look
	// API answers the requests to /api/ of AMQP 1.0's /management; may be nil. It may block.
	API func(context.Context, APIRequest) APIResponse

	// Flow says when publishers are blocked; nil means never.
	Flow *session.Flow

	// Tuning is proposed to clients; the zero value means DefaultTuning.
	Tuning Tuning
	// ReceivedTime gives AMQP 1.0 consumers the header message.HeaderReceived as an annotation.
	ReceivedTime bool
	// Gathered gets the memory of a connection's incomplete AMQP 1.0 messages and their number, after each change. It runs
	// on the reading goroutine, and may wait if the memory has grown. May be nil.
	Gathered func(bytes, messages int)
	// Linked gets the memory of a connection's AMQP 1.0 links before it grows and after it shrinks, on the reading goroutine.
	// It reports false to refuse a further link. May be nil.
	Linked func(bytes int) (fits bool)

	MaxMessageBytes  uint64        // default 16 MiB
	HandshakeTimeout time.Duration // from the protocol header to the attached session, excluding authentication; default 10 s
	DefaultVhost     string        // of AMQP 1.0 clients that name none; default "/"
	CloseTimeout     time.Duration // for the client's reply to a close, and for the last write; default 3 s
	LoginDelay       time.Duration // delay before the reply to a failed login; default 500 ms
	OccupiedWait     time.Duration // longest wait of a declare for another connection's exclusive queue; default 10 s

	Product     string // default "RabbitMQ"; see Identity
	Version     string // this program's version
	Platform    string
	ClusterName func() string
	// Announce asynchronously publishes a message from the broker to a queue. It must not block, and
	// may be nil.
	Announce func(vhost, queue string, properties, body []byte)
	// Losses paces the ends of lost connections, by vhost. It may be nil.
	Losses *crowd.Line[string]
	// Watcher is notified of logins, and of opened and closed connections. It may be nil.
	Watcher Watcher
	// Delivered is called for each traced message after it is written, and must not block. It is nil
	// if tracing is off.
	Delivered func(Delivery)
	// Streamed returns the trace step for the delivery of a stream's message, or nil if that is not traced. It is nil
	// if tracing is off.
	Streamed func(vhost, stream string, m message.Numbered) *core.Step
	// Context returns the traceparent header for a delivery whose publisher set none. If it is nil, no
	// header is added.
	Context func(*core.Step) string
	// TraceID extracts the trace id from core.Step.Trace, for the log; may be nil.
	TraceID func(string) string
	// Referrals returns the AMQP addresses of other nodes for a client that this node cannot serve. It
	// may be nil.
	Referrals func() []string
	// SiteHosts returns the addresses of the nodes of this cluster and of the other sites, for clients with or
	// without TLS. nil means Hosts, if HostsUseTLS fits.
	SiteHosts func(secure bool) []string
	// HasOtherSite reports whether SiteHosts includes another site. It may be nil.
	HasOtherSite func() bool
	// Replicated returns the last entry of a group that every standby is known to have, and math.MaxUint64 if
	// there is no standby. It is called for every batch of an exact session's output. nil means no standby.
	Replicated func(group uint64) (index uint64)
	// Process tells a sidecar which of its connections lead to the same running node. The default is random.
	Process string
	// Unavailable reports whether the node would refuse every client, for example as part of a standby. It is
	// called for every connection, and may be nil.
	Unavailable func() bool
	// Slow reports whether sidecars should prefer other nodes. It is called for each new connection, and may be nil.
	Slow func() bool
	// Deployment returns the id that the sites of this deployment share, or "". It is called for every connection, and
	// may be nil.
	Deployment func() string
	// Reached takes a sidecar's report of the standbys that it can reach. The sidecar has shown the result of Pass in
	// place of a login. Reached must not block, and may be nil if Pass is.
	Reached func(peer string, sidecar uint64, report string)
	// Pass returns the secret that sidecars get at a login, or "" if there is none yet. It must not block, and may be nil.
	Pass func() string
	// Ticket checks the ticket with which a client resumes an exact session. It returns nil and no error if the client
	// must log in as usual. Errors are as for Authenticate. It may be nil.
	Ticket func(text string, peer net.Addr) (*auth.Identity, error)

	// Hosts are the addresses, host:port, at which the cluster serves clients; may be nil.
	Hosts       func() []string
	HostsUseTLS bool         // the addresses of Hosts require TLS
	Logger      *slog.Logger // nil discards the log

	secrets *fair.Turns // for the connections that read a large token
	// subscribers is shared by all copies of the Options.
	subscribers *subscribers
	// Streams counts the deliveries from streams; it may be nil.
	Streams *StreamCounts

	MQTT  *MQTTOptions  // nil means DefaultMQTT
	STOMP *STOMPOptions // nil means DefaultSTOMP
}

// EnsureDefaults sets zero fields to their defaults.
func (o *Options) EnsureDefaults() {
	o.Tuning = cmp.Or(o.Tuning, DefaultTuning())
	o.MaxMessageBytes = cmp.Or(o.MaxMessageBytes, 16<<20)
	o.HandshakeTimeout = cmp.Or(o.HandshakeTimeout, 10*time.Second)
	o.DefaultVhost = cmp.Or(o.DefaultVhost, "/")
	o.CloseTimeout = cmp.Or(o.CloseTimeout, 3*time.Second)
	o.LoginDelay = cmp.Or(o.LoginDelay, 500*time.Millisecond)
	o.OccupiedWait = cmp.Or(o.OccupiedWait, 10*time.Second)
	o.Product = cmp.Or(o.Product, compatibleProduct)
	o.Platform = cmp.Or(o.Platform, "Go")
	if o.Process == "" {
		o.Process = RandomName()
	}
	if o.MQTT == nil {
		o.MQTT = DefaultMQTT()
	}
	o.STOMP = cmp.Or(o.STOMP, DefaultSTOMP())
	if o.secrets == nil {
		o.secrets = fair.NewTurns(secretsAtOnce)
	}
	if o.subscribers == nil {
		o.subscribers = &subscribers{latest: map[clientKey]*subscriber{}}
	}
	if o.Occupied == nil {
		o.Occupied = func(string, string) func(context.Context) { return nil }
	}
	if o.Flow == nil {
		o.Flow = &session.Flow{}
	}
	if o.ClusterName == nil {
		o.ClusterName = func() string { return "understudy" }
	}
	if o.Look.Queue == nil {
		o.Look = Look{
			Queue:      func(string, string) (Queue, bool) { return Queue{}, false },
			Exchange:   func(string, string) bool { return false },
			Bindings:   func(string, string, string, bool) []core.BindingInfo { return nil },
			BindingsTo: func(string, string) []core.BindingInfo { return nil },
		}
	}
	if o.Announce == nil {
		o.Announce = func(string, string, []byte, []byte) {}
	}
	if o.SiteHosts == nil {
		o.SiteHosts = func(secure bool) []string {
			if secure != o.HostsUseTLS {
				return nil
			}
			return o.Hosts()
		}
	}
	if o.Replicated == nil {
		o.Replicated = func(uint64) uint64 { return math.MaxUint64 }
	}
	if o.Hosts == nil {
		o.Hosts = func() []string { return nil }
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
}

// The product and version whose behaviour the endpoints match. The version has no suffix, because
// some clients cannot parse one (kombu).
const (
	compatibleProduct = "RabbitMQ"
	compatibleVersion = "4.3.5"
)

// Identity returns the product and version that clients of every protocol are told. Clients choose
// features by both, so the product RabbitMQ always has a version of RabbitMQ.
func (o *Options) Identity() (product, version string) {
	if o.Product == compatibleProduct {
		return compatibleProduct, compatibleVersion
	}
	return o.Product, o.Version
}

// RandomName returns 128 random bits, encoded like the suffix of RabbitMQ's generated names.
func RandomName() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // never fails
	return base64.RawURLEncoding.EncodeToString(b[:])
}
