package v10

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/session"
)

// terminus is this side's end of a link that outlives its connection: a named session of its own,
// on whose one channel the link is (DESIGN.md). To the rest of the protocol it is a channel of the
// connection as any other.
type terminus struct {
	*endpoint.Commands
	channel uint16 // the link's, among the connection's
	of      *receiver
	closed  bool // it ends with its link
	listed  bool // it is in commands.unflushed
}

// terminusChannel is the channel of a terminus in its own session.
const terminusChannel = 1

// neverSeconds is how long deliveries wait for a receiver that says it will always come back:
// others may want them.
const neverSeconds = 60

// attachRoom is more than an attach takes beside its map, entryRoom than a delivery takes in that.
const (
	attachRoom = 2048
	entryRoom  = 16
)

// partial says of a delivery that nothing of it has come.
var partial = wire.Append(nil, &wire.Received{})

// Events implements session.Endpoint.
func (t *terminus) Events(events []session.Event) {
	for i := range events {
		e := &events[i]
		if e.Kind == core.EffectStatus && e.Channel == 0 { // the last answer of a link that is suspended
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

// commands go to the connection's session, or to that of the terminus whose channel they name.
type commands struct {
	*endpoint.Commands
	termini   map[uint16]*terminus
	unflushed []*terminus // those that were given commands since the last Flush
}

func newCommands(own *endpoint.Commands) *commands {
	return &commands{Commands: own, termini: map[uint16]*terminus{}}
}

// of returns the terminus of a channel, or nil, and has the next Flush include it.
func (c *commands) of(channel uint16) *terminus {
	t := c.termini[channel]
	if t != nil && !t.listed {
		t.listed, c.unflushed = true, append(c.unflushed, t)
	}
	return t
}

// Do encodes a command.
func (c *commands) Do(cmd entry.Addressed) {
	if x, ok := cmd.(entry.OnChannel); ok && len(c.termini) > 0 {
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

// Settle encodes the fate of deliveries.
func (c *commands) Settle(channel uint16, o entry.Outcome, multiple bool, first, last uint64) {
	if t := c.of(channel); t != nil {
		t.Settle(terminusChannel, o, multiple, first, last)
		return
	}
	c.Commands.Settle(channel, o, multiple, first, last)
}

// Flush hands on what was encoded.
func (c *commands) Flush() error {
	for _, t := range c.unflushed {
		if t.listed = false; c.termini[t.channel] != t {
			continue // leaving its session has flushed it
		}
		if err := t.Flush(); err != nil {
			return err
		}
	}
	clear(c.unflushed)
	c.unflushed = c.unflushed[:0]
	return c.Commands.Flush()
}

// outlives is for how many seconds a terminus is kept behind its link, 0 for not at all.
func (l *inLink) outlives(timeout uint32, policy amqp10.Symbol) uint32 {
	at := &l.at
	switch {
	case at.management || at.coordinator || at.own || at.subscription || at.looked || l.browses || !l.publisher && l.mode == modeSettled:
		return 0
	case policy == "never" && l.publisher:
		return math.MaxUint32
	case policy == "never":
		return max(timeout, neverSeconds)
	}
	return timeout
}

// keep gives a link the terminus that it had, or a new one, and compares what both sides hold.
func (r *receiver) keep(l *inLink, x, answer *wire.Attach) *fault {
	role := "receiver"
	if l.publisher {
		role = "sender"
	}
	if err := r.session.Flush(); err != nil { // one of the same name may be ending
		return refusal(err)
	}
	t := &terminus{channel: l.channel, of: r}
	key := fmt.Sprintf("%s\u00a0%q of %q", role, l.name, r.container) // no client can say that character
	client := &session.Client{Parent: r.session.Attachment().Session}
	s, err := r.world.Join(session.Attach{
		Vhost:    r.vhost,
		User:     r.user,
		ClientID: r.container,
		Client:   client,
		Level:    feature,
		Part:     &session.Part{Key: key, Expiry: l.keeps},
	}, t)
	if err != nil {
		return refusal(err)
	}
	t.Commands = endpoint.NewCommands(s)
	l.kept = s
	r.session.termini[l.channel] = t
	if x.Unsettled == nil {
		return nil
	}
	value, err := amqp10.Parse(x.Unsettled)
	if err != nil {
		return malformed(err)
	}
	held, _ := value.(amqp10.Map)
	if l.mapped = true; t.Grant().State == core.StateNew {
		held = nil // it has expired: all is sent anew
	}
	if l.publisher {
		return l.resumes(held, answer, r.roomForMap())
	}
	if x.IncompleteUnsettled {
		return refuse(limitExceeded, "an incomplete unsettled map is not supported, because it would duplicate deliveries: raise max-frame-size")
	}
	return l.reconcile(held)
}

// stateOf is what an unsettled map says of a delivery, nil for nothing.
func stateOf(p amqp10.Pair) []byte {
	if p.Value == nil {
		return nil
	}
	return amqp10.Append(nil, p.Value)
}

// roomForMap is how many octets an unsettled map of ours may take.
func (r *receiver) roomForMap() int { return max(int(r.shared.FrameMax.Load())-attachRoom, 0) }

// resumes answers a sender's map: it is to send all of it again, and what had come is recognised
// then.
func (l *inLink) resumes(held amqp10.Map, answer *wire.Attach, room int) *fault {
	again := amqp10.Map{}
	for _, p := range held {
		if _, terminal, f := outcomeOf(stateOf(p)); f != nil || terminal {
			continue // it knows the outcome
		}
		tag, _ := p.Key.(amqp10.Binary)
		if room -= len(tag) + 2 + len(partial); room < 0 {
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

// reconcile takes a receiver's map: what it has settled is so, and what it has will be resumed.
func (l *inLink) reconcile(held amqp10.Map) *fault {
	l.holds = map[uint64]bool{}
	for _, p := range held {
		tag, _ := p.Key.(amqp10.Binary)
		if len(tag) != 8 || endpoint.OfStream(binary.BigEndian.Uint64(tag)) {
			continue // none of ours, or none that the machine knows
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

// restore has the machine bring a receiver's terminus to where both sides were, before it consumes:
// what is left is sent again under its tags, ahead of all else. No more is in flight than a map has
// room for.
func (r *receiver) restore(l *inLink, ref entry.Ref) {
	r.session.Do(&entry.Qos{Ref: ref, Prefetch: uint32(max(r.roomForMap()/entryRoom, 1))})
	for i := range l.settled {
		r.session.Do(&l.settled[i])
	}
	if l.settled = nil; l.mapped {
		r.session.Do(&entry.SessionStatus{Ref: ref})
	}
}

// unsettledOf is our map of what a receiver has not settled.
func unsettledOf(status *core.SessionStatus) []byte {
	m := amqp10.Map{}
	for _, h := range status.Channels {
		for _, tag := range h.InFlight {
			m = append(m, amqp10.Pair{Key: amqp10.Binary(binary.BigEndian.AppendUint64(nil, tag))})
		}
	}
	return amqp10.Append(nil, m)
}

// dispossessed ends a link whose terminus is no longer the connection's.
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
	// the machine answers no more
	r.out.Push([]session.Event{{Kind: core.EffectReply, Command: entry.KindChannelClose, Channel: t.channel}})
}

// part leaves the terminus of a link that has ended.
func (r *receiver) part(l *link) {
	t := r.session.termini[l.channel]
	if t == nil {
		return
	}
	delete(r.session.termini, l.channel)
	if t.closed {
		t.End()
	} else {
		t.Detach()
	}
	r.shared.release(l.channel)
}

// identity is what a sender's message is known by, if it is sent again: its tag, and what it says,
// since tags are used again.
func (a *assembly) identity() []byte {
	return binary.BigEndian.AppendUint64(a.tag, a.sum.Sum64())
}
