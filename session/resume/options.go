package resume

import (
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// Options configure a Session. Only URLs is required.
type Options struct {
	// URLs are the addresses to try in turn: the cluster's nodes, then the standby's. All must have
	// the same user and vhost. Further nodes that the broker announces are tried last, with the
	// settings of the first URL. The syntax is that of amqp.ParseURI, for example
	// amqps://HOST?cacertfile=F&certfile=F&keyfile=F.
	URLs []string
	// Session is the session's id, 1..128 printable bytes. It is a capability: choose what nobody can
	// guess. Default: a random one, so that the session ends with the process.
	Session string
	// Expiry is how long the broker keeps the session after a lost connection, in whole seconds. The
	// default is 60 s.
	Expiry time.Duration
	// Config is for amqp.DialConfig: SASL, TLS, heartbeat, properties. Recovery must be nil.
	Config amqp.Config
	// Setup declares the application's queues, exchanges and bindings, on a separate channel. It is
	// called whenever the session is new: at the first start, and after the session has expired. It is
	// also called after a promotion, because the standby may lack the latest declarations. An
	// interrupted call may be repeated.
	Setup func(*amqp.Channel) error
	// Events is called for each change of the connection's state, and must return quickly. It may be
	// nil.
	Events func(Event)

	// Outbox is how many messages of one Publisher may be unconfirmed before Publish blocks. The
	// default is 1000.
	Outbox int
	// Replay is how long confirmed publishes and settlements are kept, to be repeated after a
	// promotion. The default is 10 s, and a negative value keeps none.
	Replay time.Duration
	// ReplayBytes limits the body bytes that each Publisher keeps for Replay. The default is 16 MiB.
	ReplayBytes int
	// DialTimeout limits one attempt to connect, unless the URL has a connection_timeout. The default
	// is 5 s.
	DialTimeout time.Duration
}

// EventKind is what happened to a session's connection.
type EventKind uint8

// The kinds of Event.
const (
	Attached EventKind = iota // connected to a new session: the first, or one that replaces a lost session
	Resumed                   // reconnected to the existing session
	Promoted                  // reconnected to a standby that was promoted
	Lost                      // the connection was lost, and the session is reconnecting
	Failed                    // an attempt to connect failed
)

func (k EventKind) String() string {
	return [...]string{"attached", "resumed", "promoted", "lost", "failed"}[k]
}

// Event describes a change of the connection's state. Address is host:port. Err is the cause of
// Lost and Failed.
type Event struct {
	Kind    EventKind
	Address string
	Err     error
}

var (
	// ErrClosed means that the session was closed by Close.
	ErrClosed = errors.New("session is closed")
	// ErrTakenOver means that another process has attached to the session. This one does not take it
	// back.
	ErrTakenOver = errors.New("session taken over by another process")
	// ErrNacked means that the broker refused a message (a full queue that rejects publishes).
	ErrNacked = errors.New("message refused by the broker")
	// ErrReturned means that a mandatory message had no queue to go to.
	ErrReturned = errors.New("message returned: it routes to no queue")
	// ErrNoSessions means that the server does not support named sessions.
	ErrNoSessions = errors.New("server does not offer session_resumption")
)

func (o *Options) ensureDefaults() error {
	if len(o.URLs) == 0 {
		return errors.New("resume: Options.URLs is empty: name at least one node")
	}
	for _, u := range o.URLs {
		if _, err := tlsOf(u, o.Config.TLSClientConfig); err != nil {
			return fmt.Errorf("resume: %w", err)
		}
	}
	if o.Config.Recovery != nil {
		return errors.New("resume: Options.Config.Recovery must be nil: the session recovers by itself")
	}
	if o.Session == "" {
		o.Session = random()
	}
	o.Expiry = cmp.Or(o.Expiry, time.Minute)
	o.Outbox = cmp.Or(o.Outbox, 1000)
	o.Replay = cmp.Or(o.Replay, 10*time.Second)
	o.ReplayBytes = cmp.Or(o.ReplayBytes, 16<<20)
	o.DialTimeout = cmp.Or(o.DialTimeout, 5*time.Second)
	if o.Events == nil {
		o.Events = func(Event) {}
	}
	return nil
}

// timeout bounds an attempt to connect to a URL.
func (o *Options) timeout(url string) time.Duration {
	if u, err := amqp.ParseURI(url); err == nil && u.ConnectionTimeout > 0 {
		return time.Duration(u.ConnectionTimeout) * time.Millisecond
	}
	return o.DialTimeout
}

// properties returns the client properties of every connection.
func (o *Options) properties(incarnation string) amqp.Table {
	p := amqp.NewConnectionProperties()
	maps.Copy(p, o.Config.Properties)
	p["x-session-id"] = o.Session
	p["x-session-incarnation"] = incarnation
	p["x-session-expiry"] = strconv.FormatInt(int64(o.Expiry/time.Second), 10)
	p["x-session-inflight"] = "redeliver"
	p["x-session-numbers"] = "true"
	return p
}

// random returns 128 random bits as text.
func random() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}
