package v091

import (
	"cmp"
	"crypto/subtle"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/internal/frontend"
	"github.com/understudy-mq/understudy/amqp/sasl"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/limits"
	"github.com/understudy-mq/understudy/internal/reach"
	"github.com/understudy-mq/understudy/session"
)

// Header is the protocol header of AMQP 0-9-1, and the server's reply to an unsupported one.
const Header = "AMQP\x00\x00\x09\x01"

// HeaderOld is the header of AMQP 0-9, which older clients send. They are served as 0-9-1.
const HeaderOld = "AMQP\x01\x01\x00\x09"

// Start begins the handshake, after the client's protocol header.
func (r *receiver) Start() {
	r.out.Notify(&wire.ConnectionStart{
		VersionMajor: 0, VersionMinor: 9,
		ServerProperties: message.AppendTable(nil, r.serverProperties()),
		Mechanisms:       []byte(sasl.Mechanisms(r.world.Certified())),
		Locales:          []byte("en_US"),
	})
}

func (r *receiver) serverProperties() message.Table {
	var capabilities message.Table
	for _, name := range []string{
		"publisher_confirms", "exchange_exchange_bindings", "basic.nack", "consumer_cancel_notify", "connection.blocked",
		"consumer_priorities", "authentication_failure_close", "per_consumer_qos", "direct_reply_to", "session_resumption",
	} {
		capabilities = append(capabilities, message.Field{Key: name, Value: true})
	}
	product, version := r.opts.Identity()
	properties := message.Table{
		{Key: "capabilities", Value: capabilities},
		{Key: "cluster_name", Value: r.opts.ClusterName()},
		{Key: "information", Value: "https://github.com/understudy-mq/understudy"},
		{Key: "platform", Value: r.opts.Platform},
		{Key: "product", Value: product},
		{Key: "understudy", Value: r.opts.Version},
		{Key: "version", Value: version},
		{Key: "x-session-version", Value: int32(1)},
		{Key: exact.PropertyVersion, Value: int32(exact.Version)},
		{Key: exact.PropertyTunnel, Value: int32(exact.TunnelVersion)},
	}
	if r.opts.Unavailable != nil && r.opts.Unavailable() {
		properties = append(properties, message.Field{Key: exact.PropertyUnavailable, Value: true})
		properties = append(properties, message.Field{Key: exact.PropertySite, Value: reach.Site(r.opts.ClusterName())})
	}
	if r.opts.Slow != nil && r.opts.Slow() {
		properties = append(properties, message.Field{Key: exact.PropertySlow, Value: true})
	}
	if r.opts.DefaultVhost != "/" {
		properties = append(properties, message.Field{Key: exact.PropertyDefaultVhost, Value: r.opts.DefaultVhost})
	}
	if r.opts.Deployment != nil {
		if id := r.opts.Deployment(); id != "" {
			properties = append(properties, message.Field{Key: exact.PropertyDeployment, Value: id})
		}
	}
	return properties
}

// handshake handles a frame before the connection is open. Only the next method of the handshake
// and connection.close are valid.
func (r *receiver) handshake(f *wire.Frame) *fault {
	if f.Type != wire.FrameMethod {
		return refuse(core.CodeUnexpectedFrame, 0, "type %d in connection state %s", f.Type, r.phase)
	}
	id, args, ok := wire.SplitMethod(f.Payload)
	if !ok {
		return noMethod(f)
	}
	if r.phase == awaitOpen && exact.KindOf(f) == exact.KindTunnel {
		return r.beginTunnel(f)
	}
	if r.phase == awaitOpen && exact.KindOf(f) != exact.KindNone {
		return r.greet(f)
	}
	if r.phase == awaitStartOk && exact.KindOf(f) == exact.KindReach {
		return r.takeReach(f)
	}
	due := [...]wire.ID{wire.IDConnectionStartOk, wire.IDConnectionTuneOk, wire.IDConnectionOpen}[r.phase]
	if f.Channel != 0 || (id != due && id != wire.IDConnectionClose) {
		return refuse(core.CodeCommandInvalid, id, "unexpected method in connection state %s", r.phase)
	}
	m := wire.New(id)
	if fault := decode(m, args); fault != nil {
		return fault
	}
	switch m := m.(type) {
	case *wire.ConnectionStartOk:
		return r.startOk(m)
	case *wire.ConnectionTuneOk:
		return r.tuneOk(m)
	case *wire.ConnectionOpen:
		return r.open(m)
	case *wire.ConnectionClose:
		r.closedByClient(m)
	}
	return nil
}

// reportPass returns the secret without which a sidecar's report is ignored, or "".
func (r *receiver) reportPass() string {
	if r.opts.Pass == nil {
		return ""
	}
	return r.opts.Pass()
}

// takeReach passes on the report of a sidecar that has logged in before, and ends the connection.
func (r *receiver) takeReach(f *wire.Frame) *fault {
	var x exact.Reach
	if !exact.Decode(f, &x) || len(x.Reached) > reach.MaxBytes {
		return refuse(core.CodeSyntaxError, 0, "malformed report of a sidecar")
	}
	if x.Pass != "" && subtle.ConstantTimeCompare([]byte(x.Pass), []byte(r.reportPass())) == 1 {
		peer, _, _ := strings.Cut(r.world.Name(), " -> ")
		r.opts.Reached(peer, x.Client, x.Reached)
	}
	r.phase = finished
	return nil
}

func (r *receiver) startOk(m *wire.ConnectionStartOk) *fault {
	if fault := r.describe(m.ClientProperties); fault != nil {
		return fault
	}
	login := frontend.ParseSASL(r.world, m.Mechanism, m.Response)
	if errors.Is(login.Malformed, sasl.ErrMechanism) {
		return refuse(core.CodeCommandInvalid, m.ID(), "unknown authentication mechanism '%.64s'", m.Mechanism)
	}
	user, err := r.loginByTicket(m.Mechanism)
	if user == "" && err == nil {
		user, err = login.Check(r.world, r.log)
	}
	if errors.Is(err, frontend.ErrLoginRefused) {
		return r.loginRefused(m)
	}
	r.user = user
	r.authErr, _ = errors.AsType[*session.Error](err)
	r.phase = awaitTuneOk
	r.out.Notify(&wire.ConnectionTune{
		ChannelMax: r.opts.Tuning.ChannelMax, FrameMax: r.opts.Tuning.FrameMax, Heartbeat: uint16(r.opts.Tuning.Heartbeat.Seconds()),
	})
	return nil
}

// loginRefused sends the refusal if the client supports authentication_failure_close. Other clients
// see the socket closed, as the specification requires.
func (r *receiver) loginRefused(m *wire.ConnectionStartOk) *fault {
	if !r.client.authenticationFailureClose {
		r.phase = finished
		return nil
	}
	return &fault{
		code: core.CodeAccessRefused, id: m.ID(), hard: true,
		text: "Login was refused using authentication mechanism " + m.Mechanism + ". For details see the broker logfile.",
	}
}

// describe parses the client's properties.
func (r *receiver) describe(properties []byte) *fault {
	if fault := checkTable(wire.IDConnectionStartOk, properties); fault != nil {
		return fault
	}
	table, err := message.ParseTable(properties)
	if err != nil {
		return refuse(core.CodeSyntaxError, wire.IDConnectionStartOk, "connection.start-ok: %v", err)
	}
	c := &r.client
	table, c.ticket = withoutTicket(table)
	c.properties = table
	c.name = session.ConnectionName(table)
	c.shown, c.omitted = shown(session.Presentable(table))
	v, _ := table.Get("capabilities")
	capabilities, _ := v.(message.Table)
	for key, to := range map[string]*bool{
		"authentication_failure_close": &c.authenticationFailureClose,
		"consumer_cancel_notify":       &c.consumerCancelNotify,
		"connection.blocked":           &c.connectionBlocked,
	} {
		if v, ok := capabilities.Get(key); ok {
			*to, _ = v.(bool)
		}
	}
	r.shared.cancelNotify.Store(c.consumerCancelNotify)
	return nil
}

// shownMax limits the bytes of client properties that are kept for listings.
const shownMax = 4096

// shown returns a field table of as many of the properties as fit, and whether it omits any.
func shown(properties message.Table) (table []byte, omitted bool) {
	room := shownMax
	fitting := slices.DeleteFunc(properties, func(f message.Field) bool {
		size := len(message.AppendTable(nil, message.Table{f}))
		if size > room {
			return true
		}
		room -= size
		return false
	})
	return message.AppendTable(nil, fitting), len(fitting) < len(properties)
}

// tuneOk fixes the negotiated limits. Where the client sends 0, the broker's limit applies.
func (r *receiver) tuneOk(m *wire.ConnectionTuneOk) *fault {
	const lower = "negotiated %s = %d is lower than the minimum allowed value (%d)"
	const higher = "negotiated %s = %d is higher than the maximum allowed value (%d)"
	frameMax := r.opts.Tuning.FrameMax
	channelMax := cmp.Or(r.opts.Tuning.ChannelMax, math.MaxUint16)
	m.FrameMax = cmp.Or(m.FrameMax, frameMax)
	m.ChannelMax = cmp.Or(m.ChannelMax, channelMax)
	switch {
	case m.FrameMax < wire.FrameMaxMin:
		return refuse(core.CodeNotAllowed, m.ID(), lower, "frame_max", m.FrameMax, wire.FrameMaxMin)
	case m.FrameMax > frameMax:
		return refuse(core.CodeNotAllowed, m.ID(), higher, "frame_max", m.FrameMax, frameMax)
	case m.ChannelMax > channelMax:
		return refuse(core.CodeNotAllowed, m.ID(), higher, "channel_max", m.ChannelMax, channelMax)
	}
	r.frameMax = m.FrameMax
	r.channelMax = m.ChannelMax
	r.shared.FrameMax.Store(m.FrameMax)
	r.heartbeat = time.Duration(m.Heartbeat) * time.Second
	r.world.Heartbeats(r.heartbeat, r.heartbeat)
	r.phase = awaitOpen
	return nil
}

// open attaches the connection. The refusal of a named session is sent after open-ok, because many
// libraries hide why a connection failed to open.
func (r *receiver) open(m *wire.ConnectionOpen) *fault {
	if r.authErr != nil {
		r.tellRefused(r.authErr)
		return refusal(r.authErr, m.ID())
	}
	if fault := r.checkVersion(); fault != nil {
		return fault
	}
	if fault := r.confineToTicket(m.VirtualHost); fault != nil {
		return fault
	}
	asked := session.Attach{Vhost: m.VirtualHost, User: r.user, Properties: r.client.properties, Exact: r.requestExact()}
	about := endpoint.Info{Title: r.client.name, Properties: r.client.shown, ChannelMax: r.channelMax}
	if r.tunnel != nil {
		if fault := r.describeTunnel(&asked, &about); fault != nil {
			return fault
		}
	}
	s, err := r.world.Attach(asked, about)
	r.client.properties = nil
	r.client.shown = nil
	if err != nil && r.tunnel != nil {
		return r.refuseTunnel(err)
	}
	if err != nil {
		f := refusal(err, m.ID())
		switch {
		case !f.named:
			r.tellRefused(err)
		case asked.Exact == nil || !asked.Exact.Resumes:
			r.out.Notify(&wire.ConnectionOpenOk{})
		}
		return f
	}
	r.session = r.shared.Commands(s)
	r.grant = s.Grant()
	r.vhost = m.VirtualHost
	r.intake.Open(r.vhost, r.user, s.Impersonates)
	r.intake.Serve(s)
	if r.client.omitted { // reported only after the attach, so that a refused client cannot cause a warning
		limits.ClientProperties.ReportIn(r.log, r.vhost, "a connection to vhost '"+m.VirtualHost+"'")
	}
	r.phase = running
	ok := &wire.ConnectionOpenOk{}
	if r.grant.Named {
		r.shared.grant.Store(&r.grant)
		ok.KnownHosts = joinHosts(r.opts.Hosts())
	}
	if r.greeting != nil {
		r.openExact(ok)
	} else {
		r.out.Notify(ok)
	}
	return nil
}

// joinHosts joins as many addresses as fit into a short string.
func joinHosts(hosts []string) string {
	var b strings.Builder
	for _, h := range hosts {
		if b.Len()+1+len(h) > 255 {
			break
		}
		if b.Len() > 0 {
			b.WriteByte(',')
		}
		b.WriteString(h)
	}
	return b.String()
}
