package v10

import (
	"fmt"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/amqp/convert"
	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/internal/frontend"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// inLink is the state of a link that the connection's reading goroutine keeps.
type inLink struct {
	*link
	session     *inSession
	attachBytes int                     // size of the link's attach frame
	declared    map[string]*transaction // a coordinator link's open transactions, by id

	at       place          // the node that the link's address names
	message  assembly       // a publisher's incomplete message
	last     inSectionCache // the sections of a publisher's previous message
	mode     uint8          // snd-settle-mode
	keeps    uint32         // seconds for which the terminus outlives the link
	settled  []entry.Modify // outcomes from a reattaching consumer's unsettled map
	closed   bool           // the link was closed, so its terminus is not kept
	count    uint64         // a consumer's delivery-count, extended to 64 bits
	hurried  uint64         // a consumer's credit as last submitted without delay
	asks     message.Table  // a consumer's link properties and stream filters, as consumer arguments
	starting bool           // a consumer's attach is not answered yet, so its credit is held back
	seen     queueCounts    // of a browser's queue, when it last looked
}

// Settle modes of a sender and a receiver.
const (
	modeUnsettled = 0
	modeSettled   = 1
	modeMixed     = 2
	modeSecond    = 1 // a value of rcv-settle-mode
)

// consumerTag is the tag of every link's consumer.
const consumerTag = frontend.LinkTag

// attach handles an attach frame. Clients wait for the broker's attach even if the link is refused,
// so a refusal is an attach without a terminus, followed by a detach with the error.
func (r *receiver) attach(s *inSession, list []byte) *fault {
	x := &wire.Attach{}
	if err := wire.DecodeList(list, x); err != nil {
		return malformed(err)
	}
	switch {
	case x.Handle > handleMax:
		return refuse(framingError, "handle %d is above handle-max (%d)", x.Handle, handleMax)
	case s.links[x.Handle] != nil:
		return refuse(handleInUse, "handle %d is already in use", x.Handle)
	}
	delete(s.gone, x.Handle)
	r.steal(x)
	l := &inLink{
		link:        &link{name: x.Name, handle: x.Handle, publisher: !x.Receiver},
		mode:        x.SenderSettleMode,
		session:     s,
		attachBytes: len(list),
	}
	answer := &wire.Attach{
		Name:               x.Name,
		Handle:             x.Handle,
		Receiver:           !x.Receiver,
		SenderSettleMode:   x.SenderSettleMode,
		ReceiverSettleMode: x.ReceiverSettleMode,
		Source:             slices.Clone(x.Source),
		Target:             slices.Clone(x.Target),
		MaxMessageSize:     r.opts.MaxMessageBytes,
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
	f := l.readAttach(x)
	if f == nil {
		f = r.lead(l, x, answer)
	}
	if f == nil && l.keeps > 0 {
		f = r.keep(l, x, answer)
	}
	r.attached.add(l)
	r.publishes = r.publishes || (f == nil && l.publishes())
	r.shared.Channels.Add(1)
	r.out.Notify(attachNotice{s.channel, l.link, answer})
	r.session.Do(&entry.ChannelOpen{Ref: entry.Ref{Channel: l.channel}})
	if f != nil {
		r.refuseLink(s, l, f)
		return nil
	}
	r.start(l)
	return nil
}

// steal ends an existing link with the same name and direction, because the later attach wins.
func (r *receiver) steal(x *wire.Attach) {
	if l := r.attached.byName[linkName{x.Name, !x.Receiver}]; l != nil {
		r.refuseLink(l.session, l, refuse(linkStolen, "link %q was attached again", x.Name))
	}
}

// refuseLink ends a link with an error. The detach follows the replies to the client's earlier
// frames.
func (r *receiver) refuseLink(s *inSession, l *inLink, f *fault) {
	s.gone[l.handle] = true
	l.closed = f.condition != linkStolen
	r.out.Notify(detachNotice{l.link, true, f})
	r.drop(s, l)
}

// lead resolves a link's source or target, and puts the values that take effect into answer, the
// broker's attach frame.
func (r *receiver) lead(l *inLink, x, answer *wire.Attach) *fault {
	if l.publisher {
		if f := r.leadTo(l, x, answer); f != nil {
			return f
		}
		return r.mayPublish(&l.at)
	}
	if x.Source == nil {
		return r.lookUp(l, answer)
	}
	var source wire.Source
	if err := wire.Decode(x.Source, &source); err != nil {
		return malformed(err)
	}
	f := r.readSource(l, &source)
	answer.Source = wire.Append(nil, &source)
	if q, _ := r.look.Queue(r.vhost, l.at.queue); q.Stream != nil {
		answer.OfferedCapabilities = expressionCapabilities
	}
	return f
}

// mayPublish refuses a sender whose target would refuse every message, so that an application
// learns of a missing permission when it starts. Each message is checked again.
func (r *receiver) mayPublish(at *place) *fault {
	if at.management || at.coordinator || at.byTo || at.bySubject {
		return nil
	}
	if text := r.session.Forbids(&message.Record{Exchange: []byte(at.exchange), RoutingKey: []byte(at.key)}); text != "" {
		return refuse(unauthorized, "%s", text)
	}
	return nil
}

func (r *receiver) leadTo(l *inLink, x, answer *wire.Attach) *fault {
	if wire.Is(x.Target, wire.CodeCoordinator) {
		l.at.coordinator = true
		return readCoordinator(x.Target, answer)
	}
	if x.Target == nil {
		return refuse(invalidField, "a sending link needs a target")
	}
	var target wire.Target
	if err := wire.Decode(x.Target, &target); err != nil {
		return malformed(err)
	}
	f := r.find(l, targetNode(&target), targetOf)
	l.expire(targetNode(&target))
	answer.Target = wire.Append(nil, &target)
	l.queue = l.at.queue
	return f
}

// find resolves the address of a link's source or target into l.at. If the client asks for a
// dynamic one, it gets the address of a new temporary queue or topic.
func (r *receiver) find(l *inLink, n node, read func(string) (place, *fault)) *fault {
	text, f := textOf(*n.address)
	if f == nil {
		f = n.check(text)
	}
	switch {
	case f != nil:
	case n.dynamic:
		*n.address = amqp10.Append(nil, l.makeNode(n, r.dynamicName(l)))
	case text == "" && l.publisher:
		l.at = place{byTo: true}
	case n.has(capabilityTemporaryTopic) && !strings.HasPrefix(text, "/"):
		f = refuse(notFound, "no temporary topic %.255q: use the address that the broker gave it", text)
	case n.has(capabilityTopic):
		l.at, f = r.resolve(topicAddress(text), read)
		l.at.topic = true
	default:
		l.at, f = r.resolve(text, read)
	}
	if f == nil && l.at.own && !n.dynamic {
		l.at.nameQueue(frontend.OwnName(r.user, endpoint.RandomName()))
	}
	return f
}

// dynamicName returns the generated part of the name of a link's dynamic node. In a named session it depends only on
// the link's name, so that the client gets the same address, and the waiting replies, on its next connection.
func (r *receiver) dynamicName(l *inLink) string {
	seed := endpoint.RandomName()
	if grant := r.session.Grant(); grant.Named {
		seed = fmt.Sprintf("%q %q %v", grant.Address, l.name, l.publisher)
	}
	return frontend.OwnName(r.user, seed)
}

// makeNode assigns the link a new temporary queue or topic (a dynamic node), and returns its
// address.
func (l *inLink) makeNode(n node, generated string) string {
	l.at = ownQueue("", "")
	l.at.nameQueue(generated)
	switch name := l.at.queue; {
	case n.has(capabilityVolatile): // a direct reply-to, which needs no permission
		l.at.queue = frontend.ReplyToPrefix + generated
	case n.has(capabilityTemporaryTopic):
		l.at = temporaryTopic(name)
		l.at.queue = name
		l.at.own = true
		return "/" + temporaryTopics + "/" + name
	}
	return convert.Queue(l.at.queue)
}

// start encodes the commands that set up a link. The reply to the last one triggers the broker's
// attach frame.
func (r *receiver) start(l *inLink) {
	ref := entry.Ref{Channel: l.channel}
	if !l.at.management && !l.at.coordinator {
		r.require(l, ref)
	}
	if l.at.management || l.at.lookupOnly || l.publisher {
		r.session.Do(&entry.ConfirmSelect{Ref: ref})
		return
	}
	if l.browses {
		r.session.Do(&entry.Browse{Ref: ref, Queue: l.at.queue})
		return
	}
	if l.kept != nil {
		r.restore(l, ref)
	}
	l.starting = l.kept == nil
	r.session.Do(&entry.Credit{Ref: ref})
	r.session.Do(&entry.Consume{
		Ref:       ref,
		Queue:     l.at.queue,
		Tag:       consumerTag,
		NoAck:     l.presettled && !l.acknowledges,
		Arguments: l.arguments(),
	})
	// Without an unsettled map, the broker cannot know which deliveries the client still has, so it
	// resends them.
	if grant := r.session.Grant(); l.kept == nil && grant.KeepInFlight && grant.State != core.StateNew {
		r.session.Do(&entry.Recover{Ref: ref, NoWait: true})
	}
}

// started submits the credit that arrived before the broker replied to a consumer's attach. The
// first delivery thus follows that reply by one Raft commit, as with RabbitMQ. If both arrive
// together, Qpid Proton calls the application's handler before the call that creates the receiver
// has returned.
func (r *receiver) started(attached *link) {
	l := r.attached.find(attached)
	if l == nil || !l.starting {
		return
	}
	l.starting = false
	if credit := l.credit.Load(); credit != l.hurried {
		l.hurried = credit
		r.session.Do(&entry.Credit{Ref: entry.Ref{Channel: l.channel}, Count: credit})
	}
}

// require encodes the commands that refuse a link whose queue or exchange is missing. It creates
// the link's own queue, and a missing queue whose address format implies a declare.
func (r *receiver) require(l *inLink, ref entry.Ref) {
	at := &l.at
	switch {
	case at.own:
		if at.temporary && at.key != at.queue { // refused unless this connection has made the topic
			r.session.Do(&entry.QueueDeclare{Ref: ref, Name: at.key, Passive: true, NoWait: true})
		}
		r.session.Do(&entry.QueueDeclare{
			Ref:       ref,
			Name:      at.queue,
			Exclusive: true,
			Generated: true,
			NoWait:    true,
			Arguments: r.queueArguments(l),
		})
		if !l.publisher {
			r.bind(at, ref)
		}
	case at.temporary:
		if r.checkTemporary(at.key) != nil { // the state machine refuses the link
			r.session.Do(&entry.QueueDeclare{Ref: ref, Name: at.key, Passive: true, NoWait: true})
		}
	case at.subscription && !at.lookupOnly:
		r.subscribe(l, ref)
	case at.queue != "":
		_, there := r.look.Queue(r.vhost, at.queue)
		if there && l.publisher { // even another connection's exclusive queue, which may be a reply queue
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
		r.session.Do(&entry.QueueBind{Binding: at.binding(ref)})
	}
}

func (at *place) binding(ref entry.Ref) entry.Binding {
	return entry.Binding{Ref: ref, Destination: at.queue, Source: at.exchange, Key: at.key, Arguments: at.bindingArguments(), NoWait: true}
}

// detachedByClient handles a detach frame, which the client either initiates or sends in reply.
func (r *receiver) detachedByClient(s *inSession, list []byte) *fault {
	var x wire.Detach
	if err := wire.DecodeList(list, &x); err != nil {
		return malformed(err)
	}
	l := s.links[x.Handle]
	switch {
	case l != nil:
		if l.at.subscription && x.Closed {
			r.unsubscribe(l)
		}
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

// lost removes a link that the broker has ended. The sender has already sent the detach.
func (r *receiver) lost(channel uint16, ended *link) {
	s := r.sessions[channel]
	if s == nil {
		return
	}
	if l := s.links[ended.handle]; l != nil && l.link == ended {
		s.gone[l.handle] = true
		l.closed = true
		r.drop(s, l)
	}
}
