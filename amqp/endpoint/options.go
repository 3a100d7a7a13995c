package endpoint

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"log/slog"
	"net"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
	"github.com/understudy-mq/understudy/session/auth"
)

// Session is what an endpoint needs of an attached session; *session.Session is one.
type Session interface {
	Do(entry.Addressed)
	Publish(channel uint16, mandatory, fragmented bool, rec *message.Record)
	Fragment(channel uint16, piece []byte)
	// FragmentOf is Fragment for a piece that lies in several places.
	FragmentOf(channel uint16, pieces [][]byte)
	Settle(channel uint16, outcome entry.Outcome, multiple bool, first, last uint64)
	Flush() error
	FlushLater() error
	Written(channel uint16, tag uint64) error
	// Progress says how far a reader of a stream has come.
	Progress(channel uint16, consumer string, offset uint64)
	Content(*session.Event) (record []byte, parts [][]byte, err error)
	// Read begins to read a stream, as a core.EffectReading says.
	Read(*session.Event) session.Reader
	// Impersonates says whether the user may publish in another's name.
	Impersonates() bool
	// Forbids says why the user may not publish a message, "" where that is allowed.
	Forbids(rec *message.Record) string
	// PublishKnown is Publish for a message by whose id it is known if it is sent again; first says
	// that it is not.
	PublishKnown(channel uint16, fragmented bool, rec *message.Record, id []byte, first bool)
	// Attachment names it in the machine.
	Attachment() entry.Ref
	Grant() session.Grant
	Answered()
	End()
	Detach()
}

var _ Session = (*session.Session)(nil)

// Sessions has connections attach to the sessions of a broker; it is Options.Attach.
func Sessions(b *session.Broker) func(context.Context, session.Attach, session.Endpoint) (Session, error) {
	return func(ctx context.Context, a session.Attach, e session.Endpoint) (Session, error) {
		s, err := b.Connect(ctx, a, e)
		if err != nil {
			return nil, err // and no *session.Session that is nil
		}
		return s, nil
	}
}

// Look answers what there is in a vhost, as far as this node knows.
type Look struct {
	Queue    func(vhost, name string) (Queue, bool)
	Exchange func(vhost, name string) bool
	// Bindings are those from an exchange to a queue or another exchange.
	Bindings func(vhost, source, destination string, toQueue bool) []core.BindingInfo
	// BindingsTo are those to a queue, a hundred at most.
	BindingsTo func(vhost, queue string) []core.BindingInfo
	// Lineage is core.Machine.Lineage; may be nil.
	Lineage func(vhost string, stream uint64) (core.Lineage, bool)
	// FragmentLineage is Lineage for the queues of a vhost's fragment in a group; may be nil.
	FragmentLineage func(vhost string, group uint64) core.Lineage
}

// Queue is what clients are told of one.
type Queue struct {
	core.QueueInfo
	Type     string
	Leader   string   // a node's name
	Replicas []string // at least one
}

// Options configure the endpoints of all protocols. Zero values stand for the defaults named.
type Options struct {
	// Attach attaches a connection to a session. Refusals are *session.Error.
	Attach func(context.Context, session.Attach, session.Endpoint) (Session, error)
	// Authenticate checks a login from peer and answers the user's name. An error that is a
	// *session.Error says that nobody can be judged now; the client is told that when it opens a
	// vhost, since a close before would look like a wrong password.
	Authenticate func(user, password string, peer net.Addr) (name string, err error)
	// Identify replaces Authenticate if it is set. It also admits external users, and an empty user
	// name. Errors are as Authenticate's.
	Identify func(user, password string, peer net.Addr) (*auth.Identity, error)
	// Refresh checks the new secret of a connected user, and renews the lease, which is nil for a
	// local user. Its error is for the client. A nil Refresh accepts every secret.
	Refresh func(user string, lease *auth.Lease, secret string, peer net.Addr) error
	// Certified logs a client in by its certificate, which was found good; errors are as
	// Authenticate's. Without it EXTERNAL is not offered.
	Certified func(cert *x509.Certificate, peer net.Addr) (name string, err error)

	// Occupied answers nil where a queue may be declared at once. Else the queue is another
	// connection's, and it answers what comes back once the queue is free, or that connection known to
	// be there, or ctx has ended. May be nil.
	Occupied func(vhost, queue string) (wait func(ctx context.Context))

	// Look tells clients of queues, exchanges and bindings.
	Look Look
	// LookFor replaces Look if it is set. Its lookups call failed if a vhost cannot be read.
	LookFor func(failed func(error)) Look
	// API answers the requests to /api/ of AMQP 1.0's /management; may be nil. It may block.
	API func(context.Context, APIRequest) APIResponse

	// Flow says when publishers have to wait; nil is never.
	Flow *session.Flow

	MaxMessageBytes  uint64        // 16 MiB
	HandshakeTimeout time.Duration // from the protocol header to the attached session, without judging the login; 10 s
	CloseTimeout     time.Duration // for the client's answer to a close, and for a last write; 3 s
	LoginDelay       time.Duration // before a refused login is answered; 500 ms
	OccupiedWait     time.Duration // that a declaration waits for an occupied queue at most; 10 s

	Product     string // "RabbitMQ"; see Identity
	Version     string // of this program
	Platform    string
	ClusterName func() string
	// Announce sends a message of the broker's own to a queue, soon; may be nil. It must not block.
	Announce func(vhost, queue string, properties, body []byte)
	// Watcher may be nil.
	Watcher Watcher
	// Delivered hears of traced messages once they are written; nil where nothing is traced. It must
	// not block.
	Delivered func(Delivery)
	// Context answers the traceparent of a delivery, for messages that have none of their publisher's;
	// nil where they get none.
	Context func(*core.Step) string
	// TraceID reads the id of a trace in core.Step.Trace, for the log; may be nil.
	TraceID func(string) string
	// Hosts are the addresses, host:port, at which the cluster serves clients; may be nil.
	Hosts  func() []string
	Logger *slog.Logger // discards

	secrets chan struct{} // has an element for each connection that reads a large token
}

// EnsureDefaults fills in what is zero.
func (o *Options) EnsureDefaults() {
	defaults(&o.MaxMessageBytes, 16<<20)
	defaults(&o.HandshakeTimeout, 10*time.Second)
	defaults(&o.CloseTimeout, 3*time.Second)
	defaults(&o.LoginDelay, 500*time.Millisecond)
	defaults(&o.OccupiedWait, 10*time.Second)
	defaults(&o.Product, compatibleProduct)
	defaults(&o.Platform, "Go")
	if o.secrets == nil {
		o.secrets = make(chan struct{}, secretsAtOnce)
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

func defaults[T comparable](field *T, value T) {
	if zero := *new(T); *field == zero {
		*field = value
	}
}

// RandomName is 128 random bits, as RabbitMQ's generated names have behind their prefix.
func RandomName() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // never fails
	return base64.RawURLEncoding.EncodeToString(b[:])
}
