package stomp

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/internal/frontend"
	"github.com/understudy-mq/understudy/amqp/sasl"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

// admit logs a client in at its first frame, if the client may omit CONNECT.
func (r *receiver) admit(f *frame) (err *fault) {
	if r.session == nil && !f.connects() && r.opts.STOMP.ImplicitConnect {
		err = r.open(&frame{}, version10)
		trimValues(f)
	}
	return err
}

// checkBody refuses a frame whose body has at least size bytes, if that exceeds a limit.
func (r *receiver) checkBody(f *frame, size int) *fault {
	room := r.opts.STOMP.FrameBytesMax - f.size
	switch {
	case r.session == nil || f.command != "SEND":
		room = min(room, ignoredBodyMax)
	case !r.intake.Fits(uint64(size)):
		room = min(room, int(r.opts.MaxMessageBytes))
	}
	if size <= room {
		return nil
	}
	const settings = "the settings stomp-frame-bytes-max and max-message-bytes limit a SEND"
	return fatal(titleTooLarge, "this %.32q has room for a body of %d bytes: %s", f.command, max(room, 0), settings)
}

// trimValues removes the padding that STOMP 1.0 allows, from a frame that was parsed before the
// version was known.
func trimValues(f *frame) {
	for i := range f.headers {
		f.headers[i].value = strings.TrimLeft(f.headers[i].value, " ")
	}
	for i := range f.literal {
		f.literal[i].value = strings.TrimLeft(f.literal[i].value, " ")
	}
}

func (r *receiver) connect(f *frame) *fault {
	if r.session != nil {
		return fatal(titleConnect, "the client is already connected")
	}
	version := negotiate(f.text("accept-version", version10))
	if version == "" {
		return fatal("Version mismatch", "accept-version must include one of %s", versions)
	}
	if version == version10 {
		trimValues(f)
	}
	offered, wanted, _ := strings.Cut(f.text("heart-beat", "0,0"), ",")
	silence := interval(offered)
	beat := interval(wanted)
	if silence < 0 || beat < 0 {
		return fatal(titleConnect, "the header 'heart-beat' must have two numbers of milliseconds, such as 10000,10000")
	}
	if err := r.open(f, version); err != nil {
		return err
	}
	connected := &frame{command: "CONNECTED"}
	if product, release := r.opts.Identity(); !r.opts.STOMP.HideServerInfo {
		connected.add("server", product+"/"+release)
	}
	connected.add("session", r.conn.Info().ClientID)
	connected.add("heart-beat", fmt.Sprintf("%d,%d", beat.Milliseconds(), silence.Milliseconds()))
	connected.add("version", version)
	if grant := r.session.Grant(); grant.Named {
		connected.add("x-session-state", grant.State.String())
		connected.add("x-session-expiry", fmt.Sprint(grant.Expiry))
		if hosts := r.opts.Hosts(); len(hosts) > 0 {
			connected.add("x-session-hosts", strings.Join(hosts, ","))
		}
	}
	r.conn.Outbox().Notify(outputFunc(func(s *sender) {
		s.frame(connected, nil)
		s.connected = true
	}))
	r.conn.Heartbeats(silence, beat)
	return nil
}

// negotiate returns the newest of the accepted versions that is supported, or "".
func negotiate(accepted string) (newest string) {
	supported := []string{version10, version11, version12}
	for v := range strings.SplitSeq(accepted, ",") {
		if i := slices.Index(supported, strings.TrimSpace(v)); i >= 0 {
			newest = max(newest, supported[i])
		}
	}
	return newest
}

// interval parses a heartbeat interval, and raises it to one second. It returns -1 if it is
// invalid.
func interval(millis string) time.Duration {
	n, err := strconv.ParseUint(strings.TrimSpace(millis), 10, 32)
	switch {
	case err != nil:
		return -1
	case n == 0:
		return 0
	}
	return max(time.Duration(n)*time.Millisecond, time.Second)
}

// login authenticates the client. Without the header login, its certificate or the anonymous user
// applies.
func (r *receiver) login(f *frame) (user string, _ *fault) {
	credentials, implied := r.opts.STOMP.Implied(r.conn.Certified())
	if name, ok := f.lookup("login"); ok || (!implied && f.has("passcode")) {
		credentials = sasl.Credentials{Mechanism: sasl.Plain, User: strings.Clone(name)}
	} else if !implied {
		return "", fatal(titleConnect, "CONNECT needs the headers 'login' and 'passcode'")
	}
	credentials.Password = f.text("passcode", credentials.Password)
	credentials.Vhost = f.text("host", r.opts.STOMP.Vhost)
	credentials = withLiteralReading(credentials, f)
	login := frontend.Login{Credentials: credentials, Mechanism: credentials.Mechanism}
	user, err := login.Check(r.conn, r.conn.Log())
	if unavailable, ok := errors.AsType[*session.Error](err); ok {
		return "", refusal(unavailable.Code, "%s", unavailable.Text)
	}
	if err != nil {
		return "", fatal(titleConnect, "Access refused for user '%.255s'", credentials.User)
	}
	return user, nil
}

// withLiteralReading adds the login and passcode as they were sent, if unescaping has changed them.
// The standard does not escape CONNECT, but some libraries do. The likelier reading comes first:
// a name such as CORP\clerk is literal, because few names have a colon or a line break.
func withLiteralReading(unescaped sasl.Credentials, f *frame) sasl.Credentials {
	sent := frame{headers: f.literal}
	literal := unescaped
	literal.User = strings.Clone(sent.text("login", unescaped.User))
	literal.Password = sent.text("passcode", unescaped.Password)
	switch {
	case literal == unescaped:
	case literal.User != unescaped.User && strings.ContainsAny(unescaped.User, ":\r\n"):
		literal.Other = &unescaped
		return literal
	default:
		unescaped.Other = &literal
	}
	return unescaped
}

// open logs the client in, and attaches it to its session.
func (r *receiver) open(f *frame, version string) *fault {
	user, refused := r.login(f)
	if refused != nil {
		return refused
	}
	f.bound("host", destinationBytesMax)
	f.bound("connection_name", destinationBytesMax)
	if f.invalid != nil {
		return fatal(titleConnect, "%s", f.invalid.text)
	}
	r.user = user
	r.vhost = strings.Clone(f.text("host", r.opts.STOMP.Vhost))
	properties := message.Table{{Key: "product", Value: "STOMP client"}}
	for _, h := range f.headers {
		if h.name == "connection_name" || strings.HasPrefix(h.name, "x-session-") {
			properties = append(properties, message.Field{Key: h.name, Value: strings.Clone(h.value)})
		}
	}
	r.sessionID = "session-" + endpoint.RandomName()
	asked := session.Attach{
		Vhost:      r.vhost,
		User:       user,
		Properties: properties,
		Protocol:   entry.ProtocolSTOMP,
	}
	s, err := r.conn.Attach(asked, endpoint.Info{
		ClientID:   r.sessionID,
		Title:      session.ConnectionName(properties),
		Properties: message.AppendTable(nil, session.Presentable(properties)),
		Protocol:   "STOMP " + version,
	})
	if err != nil {
		return attachFault(f, err)
	}
	r.start(s, version)
	return nil
}

func attachFault(f *frame, err error) *fault {
	switch e, _ := errors.AsType[*session.Error](err); {
	case e == nil:
	case e.Code == core.CodeConnectionForced: // another node may accept the same CONNECT
		return refusal(e.Code, "%s", e.Text)
	case f.has("host") && !e.Named: // many libraries send the server's name unless they are told otherwise
		return fatal(titleConnect, "%s (the header 'host' names the vhost)", e.Text)
	}
	return fatal(titleConnect, "%v", err)
}

// start prepares the connection for the frames after CONNECT.
func (r *receiver) start(s endpoint.Session, version string) {
	r.session = r.conn.Status().Commands(s)
	r.intake.Open(r.vhost, r.user, s.Impersonates)
	r.intake.Serve(s)
	r.parser.version = version
	if s.Grant().Named {
		r.sessionID = "session-" + r.sessionName("session")
	}
	id := r.sessionID
	r.conn.Outbox().Notify(outputFunc(func(out *sender) {
		out.version = version
		out.sessionID = id
		out.numbers = s.Grant().KeepNumbers
	}))
	r.conn.Status().Channels.Store(1)
	r.session.Do(&entry.ChannelOpen{Ref: onMain})
	r.session.Do(&entry.ConfirmSelect{Ref: onMain, NoWait: true})
}

// sessionName returns an unguessable name. In a named session, the same parts give the same name on
// every connection.
func (r *receiver) sessionName(parts ...string) string {
	grant := r.session.Grant()
	if !grant.Named {
		return endpoint.RandomName()
	}
	return session.ClientDigest(grant.Address + "\x00" + strings.Join(parts, "\x00"))
}

// disconnect ends the session after the replies to all earlier frames. Its receipt means that their
// effects are durable. The broker then closes the socket, for which Spring's relay waits.
func (r *receiver) disconnect(f *frame) {
	r.phase = disconnecting
	done := receiptOf(f)
	r.inOrder(onReceiver(func(r *receiver) {
		if why := r.closeSession(); why != nil {
			done = refusal(why.Code, "%s", why.Text)
		}
		r.conn.Outbox().Notify(done)
		r.conn.Outbox().Notify(outputFunc((*sender).close))
	}))
}

func (r *receiver) closeSession() *session.Error {
	r.phase = finished
	if readers := r.conn.Readers(); readers.Any() {
		readers.CloseAll(r.session)
	}
	why, _ := errors.AsType[*session.Error](r.session.Close())
	return why
}
