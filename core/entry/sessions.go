package entry

import "strings"

// The kinds of command about named sessions.
const (
	KindAnswered Kind = iota + 80
	KindSessionStatus
	KindSessionClose
	KindAbandoned       // needs feature.AbandonedDeliveries
	KindUnreadable      // needs feature.UnreadableDeliveries
	KindUnsent          // needs feature.UnsentDeliveriesReturn
	KindSessionHandOver // needs feature.SessionHandOver
	KindRevoked         // needs feature.SessionHandOver
	kindSessionsEnd
)

// Expect selects how an Attach treats an existing or missing session with its key.
type Expect uint8

// The ways in which an Attach can treat an existing or missing session.
const (
	ExpectAny    Expect = iota // resume the session, or make it
	ExpectResume               // refuse if the session does not exist
	ExpectNew                  // end any existing session, and create a new one
)

func (x *Expect) code(c *coder) { c.u8((*uint8)(x)) }

type (
	// Attach opens a session on the sending node, or resumes it. The answer is an EffectAttached, or
	// an EffectRefused with Request and no session: with core.CodeNotFound (ExpectResume, and there is
	// none), CodeResourceLocked (contended: see Answered), CodeConnectionForced (another process has
	// attached since this one did) or CodeNotAllowed (a limit, no such vhost, a key that is too long).
	// The text is for the client.
	Attach struct {
		Request    uint64 // the node's number for the attempt, which the effect repeats
		Vhost      string
		User       string // authenticated
		Key        string // names the session within its user and vhost; "" for an anonymous session
		Connection string // the connection's display name
		// Process is a random value per start of the client's process (x-session-incarnation), ""
		// if the client gives none. Once another process has attached, an earlier process is
		// refused permanently. An empty Process is never refused for that reason.
		Process string
		// Expiry is how long the session outlives its connection, in seconds, after the node has
		// capped the client's request. 0 ends it with the connection.
		Expiry uint32
		Expect Expect
		// KeepInFlight says that the client still has the deliveries of its lost connection and will
		// settle them: they are not sent again. It counts only while Process stays the same.
		KeepInFlight bool
		// KeepOnClose makes an End act as a Detach, so that the session survives a clean close.
		KeepOnClose bool
		// SessionsMax limits the user's named sessions in the vhost, attached or not; 0 is no limit. It
		// is checked only when a session is created.
		SessionsMax uint32
		// Address is an unguessable random string. The session keeps its first one, and every
		// EffectAttached returns that. The node derives names from it that outlive the connection, such
		// as that of a direct reply-to queue.
		Address string
		// VhostID prevents attaching to a later vhost with the same name. "" accepts any vhost with the
		// name.
		VhostID string
		// Title is the name that the client has given its connection. It needs feature.ConnectionTitles.
		Title string
	}
	// Detach says that the connection is lost, for whatever reason but an orderly close: an anonymous
	// session ends with it, a named one lives on until its expiry.
	Detach struct{ Ref }
	// End closes a session cleanly, or detaches a named one with KeepOnClose. It gets a reply in both
	// cases.
	End struct{ Ref }

	// Answered reports that the connection whose attachment Ref names was still alive when another
	// took its session over (EffectDetached with Command KindAttach): it answered the close, say.
	// After three such takeovers in 30 s between connections with the same Process the session is
	// contended: while it is attached, it refuses every Attach, until none has come for 30 s.
	Answered struct{ Ref }
	// Abandoned reports that the client's side has ended the connection whose attachment Ref names. It
	// precedes the Detach or End, or follows a takeover that the connection did not answer. In a named
	// session without a Process, the connection's deliveries then count as failed.
	Abandoned struct{ Ref }
	// SessionStatus requests an EffectStatus, in order with the channel's commands. It serves
	// basic.get and a passive queue.declare on amq.session.
	SessionStatus struct{ Ref }
	// SessionClose is an operator's command to end a session, attached or not. Its deliveries are
	// requeued, its exclusive queues are deleted, and its connection is closed with Text. An unknown
	// id is no error.
	SessionClose struct {
		Session uint64
		Text    string
	}
	// Revoked reports that the node ends a channel, or with channel 0 the connection, because the user has lost
	// access. No delivery counts as failed, and auto-delete queues are spared as in a crash. The channel fails, and
	// awaits its ChannelClose. For a connection it has the effect of a Detach, or in an exact session of an End.
	Revoked struct{ Ref }
	// SessionHandOver takes a named session from its user. Its connection is closed with Text, its will
	// is cancelled, and it gives up what it holds of other queues than its own. It keeps those, its
	// subscriptions and its deduplication ids until it expires. A session that only stands for a sidecar's
	// connection ends instead, as with Revoked.
	SessionHandOver struct {
		Session uint64
		Epoch   uint64 // if it is not 0, a session that has had another connection since is spared
		Text    string
		// User and Owner are those who get the session. Without a User it waits for one under its former name.
		User, Owner string
	}
)

// RevokedConnection is the connection name of a session between a SessionHandOver and its next attach.
const RevokedConnection = "(access revoked)"

// Kind implements Command.
func (*SessionHandOver) Kind() Kind { return KindSessionHandOver }

func (x *SessionHandOver) code(c *coder) {
	c.u64(&x.Session)
	c.u64(&x.Epoch)
	c.str(&x.Text)
	c.str(&x.User)
	c.str(&x.Owner)
}

func (*Answered) Kind() Kind      { return KindAnswered }
func (*Abandoned) Kind() Kind     { return KindAbandoned }
func (*Revoked) Kind() Kind       { return KindRevoked }
func (*SessionStatus) Kind() Kind { return KindSessionStatus }
func (*SessionClose) Kind() Kind  { return KindSessionClose }

// titleSeparator lets an Attach's Title share the field of its Connection, which never has these bytes. A
// field of its own would need a new kind for each of the commands that embed an Attach.
const titleSeparator = "\x00\xff"

func (x *Attach) code(c *coder) {
	c.u64(&x.Request)
	c.str(&x.Vhost)
	c.str(&x.User)
	c.str(&x.Key)
	names := x.Connection
	if x.Title != "" {
		names += titleSeparator + x.Title
	}
	c.str(&names)
	if !c.encoding {
		x.Connection, x.Title, _ = strings.Cut(names, titleSeparator)
	}
	c.str(&x.Process)
	c.u32(&x.Expiry)
	x.Expect.code(c)
	c.boolean(&x.KeepInFlight)
	c.boolean(&x.KeepOnClose)
	c.u32(&x.SessionsMax)
	c.str(&x.Address)
	c.str(&x.VhostID)
}
func (x *Answered) code(c *coder)      { x.Ref.code(c) }
func (x *Abandoned) code(c *coder)     { x.Ref.code(c) }
func (x *Revoked) code(c *coder)       { x.Ref.code(c) }
func (x *SessionStatus) code(c *coder) { x.Ref.code(c) }
func (x *SessionClose) code(c *coder) {
	c.u64(&x.Session)
	c.str(&x.Text)
}
