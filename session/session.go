package session

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/crowd"
	"github.com/understudy-mq/understudy/session/auth"
)

// Event is a result that the state machine sends to a session's endpoint. It is an alias, so that
// effects need no conversion on the hot path.
type Event = core.Effect

// Endpoint is a protocol's side of an attached session.
type Endpoint interface {
	// Events delivers events in order. The caller reuses the slice; the records that it refers to
	// are immutable and may be kept. It is called from the apply goroutine and must not block.
	Events([]Event)
	// Closed reports that the broker has ended the attachment (takeover, no leader, drain). The
	// endpoint must close the connection with the code and text. It is called at most once, no
	// Events follow, and it must not block.
	Closed(*Error)
	// Ending reports whether the connection is closing or closed, even if the session does not know
	// yet. It is safe from any goroutine.
	Ending() bool
}

// Error is a refusal for a client. Each protocol maps Code to its own codes.
type Error struct {
	Code core.Code
	Text string
	// Named is set if the refusal concerns a named session that the client requested.
	Named bool
	// Taken is set if another connection has taken the session over.
	Taken bool
	// Credential is set if an external user's credential has expired or was withdrawn.
	Credential bool
	// Shutdown is set if the node is stopping.
	Shutdown bool
	// Administrative is set if an operator has closed the connection or its session, or has deleted
	// its user.
	Administrative bool
}

func (e *Error) Error() string { return e.Text }

// flushBytes is the size at which a session submits its commands within a read burst.
const flushBytes = 128 << 10

// Session is an attachment to a session in the state machine. The command methods encode commands
// into a buffer, and Flush submits them.
type Session struct {
	id, epoch  uint64
	user       string
	vhost      string
	connection string
	home       Home
	homeOf     func(vhost string) (Home, bool)
	group      *group
	endpoint   Endpoint
	access     *auth.Access // nil allows everything
	external   *external    // nil for a local user
	consumers  consumers
	topics     topics
	links      bool           // Client.Links
	inherited  *core.Namesake // the session that was handed over for the attach; may be nil
	timestamps Timestamps
	share      share
	growth     growth
	reports    Reports // may be nil
	denied     func(user, principal, vhost, text string)
	lastDenial string                                       // last denial reported; suppresses repeats
	trace      func(string, uint64, *message.Record) []byte // nil if tracing is off
	// disconnected is set if the endpoint is closed but the state machine does not know yet. It is
	// guarded by group.mu.
	disconnected bool
	expelled     atomic.Bool // the node has closed the endpoint because the user has lost access
	// mayKeepQueues is set if exclusive queues end with the connection, and the client survives the refusal of a channel.
	mayKeepQueues bool
	ownsQueues    atomic.Bool // mayKeepQueues is set, and the client has declared an exclusive queue

	fragments    Fragments // nil in an ordinary vhost; else home.Group has the session's fragment
	pinned       bool      // Attach.Group was set
	topologyWait time.Duration
	pull         func(entry.Command, core.Fragment, uint64) // nil in an ordinary vhost

	grant       Grant
	dedup       *recogniser // nil if the session is anonymous or deduplication is off
	resends     *resends    // nil unless a policy deduplicates by message id
	will        *forwarding // the destination of a subscriber session's will, or nil
	willBytes   uint32      // the size of that will, which the attach announces
	willRevoked atomic.Bool
	unreadable  atomic.Bool // see ReadFailed
	takenOver   atomic.Bool // another connection has the session now

	buf   []byte // commands encoded since the last Flush
	n     int    // number of commands in buf
	later bool   // the last submit was deferrable, and may still be waiting
	err   error  // the error of an earlier submit

	publishes uint64 // among the commands in buf
	work      work
	metered   int            // the bytes of buf that count against the vhost's credit already
	published *atomic.Uint64 // Attach.Published
	meter     *meter         // nil for the broker's reports

	promises promises
	exact    *Exact // nil unless it is an exact session
	early    *early // nil if every reply comes from the log
	behind   bool   // catchUp has work to do

	drainAnswers   []chan Jobs // in the order of their commands; guarded by group.mu
	detachDeferred bool
	keptWaiting    bool // as of the last ReportWaiting

	takesNoAck atomic.Bool // the client has asked for no-ack deliveries

	pause pause
	ahead readAhead

	pending  []Event // events gathered by the current Dispatch
	unsynced []Event // events that wait for a sync point, or first for a removal's record
	recorded bool    // the first of them has its record

	writer crowd.Waiter // in group.writers

	written struct { // buffer of Written, which the writing goroutine calls
		sync.Mutex
		buf []byte
	}
}

// Attachment returns the reference that identifies this attachment in the state machine. It is a
// command method: after an early attach it submits that, and waits for the session's id.
func (s *Session) Attachment() entry.Ref {
	s.catchUp()
	if s.early != nil && s.early.attaching {
		s.err = s.Flush()
		s.catchUp()
	}
	if s.early != nil { // other sessions may now depend on this one, so its end must be applied
		s.group.mu.Lock()
		s.early.off = true
		s.group.mu.Unlock()
	}
	return s.ref(0)
}

// ID returns the session's id in the state machine, or its provisional id after an early attach.
func (s *Session) ID() uint64 {
	s.group.mu.Lock()
	defer s.group.mu.Unlock()
	return s.id
}

// User returns the authenticated user.
func (s *Session) User() string { return s.user }

// principal returns the value that tells the session's user from all others of the same name.
func (s *Session) principal() string { return auth.Principal(s.user, s.owner()) }

// Vhost returns the session's virtual host.
func (s *Session) Vhost() string { return s.vhost }

// Group returns the Raft group that has the session.
func (s *Session) Group() uint64 { return s.home.Group }

// Do encodes a command of this session, or a refusal in its place. The caller has set its Channel.
// Do normalises the names in cmd.
func (s *Session) Do(cmd entry.Addressed) {
	if err := s.validate(cmd); err != nil {
		s.refuse(channelOf(cmd), cmd.Kind(), err.Code, err.Text)
		return
	}
	s.DoValidated(cmd)
}

// DoValidated is Do for a command that the caller has passed to Validate. An import of definitions
// uses it to restore objects that an earlier version accepted and Validate refuses.
func (s *Session) DoValidated(cmd entry.Addressed) {
	s.promises.trackConfirms(cmd)
	s.noteWork(cmd.Kind())
	if s.access != nil {
		if text := s.authorizeChannel(cmd); text != "" {
			s.refuse(channelOf(cmd), cmd.Kind(), core.CodeNotAllowed, text)
			return
		}
		if text := s.checkAccess(cmd); text != "" {
			s.refuseAccess(channelOf(cmd), cmd.Kind(), auth.Read, sourceOf(cmd), text)
			return
		}
	}
	if err := s.checkGrowth(cmd); err != nil {
		s.refuse(channelOf(cmd), cmd.Kind(), err.Code, err.Text)
		return
	}
	if s.access != nil && s.external != nil {
		s.external.note(cmd)
	}
	s.noteUnanswered(cmd)
	if s.fragments != nil && s.acrossFragments(cmd) {
		return
	}
	if x, closes := cmd.(*entry.ChannelClose); closes {
		s.endMessage(x.Channel)
		s.releaseWithheld(func(channel uint16) bool { return channel == x.Channel })
		s.reportRevokedChannels(func(channel uint16) bool { return channel == x.Channel })
	}
	if x, declares := cmd.(*entry.QueueDeclare); declares && x.Exclusive && s.mayKeepQueues {
		s.ownsQueues.Store(true)
	}
	if s.pull != nil {
		cmd.Address(s.id, s.epoch)
		s.pullFor(cmd)
	}
	s.add(cmd)
}

// add encodes an accepted command, for an early answer or for the log.
func (s *Session) add(cmd entry.Addressed) {
	if startsNoAck(cmd) {
		s.takesNoAck.Store(true)
	}
	if s.exact != nil {
		cmd = s.exact.replace(cmd)
	}
	if cmd != nil && !s.askEarly(cmd) {
		s.catchUp()
		s.appendCommand(cmd)
		s.flushIfFull()
	}
}

func (s *Session) appendCommand(cmd entry.Addressed) {
	if e := s.early; e != nil {
		channel := channelOf(cmd)
		e.setUse(channel, e.channels[channel].after(cmd))
		if cmd.Kind() == entry.KindChannelOpen {
			e.opened = e.sent + 1
		}
	}
	cmd.Address(s.id, s.epoch)
	if cmd.Kind() != entry.KindBar {
		s.promises.add(cmd)
	}
	s.buf = entry.Append(s.buf, cmd)
	s.n++
}

// Publish encodes a publish; rec is copied. If inPieces is set, the body is the channel's
// pieces (Fragment) followed by rec.Body.
func (s *Session) Publish(channel uint16, mandatory, inPieces bool, rec *message.Record) {
	s.catchUp()
	presettled := s.promises.addPublish(channel)
	if !s.allows(channel, rec) {
		return
	}
	var x entry.Publish // set field by field: a literal would be built and then copied
	x.Ref = s.ref(channel)
	x.Mandatory = mandatory
	x.Fragmented = inPieces
	x.Presettled = presettled
	if s.dedup != nil {
		if wrong := s.dedup.recognise(rec); wrong != "" {
			s.refuse(channel, entry.KindPublish, core.CodePreconditionFailed, wrong)
			return
		}
		x.Presettled = presettled || s.dedup.presettled
		x.DedupID = s.dedup.id
		x.Publisher = s.dedup.publisher
		x.Sequence = s.dedup.sequence
		if s.resends != nil && s.dedup.fromMessage {
			s.identifyResend(&x, rec)
		} else {
			s.addChecksum(&x, rec)
		}
		if len(s.dedup.queue) > 0 && !s.directToQueue(&x, rec) {
			return
		}
	}
	s.publish(&x, rec)
}

// PublishKnown encodes a mandatory publish of a named session, with a deduplication id that the
// endpoint chose. A repeat has no effect. first marks a new message, even if its id is known.
func (s *Session) PublishKnown(channel uint16, inPieces bool, rec *message.Record, id []byte, first bool) {
	s.catchUp()
	s.promises.made = true
	x := entry.Publish{Ref: s.ref(channel), Mandatory: true, Fragmented: inPieces, DedupID: id, First: first}
	x.Presettled = s.promises.addPublish(channel)
	if s.allows(channel, rec) {
		s.publish(&x, rec)
	}
}

// allows reports whether a publish is valid and permitted. Otherwise it encodes a refusal.
func (s *Session) allows(channel uint16, rec *message.Record) bool {
	if !deliverable(rec) {
		err := ValidateMessage(rec)
		s.refuse(channel, entry.KindPublish, err.Code, err.Text)
		return false
	}
	if s.access == nil {
		return true
	}
	text := MayPublish(s.access, rec)
	if text != "" {
		s.refuseAccess(channel, entry.KindPublish, auth.Write, string(rec.Exchange), text)
	}
	return text == ""
}

func (s *Session) publish(x *entry.Publish, rec *message.Record) {
	if x.Fragmented {
		s.endMessage(x.Channel)
	}
	if s.timestamps != TimestampsOff && len(x.Queue) == 0 { // a moved message has arrived before
		var err *Error
		if rec, err = s.timestamps.stamp(rec, time.Now()); err != nil {
			s.refuse(x.Channel, entry.KindPublish, err.Code, err.Text)
			return
		}
	}
	if s.trace != nil {
		x.Trace = s.trace(s.vhost, s.home.Group, rec)
	}
	b := entry.AppendPublishHead(s.buf, x, message.RecordBytes(rec))
	s.buf = append(message.AppendRecord(b, rec), rec.Body...) // one assignment, so that a panic cannot leave half a command
	s.publishes++
	s.work.published += len(rec.Body) + len(rec.Properties)
	s.meter.countMessage()
	s.encoded()
}

// reportDenial reports a denial, unless it repeats the last one.
func (s *Session) reportDenial(text string) {
	if text != s.lastDenial {
		s.lastDenial = text
		s.denied(s.user, s.principal(), s.vhost, text)
	}
}

// refuse encodes a refusal in a command's place.
func (s *Session) refuse(channel uint16, kind entry.Kind, code core.Code, text string) {
	if code == core.CodeAccessRefused && s.retriesAuthorization() {
		return
	}
	s.catchUp()
	if code != core.CodePreconditionFailed && code != core.CodeNotFound && code != core.CodeResourceError {
		s.reportDenial(text)
	}
	s.buf = entry.Append(s.buf, &entry.Refuse{Ref: s.ref(channel), Command: kind, Code: uint8(code), Text: text})
	s.encoded()
}

// Fragment encodes a piece (at most PieceBytes) of a large body, before its Publish.
func (s *Session) Fragment(channel uint16, piece []byte) { s.FragmentOf(channel, [][]byte{piece}) }

// FragmentOf is Fragment for a piece that consists of several slices. Unless the session is exact,
// the Submitter gets those slices without a copy, after the commands encoded so far. It may delay
// them by a few milliseconds for the rest of the body, which the client is still writing.
func (s *Session) FragmentOf(channel uint16, pieces [][]byte) {
	s.catchUp()
	if s.resends != nil {
		s.resends.addBody(channel, pieces...)
	}
	if s.dedup != nil && !s.dedup.bridge {
		s.dedup.addPiece(channel, pieces)
	}
	size := 0
	for _, p := range pieces {
		size += len(p)
	}
	s.buf = entry.AppendFragmentHead(s.buf, s.ref(channel), size)
	s.work.published += size
	s.meter.countBytes(size)
	if s.exact == nil {
		s.n++
		s.later = false
		if s.early != nil {
			s.early.needed = s.early.sent + 1
		}
		s.err = s.submitWith(size, func(before []byte, n int) error {
			return s.group.submitter.SubmitJoined(append([][]byte{before}, pieces...), n)
		})
		return
	}
	for _, p := range pieces {
		s.buf = append(s.buf, p...)
	}
	s.metered += size
	s.encoded()
}

// Settle encodes the outcome of the deliveries first to last. With multiple it covers all unsettled
// deliveries up to last, or all of them if last is 0.
func (s *Session) Settle(channel uint16, outcome entry.Outcome, multiple bool, first, last uint64) {
	s.catchUp()
	s.promises.addSettle()
	s.noteWork(entry.KindSettle)
	x := entry.Settle{Ref: s.ref(channel), Outcome: outcome, Multiple: multiple, First: first, Last: last}
	s.buf = entry.AppendSettle(s.buf, &x)
	s.encoded()
}

func (s *Session) ref(channel uint16) entry.Ref {
	return entry.Ref{Session: s.id, Epoch: s.epoch, Channel: channel}
}

func (s *Session) encoded() {
	s.n++
	s.flushIfFull()
}

func (s *Session) flushIfFull() {
	if len(s.buf)-s.metered >= flushBytes {
		s.flushFull()
	}
}

func (s *Session) flushFull() {
	if s.exact == nil {
		s.err = s.Flush()
	} else { // an exact session submits all input that has waited at once, which would pass its vhost's limit
		s.meterBuffer()
	}
}

func (s *Session) meterBuffer() {
	if s.publishes > 0 {
		s.meter.countBytes(len(s.buf) - s.metered)
		s.metered = len(s.buf)
	}
}

// Flush submits the encoded commands. It blocks while the group has too many in flight, which puts
// back-pressure on this connection. An error means that the node cannot write to the group;
// Endpoint.Closed gets the reason.
func (s *Session) Flush() error {
	s.endBurst()
	if s.n == 0 && !s.later {
		return s.err
	}
	s.later = false
	return s.submitWith(0, s.submitNow)
}

// FlushLater is Flush for commands that nobody waits for, such as the acknowledgements of a client
// with enough credit. The next Flush ends their wait, even if it has no commands.
func (s *Session) FlushLater() error {
	s.endBurst()
	if s.n == 0 {
		return s.err
	}
	s.later = true
	return s.submitWith(0, s.submitLater)
}

// submitWith submits the buffer in its vhost's turn. submit adds so many joined bytes to it.
func (s *Session) submitWith(joined int, submit func([]byte, int) error) error {
	if s.err != nil {
		return s.err
	}
	s.pause.await(s.endpoint)
	s.meterBuffer()
	if s.publishes > 0 && s.published != nil {
		s.published.Add(s.publishes)
	}
	s.publishes, s.metered = 0, 0
	size := len(s.buf) + joined
	endTurn := s.group.submitter.AwaitTurn(s.vhost, size)
	s.err = submit(s.buf, s.n)
	endTurn(size)
	s.n = 0
	s.submitted()
	s.promises.made = false
	if s.buf = s.buf[:0]; cap(s.buf) > 6*flushBytes {
		s.buf = nil // one large piece must not leave a large buffer behind
	}
	if s.err != nil {
		s.group.submitFailed(s, s.err)
	}
	return s.err
}

// Written reports that the channel's deliveries up to tag have reached the socket. It may run
// concurrently with the command methods.
func (s *Session) Written(channel uint16, tag uint64) error {
	s.written.Lock()
	defer s.written.Unlock()
	s.written.buf = entry.Append(s.written.buf[:0], &entry.Written{Ref: s.ref(channel), Tag: tag})
	return s.submitRelaxed(s.written.buf, 1, false)
}

// Progress reports that a stream's consumer has settled all messages before offset. It may run
// concurrently with the command methods. If it fails, the session has ended (Endpoint.Closed).
func (s *Session) Progress(channel uint16, consumer string, offset uint64) {
	_ = s.submitRelaxed(entry.Append(nil, &entry.Progress{Ref: s.ref(channel), Tag: consumer, Offset: offset}), 1, true)
}

// Grant returns the session's effective settings and state. An anonymous session's is zero.
func (s *Session) Grant() Grant { return s.grant }

// Answered reports that the client replied to the close of its connection, and so is alive. After a
// takeover this lets the state machine stop two processes that compete for one session.
func (s *Session) Answered() {
	if s.takenOver.CompareAndSwap(true, false) {
		// An error is harmless: this node is not registered, so the takeover was no conflict.
		_ = s.group.submitter.Submit(entry.Append(nil, &entry.Answered{Ref: s.ref(0)}), 1)
	}
}
