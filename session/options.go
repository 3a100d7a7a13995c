package session

import (
	"context"
	"log/slog"
	"math"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/crowd"
	"github.com/understudy-mq/understudy/session/auth"
)

// Submitter accepts encoded commands for one Raft group, in order.
type Submitter interface {
	// AwaitTurn returns when the group has room for so many bytes from a vhost. Vhosts that wait take turns.
	// The caller submits, and then calls end with the same size.
	AwaitTurn(vhost string, bytes int) (end func(bytes int))
	// Submit copies n commands. It blocks while too many are in flight, and fails while the node is
	// not registered.
	Submit(commands []byte, n int) error
	// SubmitLater is Submit for commands that nobody waits for. They may be delayed by a few
	// milliseconds, but keep their order.
	SubmitLater(commands []byte, n int) error
	// SubmitJoined submits commands whose encoding is split over several slices, which saves a copy of
	// large bodies. As with SubmitLater, they may be delayed by a few milliseconds.
	SubmitJoined(pieces [][]byte, n int) error
	// SubmitRelaxed is Submit, or with later SubmitLater, for commands whose results promise nothing
	// durable. A group of the durability class "confirmed" may apply them before they are synced.
	SubmitRelaxed(commands []byte, n int, later bool) error
	// Preview is core.View.Preview. If the result is OK, it reflects every entry that any node had
	// applied before the call. Preview sets the request's Now, and gives up within about a second.
	Preview(core.PreviewRequest) core.Preview
}

// Contents reads a group's messages from this node's disk or cache, or from other nodes.
type Contents interface {
	Content(loc message.Loc, size uint32) ([]byte, error)
	// Remote reports whether each call of Content takes a round trip at present.
	Remote() bool
	// FetchContents reads contents[0], and as many of the following elements as it can.
	FetchContents(contents []message.Part) ([][]byte, error)
	// Has reports whether a queue, exchange or binding exists in the group. It may wait for another
	// node.
	Has(Stored) bool
}

// Reader reads a stream. It is not safe for concurrent use.
type Reader interface {
	// Next returns up to limit messages, or none at the end of the stream. Their records are valid
	// until the next call.
	Next(limit int) ([]message.Numbered, error)
	// Await arranges a call of wake when there may be more messages. It returns false if there are
	// more already.
	Await(wake func()) bool
	Close() error
}

// Home identifies a vhost and its Raft group. A vhost that is deleted and recreated has a new ID.
type Home struct {
	ID    string
	Group uint64
	// Fragments is set for a fragmented vhost. Group has the first fragment.
	Fragments entry.Fragments
}

// Groups returns the group of each fragment, or the one group of an ordinary vhost.
func (h Home) Groups() []uint64 {
	return core.RegisteredVhost{Group: h.Group, Fragments: h.Fragments}.Groups()
}

// Options configure a Broker.
type Options struct {
	Node uint64
	// Read returns a reader of a stream, from the position in a core.EffectReading. It is nil if
	// there are no streams. With keys, the reader may skip other messages; see message.Numbered.
	Read      func(group, stream, offset uint64, since int64, keys []message.FilterKey) Reader
	VhostHome func(vhost string) (Home, bool) // looks a vhost up; safe from any goroutine
	// Withheld returns a session's deliveries that are waiting for a standby, on the channels for
	// which on returns true. Each delivery is returned once. May be nil. Safe from any goroutine.
	Withheld func(group, session uint64, on func(channel uint16) bool) []Delivery
	// StandbyHas reports whether a group's replies wait for a standby, and if so, whether an early answer
	// with that core.Preview.Basis is safe. May be nil. Safe from any goroutine.
	StandbyHas func(group, basis uint64) (waits, has bool)
	// Access has the users' permissions. nil allows everything, for tests.
	Access *auth.Registry
	// IsTopic reports whether an exchange is a topic exchange or is unknown on this node; nil means
	// always. Topic permissions apply to no other exchange. Safe from any goroutine.
	IsTopic func(vhost, exchange string) bool
	// ExchangeType returns the type of an exchange, for the topic permissions of external users.
	// May be nil. Safe from any goroutine.
	ExchangeType func(vhost, exchange string) (kind string, known bool)
	// HeldFrom returns the queues from which a named session has unsettled deliveries. An error
	// refuses the client. May be nil. Safe from any goroutine.
	HeldFrom func(vhost, user, owner, key string) ([]string, error)
	// Level returns a group's feature level. nil means the newest. Safe from any goroutine.
	Level func(group uint64) uint64
	// Namesakes returns the sessions that other users have under a key, unless the user has one too.
	// SessionQueues returns the queues that a session uses. An error of either refuses the client.
	// Both may be nil. Safe from any goroutine.
	Namesakes     func(group uint64, vhost, user, owner, key string) ([]core.Namesake, error)
	SessionQueues func(group uint64, vhost string, session uint64) (core.SessionQueues, error)
	// Presence looks up the object that a command would create. It is called only during an alarm. nil
	// means that no object exists. Safe from any goroutine.
	Presence func(vhost string, group uint64, cmd entry.Command) core.Presence
	// DeniedTo is called for each operation that is refused for lack of permission, except consecutive
	// repeats within a session. principal is the user's auth.Principal. May be nil. Safe from any goroutine.
	DeniedTo func(user, principal, vhost, text string)
	// Removed is called when a client deletes or purges a queue that has messages. It must not block. May be nil.
	// Ready returns the number of a queue's ready messages, for a command that gets no reply.
	// AwaitRecords returns once a failover of the vhost would keep the removals so far. Both are needed with Removed.
	Removed      func(Removal)
	Ready        func(ctx context.Context, group uint64, vhost, queue string) (int, error)
	AwaitRecords func(ctx context.Context, group uint64, vhost string) error
	// OwnedElsewhere counts a user's connections and channels on other nodes, without those of other
	// users of the same name; nil means none. owner is auth.Identity.Owner, which is "" for a local
	// user. Safe from any goroutine.
	OwnedElsewhere func(user, owner string) (connections, channels int)
	// Admit returns nil if clients may connect now, and otherwise an *Error. It may block until ctx
	// ends. A nil Admit admits everyone. Safe from any goroutine.
	Admit func(ctx context.Context) error
	// Enter waits until the node is registered in a group of which it has no replica, or returns the
	// reason why it is not. May be nil. Safe from any goroutine.
	Enter func(ctx context.Context, group uint64) error
	// FindPolicy returns the session policy of a connection, or an error that refuses the client. nil
	// means NoPolicy. Safe from any goroutine.
	FindPolicy func(vhost, user, connectionName string) (core.SessionPolicy, error)
	// ExpiryMax caps a session's expiry, in seconds. SessionsMax limits the named sessions of a
	// user in a vhost. 0 is unlimited.
	ExpiryMax, SessionsMax uint32
	// Timestamps applies to all messages that users publish.
	Timestamps Timestamps
	// Trace returns the entry.Publish.Trace of a publish, or nil if it is not traced. Published
	// receives the result of a traced publish after its confirm; client is Attach.Connection. Both
	// are nil if tracing is off, and safe from any goroutine.
	Trace     func(vhost string, group uint64, r *message.Record) []byte
	Published func(client string, e *Event)
	// Fragments does the work that spans all fragments of a vhost. It may be nil if no vhost is
	// fragmented.
	Fragments Fragments
	// Starting reports whether VhostHome may not know all vhosts yet. May be nil.
	Starting func() bool
	// AwaitVhost delays an attach while its vhost is paused for a move. It may be nil.
	AwaitVhost func(ctx context.Context, vhost string)
	// CheckVhost returns the reason why a group must not serve a vhost, or nil. It may be nil.
	CheckVhost func(ctx context.Context, vhost string, group uint64) error
	// AdmitDirect returns nil once a group admits a client without an exact session. It may be nil.
	AdmitDirect func(ctx context.Context, group uint64) error
	// Pull moves messages from a vhost's other fragments into the session's own, so that a get,
	// consume or drain finds them there. It blocks meanwhile. May be nil. Safe from any goroutine.
	Pull func(cmd entry.Command, v core.Fragment, group uint64)
	// Reports connects sessions to the node's event exchange, log exchange and firehose. It may be
	// nil.
	Reports Reports
	// Lap paces the writers of a broadcast; nil wakes them all at once.
	Lap crowd.Lap
	// Logger receives reports of limits that refuse no client; may be nil.
	Logger *slog.Logger
}

// ensureDefaults fills in the optional functions that the broker calls without a check for nil.
func (o *Options) ensureDefaults() {
	if o.IsTopic == nil {
		o.IsTopic = func(string, string) bool { return true }
	}
	if o.Level == nil {
		o.Level = func(uint64) uint64 { return math.MaxUint64 }
	}
	if o.Presence == nil {
		o.Presence = func(string, uint64, entry.Command) core.Presence { return core.Presence{} }
	}
	if o.DeniedTo == nil {
		o.DeniedTo = func(_, _, _, _ string) {}
	}
	if o.OwnedElsewhere == nil {
		o.OwnedElsewhere = func(_, _ string) (connections, channels int) { return 0, 0 }
	}
	if o.Admit == nil {
		o.Admit = func(context.Context) error { return nil }
	}
	if o.StandbyHas == nil {
		o.StandbyHas = func(uint64, uint64) (waits, has bool) { return false, false }
	}
	if o.FindPolicy == nil {
		o.FindPolicy = func(_, _, _ string) (core.SessionPolicy, error) { return NoPolicy, nil }
	}
}

// Hooks are the Options that can be set after the Broker is created, because the parts of a node
// that supply them need the Broker first.
type Hooks struct {
	Admit     func(ctx context.Context) error
	Enter     func(ctx context.Context, group uint64) error
	Withheld  func(group, session uint64, on func(channel uint16) bool) []Delivery
	Pull      func(cmd entry.Command, v core.Fragment, group uint64)
	Fragments Fragments

	StandbyHas func(group, basis uint64) (waits, has bool)
}

// SetHooks replaces the Broker's Options that have the same names as the fields of Hooks. It must
// be called before any session attaches.
func (b *Broker) SetHooks(h Hooks) {
	b.o.Admit = h.Admit
	b.o.Enter = h.Enter
	b.o.Withheld = h.Withheld
	b.o.StandbyHas = h.StandbyHas
	b.o.Pull = h.Pull
	b.o.Fragments = h.Fragments
	b.o.ensureDefaults()
}
