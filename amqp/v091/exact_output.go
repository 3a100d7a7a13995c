package v091

import (
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session"
)

const (
	// markBytes is the output, or the stored input, after which a mark is due.
	markBytes = 64 << 10
	// markInterval is the time after which progress alone gets a mark.
	markInterval = 250 * time.Millisecond
	// unreplicatedSamples is the number of a connection's submits whose replication is tracked singly.
	unreplicatedSamples = 256
	// hostsEvery is how often the nodes' addresses are compared with those last sent.
	hostsEvery = 5 * time.Second
)

// markAtOnce is the notice that the client waits for every mark.
type markAtOnce struct{}

// brokerClose is the notice of a close that the client has not caused.
type brokerClose struct{ *session.Error }

// exactOutput is the sender's state of an exact session. As a notice, it replaces that state.
type exactOutput struct {
	exact.Mark // the next one
	memo       connectionMemo
	input      *appliedInput
	tunnel     *tunnelQueries // nil unless the session is a tunnel

	waiting bool // the handshake is not complete
	kept    []session.Event

	channels map[uint16]outChannel // these two are from the previous connection
	early    earlyAnswer

	attempt      uint64 // of the client's hello
	storedBefore uint64 // by the previous connections, whose last marks the client may lack
	takesNotes   bool   // a standby may lack the deliveries
	note         exact.Note

	recovering bool
	atOnce     bool
	unmarked   int        // about the bytes of output since the last mark
	told       exact.Mark // the last mark
	toldAt     time.Time
	toldMemo   connectionMemo
	changed    []uint16 // the channels whose memos are outdated
	unsent     uint64   // within a batch from a stream, the tag of its next delivery; otherwise 0
	unsentOn   uint16   // the channel of that batch
	scratch    []byte

	replicated   func() uint64 // returns the last entry that every standby has
	unreplicated []storedAt

	takesPieces func() bool // nil once the client knows that

	currentHosts func() []string
	hosts        []string
	hostsAt      time.Time
}

// storedAt says that an entry completes the input before an offset.
type storedAt struct{ index, offset uint64 }

// exactNotice handles a notice that is not a method of AMQP.
func (s *sender) exactNotice(frame any) {
	switch f := frame.(type) {
	case *exactOutput: // its Mark makes it a Frame too
		s.beginExact(f)
	case *pendingQuery: // its Query makes it a Frame too
		s.tunnelNotice(f)
	case exact.Frame:
		s.buf = exact.Append(s.buf, f)
	case earlyAnswer:
		s.answerEarly(f)
	case markAtOnce:
		s.exact.atOnce = true
	case brokerClose:
		s.closeFor(f.Error, f.Resumable())
	default:
		s.tunnelNotice(frame)
	}
}

// closeFor closes the connection for a reason of the broker.
func (s *sender) closeFor(why *session.Error, resumable bool) {
	if s.exact != nil && resumable {
		s.shared.Closing.Store(true)
		s.mark()
		s.shared.retried.Store(true)
		s.buf = exact.Append(s.buf, &exact.Notice{Of: exact.KindRetry, Reason: why.Text})
	}
	f := &fault{code: why.Code, text: why.Text}
	if why.Credential && s.exact != nil && s.exact.tunnel != nil {
		f.id = exact.Kind(exact.CloseCredential).ID()
	}
	s.notice(connectionClose(f))
}

// beginExact installs x, which is nil if the client has got another kind of session.
func (s *sender) beginExact(x *exactOutput) {
	before := s.exact
	s.exact = x
	if x != nil {
		for number, h := range x.channels {
			*s.channel(number) = h
		}
		x.channels = nil
		x.toldAt = time.Now()
		x.hostsAt = x.toldAt.Add(markInterval - hostsEvery) // an idle node's first list can be outdated
		x.told = x.Mark
		x.toldMemo = x.memo
		s.blocked = x.memo.blocked
		if x.early.reply != nil {
			s.answerEarly(x.early)
		}
	}
	if before != nil {
		s.events(before.kept)
	}
}

func (s *sender) answerEarly(a earlyAnswer) {
	s.exactFrames(a.reply)
	s.noteOutput(a.reply)
	s.exact.Answered = a.to
	s.exact.memo.earlyFrom = a.from
}

// exactEvents is events for an exact session.
func (s *sender) exactEvents(events []session.Event) {
	x := s.exact
	if x.waiting {
		x.kept = append(x.kept, events...)
		return
	}
	x.takesNotes = x.replicated() != math.MaxUint64
	for i := 0; i < len(events) && !s.closed; i++ {
		e := &events[i]
		x.unsent = 0
		if e.Kind == core.EffectDelivered && endpoint.OfStream(e.Tag) {
			x.unsent = e.Tag
			x.unsentOn = e.Channel
		}
		if x.unmarked >= markBytes {
			s.mark()
		}
		switch {
		case e.Kind == core.EffectAdvanced:
			x.advanced(e)
		case e.Numbered && e.Sequence != uint32(x.Received+1):
			s.closeFor(&session.Error{Code: core.CodeConnectionForced, Text: "the node has missed a reply or a delivery"}, true)
		default:
			s.exactEvent(e)
		}
	}
	x.unsent = 0
}

func (s *sender) exactEvent(e *session.Event) {
	x := s.exact
	closes := e.Channel == 0 || (e.Kind == core.EffectRefused && e.Code.Hard())
	switch {
	case e.Command == entry.KindRedo:
		s.tellLost("a resent request has failed: " + e.Text)
		if e.Active {
			s.tellDiscarded(max(e.Count, 1), e.Text)
		}
	case e.Command == entry.KindTxCommit && e.Text == core.VoidCommitText:
		// Clients recover a connection by themselves, but not a refused channel. The worker would stay without its consumer.
		s.tellLost("a standby was promoted, and " + e.Text)
	case e.Command == entry.KindEcho && s.takeName(e):
	case x.recovering && e.Kind == core.EffectReturned: // no application will get the return
		s.tellDiscarded(1, "the message has reached no queue")
	case (!x.recovering || closes) && s.isNews(e):
		s.exactFrames(e)
		if x.takesNotes && (e.Kind == core.EffectDelivered || e.Kind == core.EffectGot) {
			s.noteDelivery(e)
		}
	}
	s.noteOutput(e)
	if e.Numbered {
		x.Received++
		if !x.canRedo(e) {
			x.memo.needed = x.Received
		}
	}
}

// tellLost makes the client close its application's connection.
func (s *sender) tellLost(reason string) {
	s.exact.recovering = true // after an ignored refusal, a confirm could name the wrong publish
	s.buf = exact.Append(s.buf, &exact.Notice{Of: exact.KindLost, Reason: reason})
}

func (s *sender) tellDiscarded(publishes uint32, reason string) {
	for range publishes {
		s.buf = exact.Append(s.buf, &exact.Notice{Of: exact.KindDiscarded, Reason: reason})
	}
}

// exactFrames encodes an event for an exact session.
func (s *sender) exactFrames(e *session.Event) {
	if s.exact.tunnel != nil {
		s.tunnelEvent(e)
	} else {
		s.event(e)
	}
}

// isNews removes from a confirm the publishes that a lost primary has confirmed already, and reports whether
// anything is left of the event.
func (s *sender) isNews(e *session.Event) bool {
	if e.Kind != core.EffectConfirmed && e.Kind != core.EffectNacked {
		return true
	}
	c := s.channel(e.Channel)
	news := e.Tag - min(e.Tag, c.confirmed+uint64(c.pending))
	e.Count = uint32(news)
	return news > 0
}

// noteOutput records that an event may have changed the memo of its channel.
func (s *sender) noteOutput(e *session.Event) {
	s.exact.unmarked += 32 + int(e.Size) + len(e.Parts)*markBytes
	if e.Kind == core.EffectReply && e.Command == entry.KindChannelClose {
		s.channel(e.Channel).ended = true
	}
	s.outdate(e.Channel)
}

func (s *sender) outdate(channel uint16) {
	if c := s.channel(channel); !c.outdated && channel != 0 {
		c.outdated = true
		s.exact.changed = append(s.exact.changed, channel)
	}
}

func (x *exactOutput) advanced(e *session.Event) {
	var p progress
	p.code(exact.Decoder(e.Record))
	x.Read = p.read
	x.Stored = p.stored()
	x.memo.gated = !e.Active
	x.memo.topology = uint64(e.Messages)
	x.input.set(x.Stored, e.Tag, e.Active || e.Count == 1)
	if len(x.unreplicated) == unreplicatedSamples { // every second sample is enough
		for i := range unreplicatedSamples / 2 {
			x.unreplicated[i] = x.unreplicated[2*i+1]
		}
		x.unreplicated = x.unreplicated[:unreplicatedSamples/2]
	}
	x.unreplicated = append(x.unreplicated, storedAt{e.Loc.Index(), x.Stored})
}

func (x *exactOutput) noteReplicated() {
	if len(x.unreplicated) == 0 {
		return
	}
	index := x.replicated()
	n := 0
	for ; n < len(x.unreplicated) && x.unreplicated[n].index <= index; n++ {
		x.Replicated = x.unreplicated[n].offset
	}
	x.unreplicated = slices.Delete(x.unreplicated, 0, n)
}

// markIfDue ends a batch. Progress alone waits for other output, a heartbeat or markInterval, unless the client needs it.
func (s *sender) markIfDue() {
	x := s.exact
	advanced := x.Read-x.told.Read >= markBytes || x.Stored-x.told.Stored >= markBytes
	catchesUp := x.told.Stored < x.storedBefore && x.Stored > x.told.Stored
	if x.unmarked > 0 || x.atOnce || advanced || catchesUp || time.Since(x.toldAt) >= markInterval {
		s.mark()
	}
}

// mark completes the output so far.
func (s *sender) mark() {
	x := s.exact
	if x.waiting || s.closed || s.shared.retried.Load() {
		return
	}
	s.confirmAll()
	x.noteReplicated()
	if s.readers.Any() {
		s.readers.Stored(x.Stored, s.outdate)
	}
	if x.takesPieces != nil && x.takesPieces() {
		x.takesPieces = nil
		s.buf = exact.Append(s.buf, &exact.Piece{})
	}
	s.sendNote()
	s.collectMemos()
	s.buf = exact.Append(s.buf, &x.Mark)
	x.told = x.Mark
	x.toldAt = time.Now()
	x.unmarked = 0
	s.tellHosts()
}

// collectMemos puts the changed memos into the next mark.
func (s *sender) collectMemos() {
	x := s.exact
	x.Memos = x.Memos[:0]
	c := exact.Coder{Buf: x.scratch[:0]}
	x.memo.blocked = s.blocked
	if x.memo != x.toldMemo {
		x.toldMemo = x.memo
		x.memo.code(&c)
		x.Memos = append(x.Memos, exact.Memo{Data: c.Buf})
	}
	for _, number := range x.changed {
		h := s.channel(number)
		h.outdated = false
		from := len(c.Buf)
		if !h.ended {
			streams := s.saveStreams(number)
			h.code(&c, &streams)
		}
		x.Memos = append(x.Memos, exact.Memo{Key: uint64(number), Data: c.Buf[from:]})
	}
	x.changed = x.changed[:0]
	x.scratch = c.Buf
}

func (s *sender) saveStreams(channel uint16) []byte {
	if !s.readers.Any() {
		return nil
	}
	if x := s.exact; x.unsent != 0 && x.unsentOn == channel {
		return s.readers.Save(nil, channel, x.unsent)
	}
	return s.readers.Save(nil, channel, math.MaxUint64)
}

// tellHosts sends the nodes' addresses again if they have changed.
func (s *sender) tellHosts() {
	x := s.exact
	if x.toldAt.Sub(x.hostsAt) < hostsEvery {
		return
	}
	x.hostsAt = x.toldAt
	if hosts := x.currentHosts(); !slices.Equal(hosts, x.hosts) {
		x.hosts = hosts
		s.buf = exact.Append(s.buf, &exact.Hosts{Addresses: hosts})
	}
}

// takeName reports whether an event answers receiver.echoName, and passes the name on if this connection has asked.
func (s *sender) takeName(e *session.Event) bool {
	var w wanted
	w.code(exact.Decoder([]byte(e.Text)))
	if w.purpose == wantName && w.source == strconv.FormatUint(s.exact.attempt, 10) {
		s.shared.answers.take(e.Channel, e.Name)
	}
	return w.purpose == wantName
}

// echoed sends a reply that an endpoint has passed through the log.
func (s *sender) echoed(e *session.Event) {
	var w wanted
	c := exact.Decoder([]byte(e.Text))
	w.code(c)
	_, closes := w.method.(*wire.ConnectionClose)
	switch {
	case c.Failed:
		s.closeFor(&session.Error{Code: core.CodeInternalError, Text: "cannot read a reply of another node: upgrade this node"}, true)
	case closes:
		s.shared.Closing.Store(true)
		s.notice(w.method)
	case w.purpose == wantMethod:
		s.method(e.Channel, w.method)
	case e.Status == nil:
		s.bound(w, e)
	default:
		s.sendStatus(w, e)
	}
}
