package v10

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/amqp/convert"
	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/internal/frontend"
	"github.com/understudy-mq/understudy/amqp/sasl"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/session"
)

// The codes of sasl-outcome.
const (
	loginGood      = 0
	loginRefused   = 1
	loginUncertain = 4 // a temporary failure; the client may retry
)

// Start implements endpoint.Receiver.
func (r *receiver) Start() {
	if r.phase == awaitOpen {
		r.out.Notify(rawNotice(Header))
		return
	}
	names := []amqp10.Symbol{sasl.Plain, sasl.Anonymous}
	if r.world.Certified() {
		names = append(names, sasl.External)
	}
	r.out.Notify(rawNotice(HeaderSASL))
	r.out.Notify(frameNotice{kind: wire.TypeSASL, body: &wire.Mechanisms{Names: names}})
}

// login authenticates the client with the credentials in its sasl-init frame.
func (r *receiver) login(code wire.Code, list []byte) *fault {
	if code != wire.CodeInit {
		return refuse(notAllowed, "expected sasl-init, got %v", code)
	}
	var x wire.Init
	if err := wire.DecodeList(list, &x); err != nil {
		return malformed(err)
	}
	login := frontend.ParseSASL(r.world, string(x.Mechanism), x.Response)
	user, err := login.Check(r.world, r.log)
	outcome := &wire.Outcome{Result: loginGood}
	switch {
	case err == nil:
		r.user = user
		r.phase = awaitHeader
	case errors.Is(err, frontend.ErrLoginRefused):
		outcome.Result = loginRefused
		r.phase = finished
	default:
		login.LogRefusal(r.log, err) // an outcome has no text in which the client could get the reason
		outcome.Result = loginUncertain
		r.phase = finished
	}
	r.out.Notify(frameNotice{kind: wire.TypeSASL, body: outcome})
	return nil
}

// header handles the protocol header that follows the SASL exchange.
func (r *receiver) header(b []byte) *fault {
	if string(b) != Header {
		return refuse(framingError, "protocol header %q after the login, expected %q", b, Header)
	}
	r.phase = awaitOpen
	r.out.Notify(rawNotice(Header))
	return nil
}

// open processes the client's open frame, and attaches the connection to a session in its vhost.
func (r *receiver) open(code wire.Code, list []byte) *fault {
	if code != wire.CodeOpen {
		return refuse(notAllowed, "expected open, got %v", code)
	}
	var x wire.Open
	if err := wire.DecodeList(list, &x); err != nil {
		return malformed(err)
	}
	if r.user == "" {
		anonymous, _ := sasl.Parse(sasl.Anonymous, nil, false) // never fails
		name, err := r.world.Login(anonymous)
		if err != nil {
			return refuse(unauthorized, "authentication is required (use SASL): %v", err)
		}
		r.user = name
	}
	idle := time.Duration(x.IdleTimeOut.Value) * time.Millisecond
	switch {
	case x.MaxFrameSize < frameMin:
		return refuse(frameSizeTooSmall, "max-frame-size %d is below %d", x.MaxFrameSize, frameMin)
	case idle > 0 && idle < time.Second:
		return refuse(notAllowed, "idle-time-out of %v is below 1 s", idle)
	}
	r.vhost = r.opts.DefaultVhost
	r.container = x.ContainerID
	if name, ok := strings.CutPrefix(x.Hostname, "vhost:"); ok {
		r.vhost = name
	}
	r.shared.FrameMax.Store(min(x.MaxFrameSize, r.opts.Tuning.FrameMax))
	properties := convert.Table(x.Properties)
	about := endpoint.Info{
		Title:      x.ContainerID,
		Container:  x.ContainerID,
		Properties: message.AppendTable(nil, session.Presentable(properties)),
		ChannelMax: min(x.ChannelMax, channelMax),
	}
	client := &session.Client{Links: true, Sole: slices.Contains(x.DesiredCapabilities, soleConnection)}
	s, f := r.attachConnection(session.Attach{
		Vhost:      r.vhost,
		User:       r.user,
		Properties: properties,
		ClientID:   x.ContainerID,
		Client:     client,
	}, about)
	if f != nil {
		return f
	}
	r.sole = client.Sole
	_, r.remote = s.(frontend.Remote)
	r.channels.few = r.remote && !s.Grant().Named
	r.session = newCommands(r.shared.Commands(s))
	r.intake.Open(r.vhost, r.user, s.Impersonates)
	r.intake.Serve(s)
	r.world.Heartbeats(r.idleTimeOut(), idle)
	r.phase = running
	r.FlowChanged()
	answer := r.opened(false)
	answer.Properties = append(answer.Properties, r.hostProperties(x.Hostname)...)
	r.out.Notify(frameNotice{body: answer})
	return nil
}

// about returns the open properties that describe a named session.
func about(grant session.Grant) amqp10.Map {
	if !grant.Named {
		return nil
	}
	return amqp10.Map{
		{Key: amqp10.Symbol("x-session-state"), Value: grant.State.String()},
		{Key: amqp10.Symbol("x-session-expiry"), Value: grant.Expiry},
		{Key: amqp10.Symbol("x-session-inflight-count"), Value: uint32(grant.InFlight)},
		{Key: amqp10.Symbol("x-session-released"), Value: uint32(grant.Released)},
	}
}

// opened returns the broker's open frame. If failed is set, the frame announces that a close
// follows.
func (r *receiver) opened(failed bool) *wire.Open {
	symbol := func(key string, value any) amqp10.Pair { return amqp10.Pair{Key: amqp10.Symbol(key), Value: value} }
	product, version := r.opts.Identity()
	x := &wire.Open{
		ContainerID:         r.opts.ClusterName(),
		MaxFrameSize:        r.opts.Tuning.FrameMax,
		ChannelMax:          channelMax,
		IdleTimeOut:         wire.Some(uint32(r.idleTimeOut().Milliseconds())),
		OfferedCapabilities: []amqp10.Symbol{"ANONYMOUS-RELAY"},
		Properties: amqp10.Map{
			symbol("product", product), symbol("version", version), symbol("platform", r.opts.Platform),
			symbol("node", r.opts.ClusterName()), symbol("understudy", r.opts.Version),
		},
	}
	if r.session != nil {
		x.Properties = append(x.Properties, about(r.session.Grant())...)
	}
	if r.sole {
		x.OfferedCapabilities = append(x.OfferedCapabilities, soleConnection)
	}
	if failed {
		x.Properties = append(x.Properties, symbol("amqp:connection-establishment-failed", true))
	}
	return x
}

// idleTimeOut returns the value that the broker announces. As the specification advises, it is half
// the time after which an idle client is disconnected.
func (r *receiver) idleTimeOut() time.Duration { return r.opts.Tuning.Heartbeat / 2 }
