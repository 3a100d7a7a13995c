package v10

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/amqp/v10/management"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/session"
)

// requestMax is the largest request to /management, in octets.
const requestMax = 64 << 10

// emptyBody is a body that holds null.
var emptyBody = amqp10.AppendSection(nil, amqp10.SectionValue, nil)

// inOrder moves a leading empty body to the end of a request. RabbitMQ's Python client sends the
// sections in that wrong order.
func inOrder(b []byte) []byte {
	if head, early := bytes.CutPrefix(b, emptyBody); early && len(head) > 0 {
		return slices.Concat(head, emptyBody)
	}
	return b
}

// request is a request to /management that is in progress.
type request struct {
	link  *link // the link on which the request arrived
	to    *link // the link for the response
	id    any   // the request's message-id
	reply session.Event
	then  func(*session.Event) (management.Response, *management.Step)
}

// request starts the management request in a message to /management. The response goes to the
// client's receiving link that has the same name as the sending link.
func (r *receiver) request(s *inSession, l *inLink, h *amqp10.Head, body []byte) *fault {
	to := r.attached.byName[linkName{l.name, false}]
	if to == nil || to.session != s || !to.at.management {
		return refuse(preconditionFailed, "a request on link %q needs a link of the same name that receives from %s",
			l.name, managementAddress)
	}
	f := amqp10.FieldsOf(h.Properties)
	id, _, path, method := f.Next(), f.Next(), f.Next(), f.Next()
	if id == nil {
		return refuse(invalidField, "a request needs a message-id")
	}
	var badToken error
	in := &management.Request{Vhost: r.vhost, Look: r.look, SetToken: func(token string) { badToken = r.refresh(token) }}
	in.Path, _ = textOf(path)
	in.Method, _ = textOf(method)
	q := &request{link: l.link, to: to.link}
	q.id, _ = amqp10.Parse(slices.Clone(id)) // a binary id would point into the read buffer, which other connections reuse
	value, err := amqp10.Parse(body)
	section, _ := value.(amqp10.Described)
	in.Body = section.Value
	l.unsettled.add(l.message.id, l.message.settled)
	if in.IsAPI() {
		if r.record.Form == message.FormData { // body is the content of the only data section
			in.Body = amqp10.Binary(body)
			err = nil
		} else if len(body) == 0 {
			err = nil
		}
		r.requestAPI(q, in, err)
		return nil
	}
	if response, step := management.Begin(in); badToken != nil {
		r.refuse(refuse(unauthorized, "%v", badToken)) // the connection ends, not only the link
	} else if step != nil {
		r.step(q, step)
	} else {
		r.out.Notify(responseNotice{q, response})
	}
	return nil
}

// refresh replaces the connection's secret. As in RabbitMQ, senders that have lost their permission
// end now, and not only at their next message.
func (r *receiver) refresh(token string) error {
	if err := r.world.Refresh(token); err != nil {
		return err
	}
	for _, l := range r.attached.byChannel {
		if l.publisher {
			if f := r.mayPublish(&l.at); f != nil {
				r.refuseLink(l.session, l, f)
			}
		}
	}
	return nil
}

// step submits one command of a management request, on a channel of its own.
func (r *receiver) step(q *request, step *management.Step) {
	ref := entry.Ref{Channel: r.channels.take("")}
	if ref.Channel == 0 {
		r.out.Notify(responseNotice{q, management.Response{Status: 503, Body: "too many links and requests at once"}})
		return
	}
	q.then = step.Then
	r.out.Notify(callNotice{ref.Channel, q})
	r.session.Do(&entry.ChannelOpen{Ref: ref})
	r.session.Do(step.Command(ref))
	r.session.Do(&entry.ChannelClose{Ref: ref, Reply: true})
}

// hear processes the state machine's events for one command of a management request. The last event
// is the close of that command's channel.
func (q *request) hear(s *sender, e *session.Event) {
	switch {
	case e.Kind == core.EffectReply && e.Command == entry.KindChannelOpen:
	case e.Kind == core.EffectReply && e.Command == entry.KindChannelClose:
		s.hangUp(e.Channel)
		if f := q.forbidden(); f != nil {
			s.call(func(r *receiver) { r.endSessionOf(q.link, f) })
			return
		}
		if s.remote != nil { // a lookup can last as long as an outage, in which the writer must send heartbeats
			s.call(func(r *receiver) { r.proceed(q) })
			return
		}
		response, next := q.then(&q.reply)
		if next != nil {
			s.call(func(r *receiver) { r.step(q, next) })
			return
		}
		s.respond(q, response)
	default:
		q.reply = *e
	}
}

// proceed takes the step that follows a request's last command, or responds.
func (r *receiver) proceed(q *request) {
	if response, next := q.then(&q.reply); next != nil {
		r.step(q, next)
	} else {
		r.out.Notify(responseNotice{q, response})
	}
}

// forbidden returns a fault if the request was refused for a missing permission, as opposed to a
// reserved name. RabbitMQ ends the session in that case, and its clients raise their security error
// only then.
func (q *request) forbidden() *fault {
	if e := &q.reply; e.Kind == core.EffectRefused && e.Code == core.CodeAccessRefused && strings.Contains(e.Text, "' refused for user '") {
		return refused(e.Code, e.Text)
	}
	return nil
}

// endSessionOf ends the session of a link, unless the link has ended.
func (r *receiver) endSessionOf(l *link, f *fault) {
	if in := r.attached.find(l); in != nil {
		r.end(in.session, f)
	}
}

// responseNotice is the response to a request that the state machine has no part in.
type responseNotice struct {
	request  *request
	response management.Response
}

func (n responseNotice) send(s *sender) { s.respond(n.request, n.response) }

// response is a message from /management, and the link of the request that it answers.
type response struct {
	session.Event
	asked *outLink
}

// respond sends a response once the client has credit for it. The request is accepted only then, so
// the request link's credit limits the number of queued responses.
func (s *sender) respond(q *request, r management.Response) {
	asked := s.links[q.link.channel]
	l := s.links[q.to.channel]
	if asked == nil || asked.link != q.link || asked.ended {
		return
	}
	if l == nil || l.link != q.to || l.ended {
		s.answer(asked, 1, accepted)
		return
	}
	x := response{session.Event{Kind: core.EffectNone, Channel: l.channel, NoAck: true}, asked}
	x.Record = encodeResponse(q.id, r)
	l.responses = append(l.responses, x)
	s.giveResponses(l)
}

// giveResponses sends queued responses as far as the link's credit allows.
func (s *sender) giveResponses(l *outLink) {
	for len(l.responses) > 0 && l.responded < l.limit {
		x := l.responses[0]
		l.responses = l.responses[1:]
		l.responded++
		x.Tag = l.responded
		s.hold(l, nil, &x.Event)
		if !x.asked.ended {
			s.answer(x.asked, 1, accepted)
		}
	}
}

func (n limitNotice) send(s *sender) {
	l := s.links[n.channel]
	if l == nil || l.link != n.link || l.ended {
		return
	}
	l.limit = n.limit
	s.giveResponses(l)
	if !n.drain && !n.echo {
		return
	}
	if n.drain {
		l.responded = max(l.responded, l.limit)
	}
	left := uint32(l.limit - min(l.responded, l.limit))
	s.hold(l, &creditQuestion{link: l.link, drain: n.drain}, &session.Event{Tag: l.responded, Count: left})
}

// encodeResponse encodes a management response as an AMQP 1.0 message.
func encodeResponse(id any, r management.Response) []byte {
	b := amqp10.AppendSection(nil, amqp10.SectionProperties, amqp10.List{nil, nil, nil, strconv.Itoa(r.Status), nil, id})
	b = amqp10.AppendSection(b, amqp10.SectionApplicationProperties, amqp10.Map{{Key: "http:response", Value: "1.1"}})
	return amqp10.AppendSection(b, amqp10.SectionValue, r.Body)
}
