package v10

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/amqp/convert"
	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// inLink is what the receiver keeps of a link.
type inLink struct {
	*link
	session     *inSession
	attachBytes int                     // size of its attach
	declared    map[string]*transaction // of a coordinator link: its open transactions, by id

	at      place          // of a publisher: where its messages go
	message assembly       // of a publisher: the one under way
	last    inLikeness     // of a publisher: the one before it
	mode    uint8          // snd-settle-mode
	keeps   uint32         // seconds that its terminus outlives it
	settled []entry.Modify // of a consumer that is back: what it has settled
	closed  bool           // nothing of it stays
	count   uint64         // of a consumer: deliveries that it has seen
	hurried uint64         // of a consumer: the credit that the machine was told of at once
	asks    message.Table  // of a stream's reader: its filters, as arguments of a consumer
}

// Settle modes of a sender and a receiver.
const (
	modeUnsettled = 0
	modeSettled   = 1 // 2 is either
)

// consumerTag is the tag of the one consumer that a channel of ours has.
const consumerTag = "link"

// attach takes an attach. What is wrong with the link is told behind our own attach, which then has no terminus: clients wait
// for it.
func (r *receiver) attach(s *inSession, list []byte) *fault {
	x := &wire.Attach{}
	if err := wire.DecodeList(list, x); err != nil {
		return malformed(err)
	}
	switch {
	case x.Handle > handleMax:
		return refuse(framingError, "handle %d is above handle-max (%d)", x.Handle, handleMax)
	case s.links[x.Handle] != nil:
		return refuse(handleInUse, "handle %d has a link already", x.Handle)
	}
	delete(s.gone, x.Handle)
	r.steal(x)
	l := &inLink{link: &link{name: x.Name, handle: x.Handle, publisher: !x.Receiver}, mode: x.SenderSettleMode, session: s, attachBytes: len(list)}
	answer := &wire.Attach{
		Name: x.Name, Handle: x.Handle, Receiver: !x.Receiver, SenderSettleMode: x.SenderSettleMode, ReceiverSettleMode: x.ReceiverSettleMode,
		Source: slices.Clone(x.Source), Target: slices.Clone(x.Target), MaxMessageSize: r.opts.MaxMessageBytes,
	}
	if l.publisher {
		l.initial = x.InitialDeliveryCount.Or(0)
	} else {
		answer.InitialDeliveryCount = wire.Some(0)
	}
	if f := r.reserve(l, fmt.Sprint(x.Receiver, x.Name)); f != nil {
		s.gone[x.Handle] = true
		r.out.Notify(frameNotice{channel: s.channel, body: withoutTerminus(answer)})
		r.out.Notify(frameNotice{channel: s.channel, body: &wire.Detach{Handle: x.Handle, Closed: true, Error: encoded(f)}})
		return nil
	}
	f := r.lead(s, l, x, answer)
	if f == nil && l.keeps > 0 {
		f = r.keep(l, x, answer)
	}
	r.attached.add(l)
	r.shared.Channels.Add(1)
	r.out.Notify(attachNotice{s.channel, l.link, answer})
	r.session.Do(&entry.ChannelOpen{Ref: entry.Ref{Channel: l.channel}})
	if f != nil {
		r.refuseLink(s, l, f)
		return nil
	}
	r.start(l, x)
	return nil
}

// steal ends a link of the same name and direction: the one that comes later has it.
func (r *receiver) steal(x *wire.Attach) {
	if l := r.attached.byName[linkName{x.Name, !x.Receiver}]; l != nil {
		r.refuseLink(l.session, l, refuse(linkStolen, "link %q was attached again", x.Name))
	}
}

// refuseLink ends a link for a fault. The client hears of it behind the answers to what it had sent before.
func (r *receiver) refuseLink(s *inSession, l *inLink, f *fault) {
	s.gone[l.handle], l.closed = true, f.condition != linkStolen
	r.out.Notify(detachNotice{l.link, true, f})
	r.drop(s, l)
}

// lead finds out where a link leads, and has its answer say so.
func (r *receiver) lead(s *inSession, l *inLink, x, answer *wire.Attach) *fault {
	if l.publisher {
		return l.leadTo(x, answer)
	}
	if x.Source == nil {
		return r.lookUp(l, answer)
	}
	var source wire.Source
	if err := wire.Decode(x.Source, &source); err != nil {
		return malformed(err)
	}
	how, terminal, f := fateOf(source.DefaultOutcome)
	if f != nil {
		return f
	}
	if terminal && how != (fate{Outcome: entry.Released}) {
		s.defaults[l.channel] = how
	}
	f = l.find(&source.Address, source.Dynamic, source.Capabilities, sourceOf)
	if l.at.own && l.at.exchange != "" && (source.Durable > 0 || source.ExpiryPolicy == "never") {
		l.at.own, l.at.subscription = false, true
		l.at.queue, _ = r.subscriptionQueue(l)
	}
	l.keeps = l.outlives(source.Timeout, source.ExpiryPolicy)
	if f == nil {
		source.Filter, f = l.filter(source.Filter, r.mayBeStream(&l.at))
	}
	source.DistributionMode = "move" // a queue gives nobody copies
	if q, _ := r.opts.Look.Queue(r.vhost, l.at.queue); q.Stream != nil {
		source.DistributionMode = "copy"
	}
	source.Outcomes = []amqp10.Symbol{"amqp:accepted:list", "amqp:rejected:list", "amqp:released:list", "amqp:modified:list"}
	answer.Source = wire.Append(nil, &source)
	return f
}

func (l *inLink) leadTo(x *wire.Attach, answer *wire.Attach) *fault {
	if wire.Is(x.Target, wire.CodeCoordinator) {
		l.at.coordinator = true
		answer.Target = wire.Append(nil, &wire.Coordinator{Capabilities: []amqp10.Symbol{"amqp:local-transactions"}})
		return nil
	}
	if x.Target == nil {
		return refuse(invalidField, "a sender without a target")
	}
	var target wire.Target
	if err := wire.Decode(x.Target, &target); err != nil {
		return malformed(err)
	}
	f := l.find(&target.Address, target.Dynamic, target.Capabilities, targetOf)
	answer.Target = wire.Append(nil, &target)
	l.queue = l.at.queue
	l.keeps = l.outlives(target.Timeout, target.ExpiryPolicy)
	return f
}

// find fills in where an address leads. A dynamic terminus gets the address of what is made for it.
func (l *inLink) find(address *[]byte, dynamic bool, capabilities []amqp10.Symbol, read func(string) (place, *fault)) (f *fault) {
	text, f := textOf(*address)
	switch {
	case f != nil:
	case dynamic:
		l.at = ownQueue("", "")
		if slices.Contains(capabilities, "rabbitmq:volatile-queue") { // a direct reply-to, which needs no permission
			l.at.queue = "amq.rabbitmq.reply-to." + endpoint.RandomName()
		}
		*address = amqp10.Append(nil, convert.Queue(l.at.queue))
	case text == "" && l.publisher:
		l.at = place{byTo: true}
	default:
		if slices.Contains(capabilities, "topic") && !strings.HasPrefix(text, "/") { // of JMS
			text = "/topic/" + url.PathEscape(text)
		}
		l.at, f = read(text)
		l.at.topic = slices.Contains(capabilities, "topic")
	}
	return f
}

// start has the machine begin a link. Its answer to the last command is that of the attach.
func (r *receiver) start(l *inLink, x *wire.Attach) {
	ref := entry.Ref{Channel: l.channel}
	if !l.at.management && !l.at.coordinator {
		r.require(l, ref)
	}
	if l.at.management || l.at.looked || l.publisher {
		r.session.Do(&entry.ConfirmSelect{Ref: ref})
		return
	}
	if l.kept != nil {
		r.restore(l, ref)
	}
	r.session.Do(&entry.Credit{Ref: ref})
	r.session.Do(&entry.Consume{Ref: ref, Queue: l.at.queue, Tag: consumerTag, NoAck: x.SenderSettleMode == modeSettled, Arguments: l.arguments()})
	if grant := r.session.Grant(); l.kept == nil && grant.KeepInFlight && grant.State != core.StateNew { // only its unsettled map could tell what it has
		r.session.Do(&entry.Recover{Ref: ref, NoWait: true})
	}
}

// require has a link refused where what it names is missing. A queue that a client of version 1 names is made, and one of its own.
func (r *receiver) require(l *inLink, ref entry.Ref) {
	at := &l.at
	switch {
	case at.own:
		r.session.Do(&entry.QueueDeclare{Ref: ref, Name: at.queue, Exclusive: true, Generated: true, NoWait: true})
		r.bind(at, ref)
	case at.subscription && !at.looked:
		r.subscribe(l, ref)
	case at.queue != "":
		_, there := r.opts.Look.Queue(r.vhost, at.queue)
		if there && l.publisher { // be it another connection's own: replies go there
			return
		}
		missing := at.declare && !there
		r.session.Do(&entry.QueueDeclare{Ref: ref, Name: at.queue, Passive: !missing, Durable: missing, NoWait: true})
	case at.exchange != "":
		r.session.Do(&entry.ExchangeDeclare{Ref: ref, Name: at.exchange, Passive: true, NoWait: true})
	}
}

func (r *receiver) bind(at *place, ref entry.Ref) {
	if at.exchange != "" {
		r.session.Do(&entry.QueueBind{Binding: entry.Binding{Ref: ref, Destination: at.queue, Source: at.exchange, Key: at.key, Arguments: at.bindingArguments(), NoWait: true}})
	}
}

// detachedByClient takes a detach: the client's own, or the answer to ours.
func (r *receiver) detachedByClient(s *inSession, list []byte) *fault {
	var x wire.Detach
	if err := wire.DecodeList(list, &x); err != nil {
		return malformed(err)
	}
	l := s.links[x.Handle]
	switch {
	case l != nil:
		l.at.own = l.at.own || l.at.subscription && x.Closed // it ends with the link
		l.closed = x.Closed
		r.out.Notify(detachNotice{l.link, x.Closed, nil})
		r.drop(s, l)
		s.gone[x.Handle] = false
	case s.gone[x.Handle]:
		s.gone[x.Handle] = false
	default:
		return refuse(unattachedHandle, "detach of link %d, which is not attached", x.Handle)
	}
	return nil
}

// lost takes note of a link that the machine has ended. The sender has told the client.
func (r *receiver) lost(channel uint16, ended *link) {
	s := r.sessions[channel]
	if s == nil {
		return
	}
	if l := s.links[ended.handle]; l != nil && l.link == ended {
		s.gone[l.handle], l.closed = true, true
		r.drop(s, l)
	}
}
