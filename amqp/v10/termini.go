package v10

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/internal/frontend"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/session"
)

// terminus is the broker's end of a link that outlives its connection. It has its own named session
// with one channel (DESIGN.md), but looks like an ordinary channel of the connection to the rest of
// this package.
type terminus struct {
	*endpoint.Commands
	channel uint16 // the link's channel number within the connection
	of      *receiver
	closed  bool // the terminus ends with its link
	lost    bool // its connection has ended
	listed  bool // the terminus is in commands.unflushed
}

// terminusChannel is the channel number that a resumable link uses in its own named session.
const terminusChannel = 1

// neverSeconds is how long unsettled deliveries are kept for a receiver with the expiry policy
// never. It is finite because other consumers may want the messages.
const neverSeconds = 60

// Upper bounds in bytes: attachRoom for an attach frame without its unsettled map, and entryRoom
// for one entry of the map.
const (
	attachRoom = 2048
	entryRoom  = 16
)

// partial is the encoded delivery state "received" at offset 0: no byte of the message has arrived.
var partial = wire.Append(nil, &wire.Received{})

// Events implements session.Endpoint.
func (t *terminus) Events(events []session.Event) {
	for i := range events {
		e := &events[i]
		if e.Kind == core.EffectStatus && e.Channel == 0 { // the last reply for a suspended link
			e.Kind = core.EffectReply
			e.Command = entry.KindChannelClose
		}
		e.Channel = t.channel
	}
	t.of.out.Push(events)
}

// Closed implements session.Endpoint.
func (t *terminus) Closed(why *session.Error) {
	t.of.call(func(r *receiver) { r.dispossessed(t, why) })
}

// Ending implements session.Endpoint.
func (t *terminus) Ending() bool { return t.of.shared.Closing.Load() }

// Abandoned implements session.Abandoner. A client that only suspends the link fails no delivery.
func (t *terminus) Abandoned() bool { return t.lost && t.of.world.Abandoned() }

// commands routes each command to the connection's session or, if its channel belongs to a
// resumable link, to that link's own named session.
type commands struct {
	*endpoint.Commands
	termini   map[uint16]*terminus
	unflushed []*terminus // termini with commands since the last Flush

	// publishers has the sessions whose publishes a settlement of another session could pass.
	publishers map[*endpoint.Commands]struct{}
}

func newCommands(own *endpoint.Commands) *commands {
	return &commands{Commands: own, termini: map[uint16]*terminus{}, publishers: map[*endpoint.Commands]struct{}{}}
}

// of returns the state of the resumable link on a channel, or nil. The next Flush then submits that
// link's commands too.
func (c *commands) of(channel uint16) *terminus {
	t := c.termini[channel]
	if t != nil && !t.listed {
		t.listed = true
		c.unflushed = append(c.unflushed, t)
	}
	return t
}

// sessionOf returns the session that has a channel.
func (c *commands) sessionOf(channel uint16) *endpoint.Commands {
	if t := c.termini[channel]; t != nil {
		return t.Commands
	}
	return c.Commands
}

// remoteOf returns the session in a sidecar that has a channel, and the channel's number there. It prepares that session
// for a command.
func (c *commands) remoteOf(channel uint16) (_ frontend.Remote, number uint16) {
	own := c.Commands
	if t := c.of(channel); t != nil {
		own, channel = t.Commands, terminusChannel
	}
	own.Hurry()
	return own.Session.(frontend.Remote), channel
}

// notePublish records that a publish on a channel is about to be encoded.
func (c *commands) notePublish(channel uint16) {
	if len(c.termini) > 0 {
		c.publishers[c.sessionOf(channel)] = struct{}{}
	}
}

// awaitPublishes must precede a settlement on a channel, which is dropped if it returns false. Commands
// keep their order only within a session, so it waits until the other sessions' publishes are applied.
func (c *commands) awaitPublishes(channel uint16) bool {
	for other := range c.publishers {
		if other == c.sessionOf(channel) {
			continue
		}
		if !other.Session.AwaitApplied() {
			return false
		}
		delete(c.publishers, other)
	}
	return true
}

// Do encodes a command.
func (c *commands) Do(cmd entry.Addressed) {
	if x, ok := cmd.(entry.OnChannel); ok && len(c.termini) > 0 {
		if kind := cmd.Kind(); (kind == entry.KindModify || kind == entry.KindDischarge) && !c.awaitPublishes(x.ChannelNumber()) {
			return
		}
		if t := c.of(x.ChannelNumber()); t != nil {
			x.SetChannelNumber(terminusChannel)
			t.Do(cmd)
			return
		}
	}
	c.Commands.Do(cmd)
}

// Fragment encodes a piece of a big body.
func (c *commands) Fragment(channel uint16, piece []byte) {
	if t := c.of(channel); t != nil {
		t.Fragment(terminusChannel, piece)
		return
	}
	c.Commands.Fragment(channel, piece)
}

// Settle encodes the outcome of deliveries.
func (c *commands) Settle(channel uint16, o entry.Outcome, multiple bool, first, last uint64) {
	if len(c.termini) > 0 && !c.awaitPublishes(channel) {
		return
	}
	if t := c.of(channel); t != nil {
		t.Settle(terminusChannel, o, multiple, first, last)
		return
	}
	c.Commands.Settle(channel, o, multiple, first, last)
}

// Flush submits the encoded commands of the resumable links' sessions and of the connection's
// session.
func (c *commands) Flush() error {
	for _, t := range c.unflushed {
		if t.listed = false; c.termini[t.channel] != t {
			continue // the terminus was flushed when it left its session
		}
		if err := t.Flush(); err != nil {
			return err
		}
	}
	clear(c.unflushed)
	c.unflushed = c.unflushed[:0]
	return c.Commands.Flush()
}

// joined implements endpoint.Protocol.Joined.
func (r *receiver) joined() (sessions []endpoint.Session) {
	if r.session == nil {
		return nil
	}
	for _, t := range r.session.termini {
		sessions = append(sessions, t.Session)
	}
	return sessions
}

// outlives returns for how many seconds a terminus is kept after its link ends, or 0 if it is not
// kept.
func (l *inLink) outlives(timeout uint32, policy amqp10.Symbol) uint32 {
	at := &l.at
	switch {
	case at.management || at.coordinator || at.own || at.subscription || at.lookupOnly ||
		l.browses || (!l.publisher && l.mode == modeSettled):
		return 0
	case policy == "never" && l.publisher:
		return math.MaxUint32
	case policy == "never":
		return max(timeout, neverSeconds)
	}
	return timeout
}

// keep attaches a link to its retained terminus, or to a new one, and reconciles the unsettled
// deliveries of both sides.
func (r *receiver) keep(l *inLink, x, answer *wire.Attach) *fault {
	role := "receiver"
	if l.publisher {
		role = "sender"
	}
	if err := r.session.Flush(); err != nil { // a terminus of the same name may have pending commands
		return refusal(err)
	}
	t := &terminus{channel: l.channel, of: r}
	key := fmt.Sprintf("%s\u00a0%q of %q", role, l.name, r.container) // a client's session id cannot contain U+00A0
	client := &session.Client{Parent: r.session.Attachment().Session}
	s, err := r.world.Join(session.Attach{
		Vhost:    r.vhost,
		User:     r.user,
		ClientID: r.container,
		Client:   client,
		Part:     &session.Part{Key: key, Expiry: l.keeps},
	}, t)
	if err != nil {
		return refusal(err)
	}
	t.Commands = endpoint.NewCommands(s)
	l.kept = s
	r.session.termini[l.channel] = t
	if r.publishes { // notePublish records nothing before the first terminus
		r.session.publishers[r.session.Commands] = struct{}{}
	}
	if x.Unsettled == nil {
		return nil
	}
	value, err := amqp10.Parse(x.Unsettled)
	if err != nil {
		return malformed(err)
	}
	held, _ := value.(amqp10.Map)
	if l.mapped = true; t.Grant().State == core.StateNew {
		held = nil // the terminus has expired, so everything is sent again
	}
	if l.publisher {
		return l.resumes(held, answer, r.roomForMap())
	}
	if x.IncompleteUnsettled {
		return refuse(limitExceeded, "an incomplete unsettled map is not supported, because it would duplicate deliveries: raise max-frame-size")
	}
	return l.reconcile(held)
}

// stateOf returns the encoded delivery state of an entry in an unsettled map, or nil if it has
// none.
func stateOf(p amqp10.Pair) []byte {
	if p.Value == nil {
		return nil
	}
	return amqp10.Append(nil, p.Value)
}

// roomForMap returns how many octets an unsettled map of ours may take.
func (r *receiver) roomForMap() int { return max(int(r.shared.FrameMax.Load())-attachRoom, 0) }

// resumes builds the reply to a sender's unsettled map. It requests every message again, and
// deduplication drops those that had already arrived.
func (l *inLink) resumes(held amqp10.Map, answer *wire.Attach, room int) *fault {
	again := amqp10.Map{}
	for _, p := range held {
		if _, terminal, f := outcomeOf(stateOf(p)); f != nil || terminal {
			continue // the client already knows the outcome
		}
		tag, _ := p.Key.(amqp10.Binary)
		room -= len(tag) + 2 + len(partial)
		if room < 0 {
			answer.IncompleteUnsettled = true
			break
		}
		again = append(again, amqp10.Pair{
			Key:   tag,
			Value: amqp10.Described{Descriptor: uint64(wire.CodeReceived), Value: amqp10.List{uint32(0), uint64(0)}},
		})
	}
	answer.Unsettled = amqp10.Append(nil, again)
	return nil
}

// reconcile reads a receiver's unsettled map. Its outcomes will be applied, and its other
// deliveries resumed.
func (l *inLink) reconcile(held amqp10.Map) *fault {
	l.holds = map[uint64]bool{}
	for _, p := range held {
		tag, _ := p.Key.(amqp10.Binary)
		if len(tag) != 8 || endpoint.OfStream(binary.BigEndian.Uint64(tag)) {
			continue // not a tag of this broker, or a stream's tag, which the state machine does not track
		}
		d := delivery{l.channel, binary.BigEndian.Uint64(tag)}
		how, terminal, f := outcomeOf(stateOf(p))
		if f != nil {
			return f
		}
		if terminal {
			l.settled = append(l.settled, how.command(d))
		} else {
			l.holds[d.tag] = true
		}
	}
	return nil
}

// restore applies a reattaching receiver's outcomes before it consumes. The remaining unsettled
// deliveries are resent first, under their tags. A prefetch limits them to the number that fits
// into an unsettled map.
func (r *receiver) restore(l *inLink, ref entry.Ref) {
	r.session.Do(&entry.Qos{Ref: ref, Prefetch: uint32(max(r.roomForMap()/entryRoom, 1))})
	for i := range l.settled {
		r.session.Do(&l.settled[i])
	}
	if l.settled = nil; l.mapped {
		r.session.Do(&entry.SessionStatus{Ref: ref})
	}
}

// unsettledOf returns the broker's encoded unsettled map for a receiver.
func unsettledOf(status *core.SessionStatus) []byte {
	m := amqp10.Map{}
	for _, h := range status.Channels {
		for _, tag := range h.InFlight {
			m = append(m, amqp10.Pair{Key: amqp10.Binary(binary.BigEndian.AppendUint64(nil, tag))})
		}
	}
	return amqp10.Append(nil, m)
}

// dispossessed ends a link whose terminus was taken over or closed by the broker.
func (r *receiver) dispossessed(t *terminus, why *session.Error) {
	if r.session.termini[t.channel] != t {
		return
	}
	f := refusal(why)
	if why.Taken {
		f = refuse(linkStolen, "the link was attached on another connection")
	}
	if l := r.attached.byChannel[t.channel]; l != nil {
		r.refuseLink(l.session, l, f)
	}
	// The resumable link's own session gets no more events, so the state machine's reply to the
	// channel close is simulated here.
	r.out.Push([]session.Event{{Kind: core.EffectReply, Command: entry.KindChannelClose, Channel: t.channel}})
}

// part releases the named session of a resumable link that has ended. It ends the session if the
// link was closed, and otherwise detaches it so that the link can resume.
func (r *receiver) part(l *link) {
	t := r.session.termini[l.channel]
	if t == nil {
		return
	}
	delete(r.session.termini, l.channel)
	delete(r.session.publishers, t.Commands)
	if t.closed {
		t.End()
	} else {
		t.Detach()
	}
	r.shared.release(l.channel)
}

// identity returns a message's deduplication id: its delivery tag and a hash of its bytes, because
// clients reuse tags.
func (a *assembly) identity() []byte {
	return binary.BigEndian.AppendUint64(a.tag, a.sum.Sum64())
}
