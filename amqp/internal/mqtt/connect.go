package mqtt

import (
	"bytes"
	"cmp"
	"errors"
	"math"
	"strings"
	"time"
	"unicode"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/internal/frontend"
	"github.com/understudy-mq/understudy/amqp/internal/mqtt/wire"
	"github.com/understudy-mq/understudy/amqp/sasl"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

// clientIDBytesMax is the longest client id.
const clientIDBytesMax = 1000

// The smallest values of a client's Maximum Packet Size.
const (
	packetBytesMin     = 6 // for an acknowledgement with a reason code
	assignmentBytesMin = 8 // for a CONNACK with an Assigned Client Identifier, without the identifier
)

// versions has the names of each version in listings and in the counters.
var versions = map[wire.Version]struct {
	name     string
	protocol entry.Protocol
}{
	wire.V31:  {"MQTT 3-1", entry.ProtocolMQTT310},
	wire.V311: {"MQTT 3-1-1", entry.ProtocolMQTT311},
	wire.V5:   {"MQTT 5-0", entry.ProtocolMQTT50},
}

// connect processes a CONNECT. It blocks until the session is open, so that the packets after the
// CONNECT wait for it.
func (r *receiver) connect(in *wire.Reader) *wire.Error {
	if r.session != nil {
		return wire.Errorf(wire.ProtocolError, "the client has sent a second CONNECT")
	}
	c := in.Connect()
	r.bridge = c.Bridge
	r.terms = terms{
		version:     in.Version,
		window:      min(int(c.Properties.Number(wire.ReceiveMaximum, math.MaxUint16)), int(r.opts.MQTT.Prefetch), core.IncompleteMax),
		packetBytes: int(min(c.Properties.Number(wire.MaximumPacketSize, wire.LargestPacket), wire.LargestPacket)),
		aliases:     min(int(c.Properties.Number(wire.AliasMaximum, 0)), int(r.opts.MQTT.TopicAliasMax)),
		explains:    c.Properties.Number(wire.RequestProblems, 1) == 1,
	}
	if r.clientID = string(c.ClientID); r.clientID == "" {
		r.clientID = endpoint.RandomName()
	}
	r.Outbox().Notify(r.terms)
	if err := in.End(); err != nil {
		return err
	}
	if err := r.checkConnect(&c); err != nil {
		return err
	}
	vhost, user, err := r.login(&c)
	if err != nil {
		return err
	}
	if err := r.attach(&c, vhost, user); err != nil {
		return err
	}
	// After a timeout the will stays, because it may have replaced the previous connection's.
	if err = r.resume(&c); err != nil && err.Reason == wire.NotAuthorized {
		// With the refused CONNECT's expiry of 0, the session would end and take its messages along.
		keeps := r.session.Grant().Expiry == 0
		r.commands.Do(&entry.SubscriberUpdate{CancelWill: true, SetExpiry: keeps, Expiry: r.cappedExpiry(math.MaxUint32)})
	}
	return err
}

func (r *receiver) checkConnect(c *wire.ConnectPacket) *wire.Error {
	_, enhanced := c.Properties.Get(wire.AuthMethod)
	switch {
	case enhanced:
		return wire.Errorf(wire.BadAuthMethod, "enhanced authentication is not supported: use a password, a token or a certificate")
	case len(c.ClientID) == 0 && !c.Clean && r.version < wire.V5:
		return wire.Errorf(wire.InvalidClientID, "a persistent session needs a client id")
	case len(c.ClientID) > clientIDBytesMax || bytes.ContainsFunc(c.ClientID, unicode.IsControl):
		return wire.Errorf(wire.InvalidClientID, "a client id may have at most %d bytes, and no control characters", clientIDBytesMax)
	case r.packetBytes < packetBytesMin, len(c.ClientID) == 0 && r.packetBytes < assignmentBytesMin+len(r.clientID):
		return wire.Errorf(wire.TooLarge, "a Maximum Packet Size of %d bytes is too small for the broker's replies", r.packetBytes)
	case c.HasWill:
		return r.checkMessage(&c.Will)
	}
	return nil
}

// login authenticates the client, and chooses its vhost.
func (r *receiver) login(c *wire.ConnectPacket) (vhost, user string, refusal *wire.Error) {
	with := sasl.Credentials{User: string(c.User), Password: string(c.Password), Mechanism: sasl.Plain}
	if at := strings.LastIndexByte(with.User, ':'); at > 0 && !r.opts.MQTT.IgnoreColons {
		vhost = with.User[:at]
		with.User = with.User[at+1:]
	}
	if !c.HasUser && !c.HasPassword {
		var allowed bool
		if with, allowed = r.opts.MQTT.Implied(r.Certified()); !allowed {
			return "", "", wire.Errorf(wire.BadLogin, "anonymous clients are not allowed: send a user name and a password")
		}
	}
	var unmapped error // only a client that has logged in learns it
	if vhost == "" {
		vhost, unmapped = r.MappedVhost(with)
	}
	with.Vhost = cmp.Or(vhost, r.opts.MQTT.Vhost)
	with.ClientID = r.clientID
	login := frontend.Login{Credentials: with, Mechanism: with.Mechanism, ClientID: r.clientID}
	user, err := login.Check(r.Conn, r.Log())
	if errors.Is(err, frontend.ErrLoginRefused) {
		return "", "", wire.Errorf(wire.BadLogin, "the login was refused: check the user name and the password")
	}
	err = cmp.Or(err, unmapped)
	if err != nil {
		return "", "", connectError(err)
	}
	return with.Vhost, user, nil
}

// connectError converts an error of a login or an attach.
func connectError(err error) *wire.Error {
	e, ok := errors.AsType[*session.Error](err)
	switch {
	case !ok:
		return &wire.Error{Reason: wire.Unavailable, Text: err.Error()}
	case e.Code == core.CodeResourceLocked:
		return &wire.Error{Reason: wire.InvalidClientID, Text: e.Text}
	}
	return errorOf(e)
}

// cappedExpiry returns the session expiry that a client gets, in seconds.
func (r *receiver) cappedExpiry(asked uint32) uint32 {
	return uint32(min(int64(asked), int64(r.opts.MQTT.SessionExpiryMax/time.Second)))
}

// attach attaches the session, and encodes the command that opens it.
func (r *receiver) attach(c *wire.ConnectPacket, vhost, user string) *wire.Error {
	x := &session.Subscriber{Clean: c.Clean, Expiry: r.cappedExpiry(c.Properties.Number(wire.SessionExpiry, 0))}
	if r.version < wire.V5 && !c.Clean {
		x.Expiry = r.cappedExpiry(math.MaxUint32)
	}
	if c.HasWill {
		x.Will = (&encoder{publisher: r.willPublisher()}).record(r.opts.MQTT.Exchange, &c.Will, true)
		x.WillDelay = c.Will.Properties.Number(wire.WillDelay, 0)
		x.WillRetain = c.Will.Retain && !r.opts.MQTT.IgnoreRetain
	}
	v := versions[r.version]
	keepAlive := time.Duration(c.KeepAlive) * time.Second
	s, err := r.Attach(
		session.Attach{
			Vhost:      vhost,
			User:       user,
			ClientID:   r.clientID,
			Protocol:   v.protocol,
			Subscriber: x,
		},
		endpoint.Info{
			Protocol: v.name, ClientID: r.clientID, Heartbeat: keepAlive,
			Properties: message.AppendTable(nil, message.Table{{Key: "client_id", Value: r.clientID}}),
		})
	if err != nil {
		return connectError(err)
	}
	var ok bool
	if r.session, ok = s.(*session.Session); !ok {
		return wire.Errorf(wire.ImplementationError, "this server's sessions do not support MQTT")
	}
	r.commands = r.Status().Commands(s)
	r.intake.Open(vhost, user, s.Impersonates)
	r.intake.Serve(s)
	r.session.OpenSubscriber(x)
	r.pings.heartbeats = r.Heartbeats
	r.pings.interval = keepAlive * 3 / 4 // two such intervals are the standard's one and a half
	r.Heartbeats(r.pings.interval, 0)
	return nil
}

// resume waits for the session's state, checks it against the user's present permissions, accepts
// the connection, and restarts the deliveries.
func (r *receiver) resume(c *wire.ConnectPacket) *wire.Error {
	var state *core.SubscriberState
	if r.session.Flush() == nil {
		state = r.awaitState(r.opts.HandshakeTimeout)
	}
	if state == nil {
		return wire.Errorf(wire.Unavailable, "the vhost's Raft leader or synchronous standby does not respond: connect again")
	}
	state = r.inherit(state)
	deleted := len(state.Broken) > 0 // an operator who deletes a queue also discards its unacknowledged messages
	if err := r.checkState(state); err != nil {
		return err
	}
	r.Outbox().Notify(accepted{r.session, state, r.connackProperties(c)})
	if len(state.Begun) > 0 && !deleted {
		r.commands.Do(&entry.Handshake{Ref: entry.Ref{Channel: entry.ChannelReliable}, Step: entry.OrphansRequested})
	}
	for _, x := range state.Consumers {
		ref := entry.Ref{Channel: x.DeliveryChannel()}
		r.commands.Do(&entry.Qos{Ref: ref, Prefetch: r.prefetch(&x)})
		r.commands.Do(&entry.Consume{Ref: ref, Queue: x.Queue, Tag: x.Queue, NoAck: x.BestEffort, NoWait: true})
	}
	for _, x := range state.Subscriptions {
		r.noteNoLocal(&x)
	}
	for _, x := range state.Broken {
		r.add(request{subscription: x}, entry.RetainedNever)
	}
	return nil
}

// awaitState returns the session's next state, or nil after limit or the end of the connection.
func (r *receiver) awaitState(limit time.Duration) *core.SubscriberState {
	select {
	case state := <-r.opened:
		return state
	case <-time.After(limit):
		return nil
	}
}

// checkState refuses a session that has messages which the user may not read. It removes no subscription, because
// the permission may return. A subscription whose entry.OptionNarrow changes is moved to state.Broken, so that it
// is stored again, and only those need more than read permission.
func (r *receiver) checkState(state *core.SubscriberState) *wire.Error {
	for _, x := range state.Consumers {
		if err := r.session.CheckConsumer(x.Queue); err != nil {
			return errorOf(err)
		}
	}
	var intact []entry.Subscription
	for _, x := range state.Subscriptions {
		options := x.Options
		if err := r.session.CheckResume(&x); err != nil {
			return errorOf(err)
		}
		if x.Options == options {
			intact = append(intact, x)
		} else {
			state.Broken = append(state.Broken, x)
		}
	}
	state.Subscriptions = intact
	for i := range state.Broken {
		if err := r.session.CheckSubscription(&state.Broken[i]); err != nil {
			return errorOf(err)
		}
	}
	return nil
}

// connackProperties returns the properties of the CONNACK, the most important one first.
func (r *receiver) connackProperties(c *wire.ConnectPacket) (list wire.Properties) {
	if len(c.ClientID) == 0 {
		list = list.WithText(wire.AssignedClientID, r.clientID)
	}
	if expiry := r.session.Grant().Expiry; expiry != c.Properties.Number(wire.SessionExpiry, 0) {
		list = list.WithNumber(wire.SessionExpiry, expiry)
	}
	list = list.WithNumber(wire.ReceiveMaximum, unreleasedMax)
	list = list.WithNumber(wire.MaximumPacketSize, uint32(min(r.packetLimit(), wire.LargestPacket)))
	return list.WithNumber(wire.AliasMaximum, uint32(r.opts.MQTT.TopicAliasMax))
}

func (r *receiver) disconnect(in *wire.Reader) *wire.Error {
	reason, list := in.Outcome(wire.OfDisconnect)
	if err := in.End(); err != nil {
		return err
	}
	asked, changes := list.Get(wire.SessionExpiry)
	expiry := r.cappedExpiry(asked.Number)
	if expiry > 0 && r.session.Grant().Expiry == 0 {
		return wire.Errorf(wire.ProtocolError, "a DISCONNECT cannot set a session expiry if the CONNECT had none")
	}
	r.commands.Do(&entry.SubscriberUpdate{CancelWill: reason == wire.Success, SetExpiry: changes, Expiry: expiry})
	r.Status().Closing.Store(true)
	r.endDeliveries()
	r.commands.End()
	r.finished = true
	return nil
}
