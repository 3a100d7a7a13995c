package v091

import (
	"cmp"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/internal/tunnel"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/ticket"
	"github.com/understudy-mq/understudy/session"
)

// This file has the handshake of a tunnel, which is an exact session for an AMQP 1.0 front end in a sidecar.

// beginTunnel takes the frame with which a client asks for a tunnel.
func (r *receiver) beginTunnel(f *wire.Frame) *fault {
	t := &tunnelInput{grace: graceBytes} // a link with its own tunnel can get credit from its connection during an alarm
	if r.tunnel != nil || r.greeting != nil || !exact.Decode(f, &t.Tunnel) || len(f.Payload) > 2*frameMax {
		return refuse(core.CodeSyntaxError, 0, "a tunnel must begin with one well-formed request, before the hello")
	}
	if t.Version != exact.TunnelVersion {
		return refuse(core.CodeNotImplemented, 0, "this node has no tunnel of version %d: upgrade it", t.Version)
	}
	properties, err := message.ParseTable(append([]byte(nil), t.Properties...))
	if err = cmp.Or(err, checkPart(t.Part)); err != nil {
		return refuse(core.CodeSyntaxError, 0, "the request for a tunnel: %v", err)
	}
	t.Properties = nil // they refer to the read buffer
	r.client.properties = properties
	r.client.shown, r.client.omitted = shown(session.Presentable(properties))
	r.channelMax = tunnel.ChannelMax
	r.tunnel = t
	return nil
}

// describeTunnel turns the attach of a connection into that of its tunnel.
func (r *receiver) describeTunnel(a *session.Attach, about *endpoint.Info) *fault {
	t := r.tunnel
	if a.Exact == nil {
		return refuse(core.CodeSyntaxError, 0, "a tunnel needs a hello")
	}
	a.Client = &session.Client{Links: true}
	a.Exact.Reauthorized = func() {
		if t.granted.Swap(false) {
			r.out.Notify(&exact.Answer{ID: exact.Revocation})
		}
	}
	about.Protocol = "AMQP 1-0"
	about.ChannelMax = t.ChannelMax
	if a.Exact.Anonymous { // the sidecar's own connection must not compete with its application's
		t.Part = ""
		return nil
	}
	about.Title = t.Container
	about.Container = t.Container
	a.ClientID = t.Container
	a.Client.Sole = t.Sole
	if t.Part != "" {
		a.Part = &session.Part{Key: t.Part, Expiry: t.Expiry}
		a.Client = &session.Client{Parent: max(t.Parent, 1)}
	} else if a.Exact.Role == "" {
		a.Exact.Role = ticket.Container(t.Container)
	}
	return nil
}

// refuseTunnel returns the close for a failed attach.
func (r *receiver) refuseTunnel(err error) *fault {
	r.tellRefused(err)
	f := refusal(err, wire.IDConnectionOpen)
	if f.named {
		f.id = exact.Kind(exact.CloseNamed).ID()
	}
	return f
}

// openTunnel completes the handshake of an attached tunnel, and returns the sender's state.
func (r *receiver) openTunnel(request *session.Exact, s endpoint.Session) *tunnelQueries {
	group, id := request.Place()
	t := r.tunnel
	t.client = tunnel.Client{User: r.user, Group: group}
	t.queries = r.newQueries(s, request.Resumption)
	r.frameMax = tunnel.FrameBytesMax
	t.publishes = request.Resumes
	if _, blocked := r.intake.Blocked(); blocked && request.Resumes { // its application may still have credit
		r.intake.Exempt()
	}
	r.out.Notify(&exact.Opened{
		User: r.user, Cluster: r.opts.ClusterName(), Product: r.opts.Product, Version: r.opts.Version, Platform: r.opts.Platform,
		MessageBytesMax: r.opts.MaxMessageBytes, ReceivedTime: r.opts.ReceivedTime,
		FrameMax: r.opts.Tuning.FrameMax, HeartbeatSeconds: uint32(r.opts.Tuning.Heartbeat.Seconds()),
		Group: group, Session: id,
		Named: r.grant.Named, KeepInFlight: r.grant.KeepInFlight, State: uint8(r.grant.State), Expiry: r.grant.Expiry,
		InFlight: uint32(r.grant.InFlight), Released: uint32(r.grant.Released), Address: r.grant.Address,
	})
	return t.queries
}
