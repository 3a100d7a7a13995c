package sidecar

import (
	"bytes"
	"slices"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core/message"
)

const failureClose = "authentication_failure_close"

// login is the application's half of the handshake, which the sidecar repeats at every node.
type login struct {
	startOk, open  []byte // frames; nil until the application has sent them
	tuning         wire.ConnectionTuneOk
	vhost          string
	expectsSilence bool // the application knows a refused login only by a closed socket
}

// setStartOk keeps the login. It asks the broker for explicit refusals, which a lost node would otherwise
// resemble.
func (x *login) setStartOk(m *wire.ConnectionStartOk) {
	if properties, err := message.ParseTable(m.ClientProperties); err == nil {
		value, _ := properties.Get("capabilities")
		capabilities, _ := value.(message.Table)
		if asked, _ := capabilities.Get(failureClose); asked != true {
			x.expectsSilence = true
			m.ClientProperties = message.AppendTable(nil, with(properties, "capabilities", with(capabilities, failureClose, true)))
		}
	}
	x.startOk = wire.AppendMethod(nil, 0, m)
}

func with(t message.Table, key string, value any) message.Table {
	return append(slices.DeleteFunc(t, func(f message.Field) bool { return f.Key == key }), message.Field{Key: key, Value: value})
}

// startOkWith returns the login with the secret of a connection.update-secret, which may be nil.
func (x *login) startOkWith(secret []byte) []byte {
	if secret == nil {
		return x.startOk
	}
	m := x.decodeStartOk()
	switch m.Mechanism {
	case "PLAIN":
		m.Response = slices.Concat(m.Response[:bytes.LastIndexByte(m.Response, 0)+1], secret)
	case "AMQPLAIN":
		fields, _ := message.ParseTable(m.Response) // a node has accepted it
		m.Response = message.AppendTable(nil, with(fields, "PASSWORD", string(secret)))
	}
	return wire.AppendMethod(nil, 0, m)
}

// rename replaces the connection's name in listings.
func (x *login) rename(name string) {
	m := x.decodeStartOk()
	properties, _ := message.ParseTable(m.ClientProperties) // a node has accepted them
	m.ClientProperties = message.AppendTable(nil, with(properties, "connection_name", name))
	x.startOk = wire.AppendMethod(nil, 0, m)
}

func (x *login) decodeStartOk() *wire.ConnectionStartOk {
	var f frame
	m := new(wire.ConnectionStartOk)
	_, _ = f.parse(x.startOk, uint32(len(x.startOk))) // setStartOk has encoded it
	f.decode(m)
	return m
}
