package session

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/fair"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/internal/limits"
	"github.com/understudy-mq/understudy/internal/ticket"
	"github.com/understudy-mq/understudy/session/auth"
)

// Attach is a request for a session.
type Attach struct {
	Vhost      string
	User       string
	Connection string        // display name: "peer -> local"
	Properties message.Table // the client's properties, which may name a session (Request)
	ClientID   string        // container-id of AMQP 1.0, "" for AMQP 0-9-1
	// Own marks the broker's own session, which has no permission checks, and no limits of its user.
	Own bool
	// Part requests a named session for a part of a connection, regardless of properties and
	// policies. It counts towards the vhost's connection limit, but not the user's. An exact part
	// has a socket of its own, so it counts towards both unless a ticket shows that it belongs to a connection.
	Part *Part
	// Subscriber requests a subscriber session, regardless of properties and policies.
	Subscriber *Subscriber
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
	// Protocol labels the statistics of an MQTT or STOMP client. AMQP clients leave it zero.
	Protocol entry.Protocol
	// Exact requests an exact session; may be nil.
	Exact *Exact
	// Published counts the publishes that the session has submitted; may be nil.
	Published *atomic.Uint64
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
}

// Connect is Attach for a client's connection, subject to Options.Admit. It may return
// before the state machine has the session.
func (b *Broker) Connect(ctx context.Context, a Attach, e Endpoint) (*Session, error) {
	if err := b.admit(ctx, &a); err != nil {
		return nil, err
	}
	return b.attach(ctx, a, e, true)
}

// Attach attaches endpoint e to a session, and returns when the state machine has applied that. A
// refusal is an *Error.
func (b *Broker) Attach(ctx context.Context, a Attach, e Endpoint) (*Session, error) {
	return b.attach(ctx, a, e, false)
}

// attach does the work of Attach, or of Connect if client is set.
func (b *Broker) attach(ctx context.Context, a Attach, e Endpoint, client bool) (*Session, error) {
	home, g, err := b.locate(ctx, a)
	if err != nil {
		return nil, err
	}
	if err := b.awaitGroup(ctx, a, home.Group); err != nil {
		return nil, err
	}
	s := b.newSession(a, e, home, g)
	if err := s.chooseExact(a); err != nil {
		return nil, err
	}
	if a.Lease != nil {
		if err := b.useLease(s, a.Lease); err != nil {
			return nil, err
		}
	}
	if !a.Own {
		if err := b.enter(s, a.Part != nil); err != nil {
			return nil, err
		}
	}
	s.watchLease(b.o.Logger)
	attached := false
	defer func() {
		if !attached { // also after a panic
			s.release()
		}
	}()
	// The turn follows the check of permissions, or a stranger could use up the vhost's rate. A sidecar's resume needs none.
	if client && a.Part == nil && (a.Exact == nil || !a.Exact.Resumes) {
		if err := b.flow.awaitTurn(ctx, a.Vhost); err != nil {
			return nil, err
		}
	}
	if err := b.attachSession(ctx, a, s, client); err != nil {
		s.handBack()
		return nil, err
	}
	attached = true
	s.setProtocol(a.Protocol)
	b.Stats.Attached.Add(1)
	return s, nil
}

// attachSession attaches an admitted session of any kind.
func (b *Broker) attachSession(ctx context.Context, a Attach, s *Session, client bool) error {
	if s.exact != nil {
		return b.attachExact(ctx, a, s)
	}
	cmd, err := b.attachCommand(a, s)
	if err == nil {
		err = b.submitAttach(ctx, a, s, cmd, client)
	}
	return markNamed(err, cmd.Key != "")
}

// locate returns a vhost's home, and the group that the new session belongs in. In a fragmented
// vhost, home.Group is that of the chosen fragment.
func (b *Broker) locate(ctx context.Context, a Attach) (home Home, g *group, err error) {
	if b.o.AwaitVhost != nil {
		b.o.AwaitVhost(ctx, a.Vhost)
	}
	home, ok := b.o.VhostHome(a.Vhost)
	if !ok && b.o.Starting != nil && b.o.Starting() {
		return home, nil, unavailable(errors.New("this node is starting, and does not know its vhosts yet: try again"))
	}
	if !ok {
		return home, nil, &Error{Code: core.CodeNotAllowed, Text: fmt.Sprintf("vhost %s not found", a.Vhost)}
	}
	if home.Fragments != "" {
		if home.Group, err = b.fragmentFor(ctx, a, home); err != nil {
			return home, nil, err
		}
		if a.InFragment != nil {
			a.InFragment(home.Group)
		}
	}
	g = b.group(home.Group)
	if g == nil {
		return home, nil, unavailable(fmt.Errorf("this node has not opened the Raft group of vhost '%s' yet: try again", a.Vhost))
	}
	return home, g, nil
}

// awaitGroup returns nil once the group may serve the vhost, and the node is registered in it.
func (b *Broker) awaitGroup(ctx context.Context, a Attach, group uint64) error {
	if exact := a.Exact != nil && a.Exact.Unprotected == ""; b.o.AdmitDirect != nil && !exact && !a.Own {
		if err := b.o.AdmitDirect(ctx, group); err != nil {
			return unavailable(err)
		}
	}
	if b.o.CheckVhost != nil {
		if err := b.o.CheckVhost(ctx, a.Vhost, group); err != nil {
			return unavailable(err)
		}
	}
	if b.o.Enter != nil {
		if err := b.o.Enter(ctx, group); err != nil {
			return unavailable(err)
		}
	}
	return nil
}

// newSession returns a session that has neither permissions nor an id yet.
func (b *Broker) newSession(a Attach, e Endpoint, home Home, g *group) *Session {
	s := &Session{
		group:      g,
		endpoint:   e,
		user:       a.User,
		vhost:      a.Vhost,
		connection: a.Connection,
		home:       home,
		homeOf:     b.o.VhostHome,
		denied:     b.o.DeniedTo,
		trace:      b.o.Trace,
		reports:    b.o.Reports,
		published:  a.Published,
		links:      a.Client != nil && a.Client.Links,
	}
	if !a.Own {
		s.growth = growth{&b.flow, b.o.Presence}
	}
	if a.User != "" { // the broker's own reports keep their times
		s.timestamps = b.o.Timestamps
		s.meter = b.flow.meter(a.Vhost)
	}
	if home.Fragments != "" {
		s.fragments = b.o.Fragments
		s.pinned = a.Group != 0
		s.topologyWait = a.TopologyWait
		s.pull = b.o.Pull
	}
	return s
}

// submitAttach attaches s in the state machine, early if possible. It then makes the checks that
// need an attached session.
func (b *Broker) submitAttach(ctx context.Context, a Attach, s *Session, cmd entry.Attach, client bool) error {
	if err := b.inherit(s, cmd.Key); err != nil {
		return err
	}
	unreadable, err := b.unreadable(s, cmd.Key)
	if err != nil {
		return err
	}
	full := &entry.AttachOwned{AttachClient: identify(a, cmd), Owner: s.owner(), Unreadable: unreadable}
	if err := s.checkAttachGrowth(full, a.Subscriber); err != nil {
		return err
	}
	if client {
		s.allowRelaxed(&a)
		s.mayKeepQueues = a.Protocol == entry.ProtocolAMQP091 && cmd.Expiry == 0
	}
	early := client && a.Protocol == 0 && s.group.attachEarly(full, s)
	if !early {
		if err := s.group.attach(ctx, full, s); err != nil {
			return err
		}
	}
	if s.fragments != nil && !a.Own {
		if err := s.admitToFragment(ctx, a); err != nil {
			return err
		}
	}
	if why := s.excluded(); why != nil { // revoked meanwhile; Reauthorize may have missed it
		s.Detach()
		return why
	}
	return nil
}

// unavailable returns the refusal of a client that may succeed later, or at another node.
func unavailable(cause error) error {
	return &Error{Code: core.CodeConnectionForced, Text: cause.Error()}
}

// markNamed marks a refusal as Named if the client requested a named session.
func markNamed(err error, named bool) error {
	var e *Error
	if !named || !errors.As(err, &e) {
		return err
	}
	x := *e
	x.Named = true
	return &x
}

// attachCommand builds the Attach command from the client's properties.
func (b *Broker) attachCommand(a Attach, s *Session) (entry.Attach, error) {
	cmd := entry.Attach{Vhost: a.Vhost, VhostID: s.home.ID, User: a.User, Connection: a.Connection}
	if a.Subscriber != nil {
		return b.subscriberCommand(a, s, cmd)
	}
	cmd.Title = s.titleOf(&a)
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
	if s.dedup != nil {
		s.dedup.stomp = a.Protocol == entry.ProtocolSTOMP
	}
	s.resends = newResends(&r, a.Properties)
	s.grant = Grant{Named: true, Expiry: r.Expiry, KeepInFlight: r.KeepInFlight, KeepNumbers: r.KeepNumbers}
	cmd.Key = r.Key
	cmd.Process = r.Incarnation
	cmd.Expiry = r.Expiry
	cmd.Expect = entry.Expect(r.Expect)
	cmd.KeepInFlight = r.KeepInFlight
	cmd.KeepOnClose = r.KeepOnClose
	cmd.SessionsMax = b.sessionsMax.Load()
	cmd.Address = rand.Text()
	return cmd, nil
}

// titleOf returns the client's own name for a connection, or "" if the log cannot have it yet.
func (s *Session) titleOf(a *Attach) string {
	title := cmp.Or(a.ClientID, ConnectionName(a.Properties))
	if title == "" || !feature.ConnectionTitles.In(s.group.o.Level(s.home.Group)) {
		return ""
	}
	return strings.ToValidUTF8(title[:min(len(title), connectionNameMax)], "")
}

// policyOf returns the session policy of a connection, and logs a policy whose pattern reached the
// backtracking limit.
func (b *Broker) policyOf(a Attach) (core.SessionPolicy, error) {
	p, err := b.o.FindPolicy(a.Vhost, a.User, cmp.Or(ConnectionName(a.Properties), a.ClientID))
	if p.Undecided != "" {
		limits.PatternSteps.Report(b.o.Logger, fmt.Sprintf("policy '%s' in vhost '%s'", p.Undecided, a.Vhost))
	}
	return p, err
}

// cappedExpiry returns the expiry that a session gets. Bridges and the parts of a connection ask
// for an expiry that no user chose, so their cap is not reported.
func (b *Broker) cappedExpiry(a Attach, asked uint32) uint32 {
	limit := b.expiryMax.Load()
	if limit == 0 || asked <= limit {
		return asked
	}
	if _, bridge := a.Properties.Get("x-session-bridge"); !bridge && a.Part == nil {
		limits.SessionExpiry.ReportIn(b.o.Logger, a.Vhost,
			fmt.Sprintf("a session of user '%s' in vhost '%s', which asked for %d s and got %d s", a.User, a.Vhost, asked, limit))
	}
	return limit
}

// enter checks the user's access to the vhost, and the user's connection limit.
func (b *Broker) enter(s *Session, part bool) error {
	if b.o.Access == nil {
		return nil
	}
	var refusal *Error
	var ok bool
	if x := s.external; x != nil {
		s.access, ok = b.o.Access.EnterWith(x.lease, s.vhost, x.isTopic)
		if err := x.lease.Identity().Remote().RecentFailure(); !ok && err != nil {
			b.o.DeniedTo(s.user, s.principal(), s.vhost, err.Error())
			return unavailable(err)
		}
	} else {
		s.access, ok = b.o.Access.Enter(s.user, s.vhost, func(exchange string) bool { return b.o.IsTopic(s.vhost, exchange) })
	}
	if !ok {
		refusal = &Error{Code: core.CodeNotAllowed, Text: noEntry(s.user, s.vhost)}
	} else if part && s.exact == nil {
		return nil
	} else if part && s.exact.Role == ticket.Link {
		s.share.usage = b.usage // its client could otherwise open channels beyond the user's limit
		return nil
	} else if refusal = s.takeConnection(b.usage); refusal == nil {
		return nil
	}
	b.o.DeniedTo(s.user, s.principal(), s.vhost, refusal.Text)
	return refusal
}

// attempt is an attach that waits for its result from the state machine.
type attempt struct {
	session *Session
	answer  chan error // buffered: the dispatcher never waits
}

// attachesInFlight is the window of a vhost's unapplied attaches from one node. A storm then advances only as fast as
// the group applies it, together with the requests that follow each attach. Without the window, all of those would be
// in the log ahead of other vhosts' commands.
const attachesInFlight = 64

// attach proposes the attachment and waits until it is applied.
func (g *group) attach(ctx context.Context, cmd *entry.AttachOwned, s *Session) error {
	if s.exact == nil || !s.exact.Resumes { // the application behind a sidecar's resume is connected, and waits
		turn := g.attaches.Ask(fair.SourceOfName(s.vhost))
		defer turn.Release()
		if !turn.Wait(ctx.Done()) {
			return ctx.Err()
		}
	}
	request, try, err := g.attempt(s)
	if err != nil {
		return err
	}
	defer g.abandon(request)
	cmd.Request = request
	g.submitRecords() // limits and client ids must take this node's earlier connections into account
	if err := g.submitter.Submit(s.encodeAttach(cmd), 1); err != nil {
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

func (g *group) attached(event *Event) {
	e := event.Attached()
	if e.Node != g.o.Node {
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
	if entry.IsProvisional(s.id) {
		g.replaceProvisional(s, e.Session)
	} else {
		g.sessions[e.Session] = s
		s.grant.State = e.State
		s.grant.Address = e.Address
		s.grant.InFlight = e.InFlight
		s.grant.Released = e.Released
	}
	if s.exact != nil {
		s.exact.Resumption = event.Resumption()
	}
	s.id = e.Session
	s.epoch = e.Epoch
	if s.disconnected { // the session was expelled under its provisional id, which the state machine ignores
		go g.insist(g.registration, entry.Append(nil, s.lastCommand()))
	}
	try.answer <- nil
}

func (g *group) refused(e *Event) {
	if try := g.attaching[e.Request]; e.Kind == core.EffectRefused && e.Node == g.o.Node && try != nil {
		delete(g.attaching, e.Request)
		refusal := &Error{Code: e.Code, Text: e.Text}
		g.revokeProvisional(try.session, refusal)
		try.answer <- refusal
	}
}
