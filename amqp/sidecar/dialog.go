package sidecar

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/amqp/convert"
	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/sasl"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/frames"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/state"
	v091 "github.com/understudy-mq/understudy/amqp/v091/wire"
	v10 "github.com/understudy-mq/understudy/amqp/v10"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// The codes of sasl-outcome.
const (
	loginGood      = 0
	loginRefused   = 1
	loginUncertain = 4
)

// errUnusual ends a dialog that a node's own front end should answer.
var errUnusual = frames.CloseWith(v091.ReplyNotImplemented, "its handshake is malformed or unusual")

// dialog is the handshake of an AMQP 1.0 application up to its open frame, from which the sidecar makes a login of AMQP
// 0-9-1. It consumes no input, so that the whole connection can still be forwarded to a node.
type dialog struct {
	app      *application
	withSASL bool
	taken    int    // the bytes of the application that have been parsed
	openAt   int    // where its open frame begins; 0 until that is read
	sent     []bool // for each protocol header or frame that the application has got, whether it is a header
}

func newDialog(app *application) *dialog {
	return &dialog{app: app, withSASL: bytes.HasPrefix(app.unread(), []byte(v10.HeaderSASL)), taken: len(v10.Header)}
}

// send writes a protocol header, which may be "", and a frame of SASL, which may be nil.
func (d *dialog) send(header string, frame wire.Composite) error {
	b := []byte(header)
	if header != "" {
		d.sent = append(d.sent, true)
	}
	if frame != nil {
		d.sent = append(d.sent, false)
		b = wire.AppendFrame(b, wire.TypeSASL, 0, frame)
	}
	if d.app.put(b) != nil {
		return errApplicationGone
	}
	return nil
}

// peek returns the application's next bytes.
func (d *dialog) peek(n int) ([]byte, error) {
	if d.taken+n > 2*handshakeFrameBytes {
		return nil, errUnusual
	}
	for end := time.Now().Add(handshakeTimeout); len(d.app.unread()) < d.taken+n; {
		if d.app.fill(max(time.Until(end), 1)) != nil {
			return nil, errApplicationGone
		}
	}
	return d.app.unread()[d.taken : d.taken+n], nil
}

// receive reads the next frame, which must be a performative of a type and a code.
func (d *dialog) receive(kind byte, code wire.Code, to wire.Composite) error {
	b, err := d.peek(4)
	if err == nil {
		b, err = d.peek(wire.FrameBytes(b))
	}
	if err != nil {
		return err
	}
	d.taken += len(b)
	f, err := wire.ReadFrame(bytes.Clone(b))
	if err != nil || f.Type != kind {
		return errUnusual
	}
	if got, list, _, err := wire.Split(f.Body); err != nil || got != code || wire.DecodeList(list, to) != nil {
		return errUnusual
	}
	return nil
}

// askLogin returns the login that answers a node's connection.start.
func (d *dialog) askLogin(start []byte) (*v091.ConnectionStartOk, error) {
	capabilities := message.Table{{Key: "connection.blocked", Value: true}, {Key: failureClose, Value: true}}
	login := &v091.ConnectionStartOk{
		Mechanism: sasl.Anonymous, ClientProperties: message.AppendTable(nil, message.Table{{Key: "capabilities", Value: capabilities}}),
	}
	if !d.withSASL {
		return login, nil
	}
	var offered v091.ConnectionStart
	f := frames.First(start) // greet has checked it
	f.Decode(&offered)
	names := []amqp10.Symbol{sasl.Plain, sasl.Anonymous}
	if bytes.Contains(offered.Mechanisms, []byte(sasl.External)) {
		names = append(names, sasl.External)
	}
	var x wire.Init
	err := d.send(v10.HeaderSASL, &wire.Mechanisms{Names: names})
	if err == nil {
		err = d.receive(wire.TypeSASL, wire.CodeInit, &x)
	}
	if err == nil && (len(x.Mechanism) > 255 || len(x.Response) > 60<<10) { // a login of AMQP 0-9-1 has no room for more
		err = errUnusual
	}
	login.Mechanism = string(x.Mechanism)
	login.Response = x.Response
	return login, err
}

// askVhost tells the application that it has logged in, and returns its vhost and the request for its tunnel.
func (d *dialog) askVhost(defaultVhost string) (vhost string, request *exact.Tunnel, err error) {
	if d.withSASL {
		if err := d.send("", &wire.Outcome{Result: loginGood}); err != nil {
			return "", nil, err
		}
		header, err := d.peek(len(v10.Header))
		if err != nil {
			return "", nil, err
		}
		d.taken += len(header)
		if string(header) != v10.Header {
			return "", nil, errUnusual
		}
	}
	var x wire.Open
	openAt := d.taken
	if err = d.send(v10.Header, nil); err == nil {
		err = d.receive(wire.TypeAMQP, wire.CodeOpen, &x)
	}
	if err != nil {
		return "", nil, err
	}
	vhost, named := strings.CutPrefix(x.Hostname, "vhost:")
	if !named {
		vhost = defaultVhost
	}
	idle := x.IdleTimeOut.Value
	if len(vhost) > 255 || x.MaxFrameSize < 512 || (idle > 0 && idle < 1000) { // a node refuses these before it attaches a session
		return "", nil, errUnusual
	}
	d.openAt = openAt
	return vhost, &exact.Tunnel{
		Version: exact.TunnelVersion, Container: x.ContainerID, Properties: message.AppendTable(nil, convert.Table(x.Properties)),
		ChannelMax: min(x.ChannelMax, 1023), Sole: slices.Contains(x.DesiredCapabilities, "sole-connection-for-container"),
	}, nil
}

// refuseLogin tells the application why it has not logged in.
func (d *dialog) refuseLogin(why *frames.Closure) {
	outcome := &wire.Outcome{Result: loginRefused}
	if why.ReplyCode == v091.ReplyConnectionForced {
		outcome.Result = loginUncertain
	}
	if len(d.sent) == 2 && d.send("", outcome) == nil {
		_ = d.app.fill(state.CloseTimeout) // closing the socket first could reset it
	}
}

// skipAnswers discards the part of a node's handshake that the application has had from the sidecar.
func (d *dialog) skipAnswers(node *socket) error {
	for _, isHeader := range d.sent {
		size := len(v10.Header)
		for b := node.unread(); ; b = node.unread() {
			if !isHeader && len(b) >= 4 {
				size = wire.FrameBytes(b)
			}
			if len(b) >= size {
				break
			}
			if size > handshakeFrameBytes {
				return errors.New("the node's handshake is malformed")
			}
			if err := node.fill(handshakeTimeout); err != nil {
				return err
			}
		}
		node.consume(size)
	}
	return nil
}
