package session

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session/auth"
)

// Attach is a request for a session.
type Attach struct {
	Vhost      string
	User       string
	Connection string        // display name: "peer -> local"
	Properties message.Table // the client's properties, which may name a session (Request)
	ClientID   string        // container-id of AMQP 1.0, "" for AMQP 0-9-1
	// Level is the feature level that the endpoint's commands need; 0 if every version reads them.
	Level uint64
	// Own marks the broker's own session, which has no permission checks, counts or limits.
	Own bool
	// Part requests a named session for a part of a connection, regardless of properties and
	// policies. It counts towards the vhost's connection limit, but not the user's.
	Part *Part
	// Client registers ClientID in the state machine; may be nil.
	Client *Client
	// Lease has the rights of an external user, whose name is User. It is nil for a local user.
	Lease *auth.Lease
	// Group pins the session to that group's fragment of a fragmented vhost; 0 lets the broker choose.
	Group uint64
	// InFragment, if not nil, is called with the group of the session's fragment before any event.
	InFragment func(group uint64)
	// TopologyWait bounds the wait of a command for all fragments; 0 is the default.
	TopologyWait time.Duration
}

// Part is a part of a connection that outlives it.
type Part struct {
	Key    string // must be a key that no client can request
	Expiry uint32 // seconds
}

// Grant is the effective settings and state of a named session.
type Grant struct {
	Named        bool
	State        core.SessionState
	Expiry       uint32 // seconds
	KeepInFlight bool
	KeepNumbers  bool
	Address      string // unique and stable across attachments; names are derived from it
	InFlight     int    // unsettled deliveries
	Released     int    // deliveries taken away because they failed too often
	Identified   bool   // Attach.Client is registered (needs feature level 3); anonymous sessions set it too
}

// Submitter accepts encoded commands for one Raft group, in order. replication.Group implements it.
type Submitter interface {
	// Submit copies n commands. It blocks while too many are in flight, and fails while the node is
	// not registered.
	Submit(commands []byte, n int) error
	// SubmitLater is Submit for commands that nobody waits for. They may be delayed by a few
	// milliseconds, but keep their order.
	SubmitLater(commands []byte, n int) error
}

// Joiner is an optional interface of a Submitter that saves a copy of large bodies.
type Joiner interface {
	// SubmitJoined is SubmitLater for the concatenation of pieces.
	SubmitJoined(pieces [][]byte, n int) error
}

// Contents reads a group's messages from this node's disk or cache. store.Group implements it.
type Contents interface {
	Content(loc message.Loc, size uint32) ([]byte, error)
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
	Node     uint64
	Submit   map[uint64]Submitter // by data group
	Contents map[uint64]Contents
	// Read returns a reader of a stream, from the position in a core.EffectReading. It is nil if
	// there are no streams.
	Read      func(group, stream, offset uint64, since int64) Reader
	VhostHome func(vhost string) (Home, bool) // looks a vhost up; safe from any goroutine
	// Withheld returns a session's deliveries that are waiting for a standby, on the channels for
	// which on returns true. Each delivery is returned once. May be nil. Safe from any goroutine.
	Withheld func(group, session uint64, on func(channel uint16) bool) []Delivery
	// Access has the users' permissions. nil allows everything, for tests.
	Access *auth.Registry
	// IsTopic reports whether an exchange is a topic exchange or is unknown on this node; nil means
	// always. Topic permissions apply to no other exchange. Safe from any goroutine.
	IsTopic func(vhost, exchange string) bool
	// ExchangeType returns the type of an exchange, for the topic permissions of external users.
	// May be nil. Safe from any goroutine.
	ExchangeType func(vhost, exchange string) (kind string, known bool)
	// HeldFrom is core.Machine.HeldFrom; an error refuses the client. May be nil. Safe from any
	// goroutine.
	HeldFrom func(vhost, user, owner, key string) ([]string, error)
	// Denied receives refusals, except consecutive repeats within a session. May be nil. Safe from
	// any goroutine.
	Denied func(user, vhost, text string)
	// DeniedTo, if set, replaces Denied. principal is that of auth.Principal.
	DeniedTo func(user, principal, vhost, text string)
	// Elsewhere counts a user's connections and channels on other nodes; nil means none. Safe from
	// any goroutine.
	Elsewhere func(user string) (connections, channels int)
	// OwnedElsewhere, if set, replaces Elsewhere. It leaves out other users of the same name. owner
	// is auth.Identity.Owner, which is "" for a local user.
	OwnedElsewhere func(user, owner string) (connections, channels int)
	// Admit returns nil if clients may connect now, and otherwise an *Error. It may block until ctx
	// ends. A nil Admit admits everyone. Safe from any goroutine.
	Admit func(ctx context.Context) error
	// Enter waits until the node is registered in a group of which it has no replica, or returns the
	// reason why it is not. May be nil. Safe from any goroutine.
	Enter func(ctx context.Context, group uint64) error
	// Level returns a group's feature level and, if that will not rise soon, the reason. nil means
	// the newest level. Safe from any goroutine.
	Level func(group uint64) (level uint64, held string)
	// Policy returns the session policy of a connection; nil means NoPolicy. Safe from any
	// goroutine.
	Policy func(vhost, user, connectionName string) core.SessionPolicy
	// FindPolicy, if set, replaces Policy. An error refuses the client.
	FindPolicy func(vhost, user, connectionName string) (core.SessionPolicy, error)
	// ExpiryMax caps a session's expiry, in seconds. SessionsMax limits the named sessions of a
	// user in a vhost. 0 is unlimited.
	ExpiryMax, SessionsMax uint32
	// Trace returns the entry.Publish.Trace of a publish, or nil if it is not traced. Published
	// receives the result of a traced publish after its confirm; client is Attach.Connection. Both
	// are nil if tracing is off, and safe from any goroutine.
	Trace     func(vhost string, group uint64, r *message.Record) []byte
	Published func(client string, e *Event)
	// Fragments may be nil if no vhost is fragmented.
	Fragments Fragments
	// AwaitVhost delays an attach while its vhost is paused for a move. It may be nil.
	AwaitVhost func(ctx context.Context, vhost string)
	// Pull moves the messages that a command will take at once into the session's fragment, and blocks
	// meanwhile. May be nil. Safe from any goroutine.
	Pull func(cmd entry.Command, v core.Fragment, group uint64)
	// Reports may be nil.
	Reports Reports
	// Logger receives reports of limits that refuse no client; may be nil.
	Logger *slog.Logger
}

// Broker connects a node's endpoints to the state machines of its data groups.
type Broker struct {
	log     *slog.Logger
	node    uint64
	home    func(string) (Home, bool)
	groups  atomic.Pointer[map[uint64]*group] // AddGroup replaces the map
	access  *auth.Registry
	topics  func(vhost, exchange string) bool
	denied  func(user, principal, vhost, text string)
	usage   *usage
	flow    Flow
	admit   func(context.Context) error
	reach   func(context.Context, uint64) error
	level   func(group uint64) (uint64, string)
	policy  func(vhost, user, connectionName string) (core.SessionPolicy, error)
	bounds  struct{ expiry, sessions uint32 }
	trace   func(string, uint64, *message.Record) []byte
	reports Reports
	Stats   Stats

	fragments    Fragments
	awaitVhost   func(ctx context.Context, vhost string)
	pull         func(entry.Command, core.Fragment, uint64)
	exchangeType func(vhost, exchange string) (string, bool)
	heldFrom     func(vhost, user, owner, key string) ([]string, error)
	newGroup     func(id uint64, s Submitter, c Contents) *group
	readAhead    atomic.Int64 // bytes that all sessions have fetched and not yet sent
}

// Stats are counters since the node's start. The state machines have their own (core.Counters).
type Stats struct{ Attached atomic.Uint64 }

type group struct {
	node      uint64
	log       *slog.Logger
	submitter Submitter
	contents  Contents
	fetcher   Fetcher       // nil unless contents implements Fetcher
	readAhead *atomic.Int64 // points to Broker.readAhead
	published func(string, *Event)
	read      func(stream, offset uint64, since int64) Reader
	withheld  func(group, session uint64, on func(channel uint16) bool) []Delivery

	mu         sync.Mutex
	registered bool
	// registration counts registrations, so that a command for one is not sent under the next.
	registration uint64
	reason       string // why the node is not registered
	requests     uint64
	attaching    map[uint64]*attempt
	sessions     map[uint64]*Session
	closing      map[uint64]chan *Error // by session, while Close waits; buffered
	asking       map[uint64]chan Event  // pending requests for a core.EffectTopology, by request number; buffered

	touched []*Session // sessions with pending events in the current Dispatch
	spare   [][]Event  // slices for the sessions of the next round; an idle session keeps none
}

type attempt struct {
	session *Session
	answer  chan error // buffered: the dispatcher never waits
}

// New returns a Broker. A group accepts sessions once Registered is called for it.
func New(o Options) *Broker {
	b := &Broker{node: o.Node, home: o.VhostHome, access: o.Access, topics: o.IsTopic, denied: o.DeniedTo, usage: newUsage(&o)}
	b.level = o.Level
	b.trace = o.Trace
	b.log = o.Logger
	b.reports = o.Reports
	b.pull = o.Pull
	b.exchangeType = o.ExchangeType
	b.heldFrom = o.HeldFrom
	b.reach = o.Enter
	b.fragments = o.Fragments
	b.awaitVhost = o.AwaitVhost
	b.admit = o.Admit
	b.bounds.expiry = o.ExpiryMax
	b.bounds.sessions = o.SessionsMax
	if b.topics == nil {
		b.topics = func(string, string) bool { return true }
	}
	if b.denied == nil {
		b.denied = func(user, _, vhost, text string) {
			if o.Denied != nil {
				o.Denied(user, vhost, text)
			}
		}
	}
	if b.admit == nil {
		b.admit = func(context.Context) error { return nil }
	}
	if b.policy = o.FindPolicy; b.policy == nil {
		b.policy = infallible(o.Policy)
	}
	b.newGroup = func(id uint64, s Submitter, c Contents) *group {
		g := &group{
			node:      o.Node,
			submitter: s,
			contents:  c,
			published: o.Published,
			withheld:  o.Withheld,
			log:       o.Logger,
			reason:    "node is starting",
			attaching: map[uint64]*attempt{},
			sessions:  map[uint64]*Session{},
			closing:   map[uint64]chan *Error{},
			asking:    map[uint64]chan Event{},
			read:      func(stream, offset uint64, since int64) Reader { return o.Read(id, stream, offset, since) },
		}
		g.fetcher, _ = c.(Fetcher)
		g.readAhead = &b.readAhead
		return g
	}
	groups := map[uint64]*group{}
	for id, s := range o.Submit {
		groups[id] = b.newGroup(id, s, o.Contents[id])
	}
	b.groups.Store(&groups)
	return b
}

// AddGroup adds a data group that the cluster has gained. Calls must not overlap.
func (b *Broker) AddGroup(id uint64, s Submitter, c Contents) {
	groups := maps.Clone(*b.groups.Load())
	groups[id] = b.newGroup(id, s, c)
	b.groups.Store(&groups)
}

// group returns a data group, or nil.
func (b *Broker) group(id uint64) *group { return (*b.groups.Load())[id] }

// Connect is Attach for a client's connection, subject to Options.Admit.
func (b *Broker) Connect(ctx context.Context, a Attach, e Endpoint) (*Session, error) {
	if err := b.admit(ctx); err != nil {
		return nil, err
	}
	return b.Attach(ctx, a, e)
}

// Attach attaches endpoint e to a session, and returns when the state machine has applied that. A
// refusal is an *Error.
func (b *Broker) Attach(ctx context.Context, a Attach, e Endpoint) (*Session, error) {
	if b.awaitVhost != nil {
		b.awaitVhost(ctx, a.Vhost)
	}
	home, ok := b.home(a.Vhost)
	if ok && home.Fragments != "" {
		var err error
		if home.Group, err = b.fragmentFor(ctx, a, home); err != nil {
			return nil, err
		}
		if a.InFragment != nil {
			a.InFragment(home.Group)
		}
	}
	g := b.group(home.Group)
	if !ok || g == nil {
		return nil, &Error{Code: core.CodeNotAllowed, Text: fmt.Sprintf("vhost %s not found", a.Vhost)}
	}
	if b.reach != nil {
		if err := b.reach(ctx, home.Group); err != nil {
			return nil, unavailable(err)
		}
	}
	if err := b.awaitLevel(ctx, home.Group, a.Level); err != nil {
		return nil, err
	}
	s := &Session{
		group:      g,
		endpoint:   e,
		user:       a.User,
		vhost:      a.Vhost,
		connection: a.Connection,
		home:       home,
		homeOf:     b.home,
		denied:     b.denied,
		trace:      b.trace,
		level:      b.level,
		reports:    b.reports,
	}
	if home.Fragments != "" {
		s.fragments = b.fragments
		s.pinned = a.Group != 0
		s.topologyWait = a.TopologyWait
		s.pull = b.pull
	}
	s.links = a.Client != nil && a.Client.Links
	if a.Lease != nil {
		if err := b.useLease(ctx, s, a.Lease); err != nil {
			return nil, err
		}
	}
	if !a.Own {
		if err := b.enter(s, a.Part != nil); err != nil {
			return nil, err
		}
	}
	s.watchLease(b.log)
	attached := false
	defer func() {
		if !attached { // also after a panic
			s.release()
		}
	}()
	cmd, err := b.ask(a, s)
	var unreadable string
	if err == nil {
		unreadable, err = b.unreadable(s, cmd.Key)
	}
	if err == nil {
		err = g.attach(ctx, &entry.AttachOwned{AttachClient: *s.identify(a, cmd), Owner: s.owner(), Unreadable: unreadable}, s)
	}
	if err == nil && s.fragments != nil && !a.Own {
		err = s.admitToFragment(ctx, a)
	}
	if err == nil {
		if why := s.excluded(); why != nil { // revoked meanwhile; Reauthorize may have missed it
			s.Detach()
			err = why
		}
	}
	if err != nil {
		return nil, about(err, cmd.Key != "")
	}
	attached = true
	b.Stats.Attached.Add(1)
	return s, nil
}

// unavailable returns the refusal of a client that may succeed later, or at another node.
func unavailable(cause error) error {
	return &Error{Code: core.CodeConnectionForced, Text: cause.Error()}
}

// about marks a refusal as Named if the client requested a named session.
func about(err error, named bool) error {
	var e *Error
	if !named || !errors.As(err, &e) {
		return err
	}
	x := *e
	x.Named = true
	return &x
}

// ask builds the Attach command from the client's properties.
func (b *Broker) ask(a Attach, s *Session) (entry.Attach, error) {
	cmd := entry.Attach{Vhost: a.Vhost, VhostID: s.home.ID, User: a.User, Connection: a.Connection}
	r, err := Request{Dedup: DedupOff}, error(nil)
	if a.Part != nil {
		r.Key = a.Part.Key
		r.Expiry = a.Part.Expiry
	} else {
		policy, unknown := b.policyOf(a)
		if unknown != nil {
			return cmd, unavailable(unknown)
		}
		r, err = ParseRequest(a.Properties, a.ClientID, policy)
	}
	if err != nil {
		return cmd, &Error{Code: core.CodeNotAllowed, Text: err.Error(), Named: true}
	}
	if r.Key == "" {
		return cmd, nil
	}
	r.Expiry = b.cappedExpiry(a, r.Expiry)
	s.dedup = newRecogniser(&r)
	s.grant = Grant{Named: true, Expiry: r.Expiry, KeepInFlight: r.KeepInFlight, KeepNumbers: r.KeepNumbers}
	cmd.Key, cmd.Process, cmd.Expiry, cmd.Expect = r.Key, r.Incarnation, r.Expiry, entry.Expect(r.Expect)
	cmd.KeepInFlight = r.KeepInFlight
	cmd.KeepOnClose = r.KeepOnClose
	cmd.SessionsMax = b.bounds.sessions
	cmd.Address = rand.Text()
	return cmd, nil
}

// enter checks the user's access to the vhost, and the user's connection limit.
func (b *Broker) enter(s *Session, part bool) error {
	if b.access == nil {
		return nil
	}
	var refusal *Error
	var ok bool
	if x := s.external; x != nil {
		s.access, ok = b.access.EnterWith(x.lease, s.vhost, x.isTopic)
	} else {
		s.access, ok = b.access.Enter(s.user, s.vhost, func(exchange string) bool { return b.topics(s.vhost, exchange) })
	}
	if !ok {
		refusal = &Error{Code: core.CodeNotAllowed, Text: noEntry(s.user, s.vhost)}
	} else if part {
		return nil
	} else if refusal = s.takeConnection(b.usage); refusal == nil {
		return nil
	}
	b.denied(s.user, s.principal(), s.vhost, refusal.Text)
	return refusal
}

// attach proposes the attachment and waits until it is applied.
func (g *group) attach(ctx context.Context, cmd *entry.AttachOwned, s *Session) error {
	request, try, err := g.attempt(s)
	if err != nil {
		return err
	}
	defer g.abandon(request)
	cmd.Request = request
	if err := g.submitter.Submit(encodeAttach(cmd), 1); err != nil {
		return &Error{Code: core.CodeConnectionForced, Text: "node cannot reach the vhost's leader: " + err.Error()}
	}
	select {
	case err = <-try.answer:
	case <-ctx.Done():
		if !g.abandon(request) { // the result has just arrived
			if err = <-try.answer; err == nil {
				s.Detach()
			}
		}
		err = ctx.Err()
	}
	return err
}

func (g *group) attempt(s *Session) (uint64, *attempt, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.registered {
		return 0, nil, &Error{Code: core.CodeConnectionForced, Text: g.reason}
	}
	g.requests++
	try := &attempt{session: s, answer: make(chan error, 1)}
	g.attaching[g.requests] = try
	return g.requests, try, nil
}

// abandon cancels an attempt, and returns false if it already has a result. If the attach is
// applied later, attached undoes it.
func (g *group) abandon(request uint64) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	_, ok := g.attaching[request]
	delete(g.attaching, request)
	return ok
}

// Attached reports whether a session is attached to this node by a connection that is not closing.
func (b *Broker) Attached(id, session uint64) bool {
	g := b.group(id)
	if g == nil {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	s := g.sessions[session]
	return s != nil && !s.cut && !s.endpoint.Ending()
}

// submitFailed disconnects a session whose commands could not be submitted, unless it has ended.
func (g *group) submitFailed(s *Session, why error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.sessions[s.id] == s {
		s.disconnect(core.CodeConnectionForced, "node cannot accept commands for the vhost: "+why.Error())
	}
}

const insistEvery = 200 * time.Millisecond

// insist submits a command that must not be lost, and retries while the group refuses writes (a
// full disk). It stops when the registration is lost, which ends all of the node's attachments.
func (g *group) insist(registration uint64, command []byte) {
	for g.submitter.Submit(command, 1) != nil {
		time.Sleep(insistEvery)
		g.mu.Lock()
		lost := !g.registered || g.registration != registration
		g.mu.Unlock()
		if lost {
			return
		}
	}
}

// Registered reports that the node may submit commands to the group.
func (b *Broker) Registered(id, _ uint64) {
	if g := b.group(id); g != nil {
		g.mu.Lock()
		g.registered = true
		g.registration++
		g.mu.Unlock()
	}
}

// Unregistered reports that the node has lost its registration. It closes the group's endpoints
// with reason.
func (b *Broker) Unregistered(id uint64, reason string) {
	g := b.group(id)
	if g == nil {
		return
	}
	refusal := &Error{Code: core.CodeConnectionForced, Text: reason}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.registered = false
	g.reason = reason
	for _, s := range g.sessions {
		s.closed(refusal)
	}
	for _, try := range g.attaching {
		try.answer <- refusal
	}
	for _, applied := range g.closing {
		applied <- refusal
	}
	for _, answer := range g.asking {
		answer <- Event{Code: refusal.Code, Text: reason}
	}
	clear(g.asking)
	clear(g.closing)
	clear(g.sessions)
	clear(g.attaching)
}

// Dispatch passes the effects of an apply round to the endpoints. It is called from the group's
// apply goroutine.
func (b *Broker) Dispatch(id uint64, fx *core.Effects) {
	g := b.group(id)
	if g == nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	var s *Session // the previous event's session, which saves most lookups
	for i := 0; i < len(fx.List); i++ {
		e := &fx.List[i]
		switch e.Kind {
		case core.EffectAttached:
			g.attached(e.Attached())
			continue
		case core.EffectTopology:
			g.answered(e)
			continue
		case core.EffectNode, core.EffectLink:
			continue
		}
		if e.Session == 0 {
			g.refused(e)
			continue
		}
		if s == nil || s.id != e.Session {
			if s = g.sessions[e.Session]; s == nil {
				g.ended(e)
				continue
			}
		}
		if e.Kind == core.EffectPublished {
			if g.published != nil {
				g.published(s.connection, e)
			}
			continue
		}
		if s.cut && e.Kind != core.EffectDetached {
			continue
		}
		if e.Kind == core.EffectDetached {
			g.detached(s, e)
			s = nil
			continue
		}
		if e.Kind == core.EffectConsumerCancelled {
			s.reading.remove(e.Channel, e.Name)
		}
		i += g.gather(s, fx.List[i:]) - 1
	}
	for i, s := range g.touched {
		g.deliver(s)
		g.touched[i] = nil
	}
	g.touched = g.touched[:0]
}

// runMin consecutive deliveries go to their endpoint in a separate call, which saves copying them.
const runMin = 32

// gather collects the first event and the deliveries to the same session that directly follow it.
// It returns their number.
func (g *group) gather(s *Session, list []Event) (n int) {
	for n = 1; n < len(list) && list[n].Kind == core.EffectDelivered && list[n].Session == s.id; {
		n++
	}
	if n >= runMin {
		g.deliver(s)
		s.endpoint.Events(list[:n])
		return n
	}
	if len(s.pending) == 0 {
		g.touched = append(g.touched, s)
		s.pending = g.takeSpare()
	}
	s.pending = append(s.pending, list[:n]...)
	return n
}

// Limits on the slices that a group keeps for the next round: their number, and the events in each.
const (
	spareMax       = 64
	spareEventsMax = 8192
)

func (g *group) takeSpare() []Event {
	if n := len(g.spare) - 1; n >= 0 {
		s := g.spare[n]
		g.spare = g.spare[:n]
		return s
	}
	return nil
}

func (g *group) deliver(s *Session) {
	if len(s.pending) == 0 {
		return
	}
	s.endpoint.Events(s.pending)
	clear(s.pending) // releases the records
	if len(g.spare) < spareMax && cap(s.pending) <= spareEventsMax {
		g.spare = append(g.spare, s.pending[:0])
	}
	s.pending = nil
}

// detached ends an attachment that the state machine has ended.
func (g *group) detached(s *Session, e *Event) {
	g.deliver(s)
	if e.Command == entry.KindAttach {
		s.takenOver.Store(true)
	}
	s.closed(&Error{Code: core.CodeConnectionForced, Text: e.Text, Taken: e.Command == entry.KindAttach})
	delete(g.sessions, s.id)
}

func (g *group) attached(e core.Attached) {
	if e.Node != g.node {
		return
	}
	try := g.attaching[e.Attempt]
	if try == nil { // the client has stopped waiting
		lost := entry.Detach{Ref: entry.Ref{Session: e.Session, Epoch: e.Epoch}}
		go g.insist(g.registration, entry.Append(nil, &lost))
		return
	}
	delete(g.attaching, e.Attempt)
	s := try.session
	s.id = e.Session
	s.epoch = e.Epoch
	s.grant.State = e.State
	s.grant.Address = e.Address
	s.grant.InFlight = e.InFlight
	s.grant.Released = e.Released
	g.sessions[e.Session] = try.session
	try.answer <- nil
}

func (g *group) refused(e *Event) {
	if try := g.attaching[e.Request]; e.Kind == core.EffectRefused && e.Node == g.node && try != nil {
		delete(g.attaching, e.Request)
		try.answer <- &Error{Code: e.Code, Text: e.Text}
	}
}
