package v091

import (
	"encoding/json"
	"sync"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

// sessionQueue is a pseudo-queue. basic.get returns a message with the session's status, and a
// passive declare returns the number of its unsettled deliveries. Both work with every client
// library.
const sessionQueue = "amq.session"

// headerNumber carries the message's number in its vhost, for sessions that ask for it.
const headerNumber = "x-message-number"

func (r *receiver) getStatus(ch *channel, m *wire.BasicGet) *fault {
	if !m.NoAck {
		return refuse(core.CodePreconditionFailed, m.ID(), "queue '%s' can only be read with no-ack", sessionQueue)
	}
	r.askStatus(ch, wanted{purpose: wantStatus})
	return nil
}

func (r *receiver) askStatus(ch *channel, w wanted) {
	if r.exact.again() { // the client has the reply
		return
	}
	if r.exact != nil {
		r.echo(ch.number, w)
		return
	}
	r.shared.answers.expect(ch.number, w)
	r.session.Do(&entry.SessionStatus{Ref: entry.Ref{Channel: ch.number}})
}

// answer sends the endpoint's own reply m, after the state machine's replies to the channel's
// earlier requests.
func (r *receiver) answer(ch *channel, m wire.Method) {
	r.askStatus(ch, wanted{purpose: wantMethod, method: m})
}

// answerConnection sends the endpoint's own reply to a request on channel 0.
func (r *receiver) answerConnection(m wire.Method) {
	if r.exact == nil {
		r.out.Notify(m)
	} else if !r.exact.again() {
		r.echo(0, wanted{purpose: wantMethod, method: m})
	}
}

// status handles a core.EffectStatus.
func (s *sender) status(e *session.Event) {
	if e.Command == entry.KindEcho {
		s.echoed(e)
	} else if w, ok := s.shared.answers.take(e.Channel, ""); ok && e.Status != nil {
		s.sendStatus(w, e)
	}
}

// sendStatus sends the session's status in the form that the client requested.
func (s *sender) sendStatus(w wanted, e *session.Event) {
	switch {
	case w.purpose == wantMethod:
		s.method(e.Channel, w.method)
	case w.purpose == wantAnnounced:
		s.announce(w.queue, statusProperties(e, s.hosts()), statusBody(e.Status))
	case w.purpose == wantCounts:
		ok := &wire.QueueDeclareOk{Queue: sessionQueue, MessageCount: uint32(e.Status.InFlight)}
		if e.Status.State != core.StateNew {
			ok.ConsumerCount = 1
		}
		s.method(e.Channel, ok)
	default:
		s.confirm(e.Channel)
		body := statusBody(e.Status)
		// The tag is a dummy, because some libraries treat tag 0 as no message.
		s.buf = wire.AppendMethod(s.buf, e.Channel, &wire.BasicGetOk{DeliveryTag: 1, RoutingKey: []byte(sessionQueue)})
		s.outgoing = &outgoing{record: message.Record{Properties: statusProperties(e, s.hosts()), BodySize: uint64(len(body)), Body: body}}
		s.body(e.Channel, nil)
		s.room()
	}
}

func statusProperties(e *session.Event, hosts []string) []byte {
	x := e.Status
	generation, counter := core.EpochParts(e.Epoch)
	mode := "redeliver"
	if x.KeepInFlight {
		mode = "keep"
	}
	return message.AppendProperties(nil, &message.Properties{
		Set:         message.PropContentType | message.PropHeaders,
		ContentType: "application/json",
		Headers: message.AppendTable(nil, message.Table{
			{Key: "x-session-state", Value: x.State.String()},
			{Key: "x-session-epoch", Value: int64(counter)},
			{Key: "x-session-generation", Value: int64(generation)},
			{Key: "x-session-expiry", Value: int64(x.Expiry)},
			{Key: "x-session-inflight", Value: mode},
			{Key: "x-session-inflight-count", Value: int64(x.InFlight)},
			{Key: "x-session-released", Value: int64(x.Released)},
			{Key: "x-session-hosts", Value: joinHosts(hosts)},
		}),
	})
}

// statusBody returns a session's details as JSON: each channel's highest and unsettled tags, and
// each publisher's last sequence number.
func statusBody(x *core.SessionStatus) []byte {
	type channelRow struct {
		Number   uint16   `json:"number"`
		Highest  uint64   `json:"highest_tag"`
		InFlight []uint64 `json:"in_flight"`
	}
	type publisherRow struct {
		Name string `json:"name"`
		Last uint64 `json:"last_sequence"`
	}
	body := struct {
		Channels   []channelRow   `json:"channels"`
		Publishers []publisherRow `json:"publishers"`
	}{[]channelRow{}, []publisherRow{}}
	for _, c := range x.Channels {
		row := channelRow{c.Number, c.Highest, c.InFlight}
		if row.InFlight == nil {
			row.InFlight = []uint64{}
		}
		body.Channels = append(body.Channels, row)
	}
	for _, p := range x.Publishers {
		body.Publishers = append(body.Publishers, publisherRow{p.Name, p.Last})
	}
	b, err := json.Marshal(body)
	if err != nil { // cannot happen for numbers and strings
		return []byte("{}")
	}
	return b
}

// tags holds the highest delivery tag sent on each channel of a named session's current connection.
// The sender updates it, and the receiver substitutes it when the client acknowledges everything
// with tag 0.
type tags struct {
	mu        sync.Mutex
	byChannel map[uint16]uint64
}

func (t *tags) highest(channel uint16) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.byChannel[channel]
}

func (t *tags) advance(channels []outChannel, advanced []uint16) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byChannel == nil {
		t.byChannel = map[uint16]uint64{}
	}
	for _, number := range advanced {
		t.byChannel[number] = channels[number].highest
	}
}

// advance records a delivery tag that is sent to a named session. Tag 0 records that the channel
// was reopened.
func (s *sender) advance(number uint16, c *outChannel, tag uint64) {
	if s.grant == nil || (tag != 0 && tag <= c.highest) {
		return
	}
	c.highest = tag
	if n := len(s.advanced); n == 0 || s.advanced[n-1] != number {
		s.advanced = append(s.advanced, number)
	}
}
