package groupstest

import (
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

// Mute is an endpoint that ignores all events.
type Mute struct{}

// Events implements session.Endpoint.
func (Mute) Events([]session.Event) {}

// Closed implements session.Endpoint.
func (Mute) Closed(*session.Error) {}

// Ending implements session.Endpoint.
func (Mute) Ending() bool { return false }

// Channel addresses a command to the channel that every Client has open.
var Channel = entry.Ref{Channel: 1}

// Client is a session in Vhost.
type Client struct {
	*session.Session
	t *testing.T
}

// Client attaches a session for a user, and opens Channel.
func (n *Node) Client(user string) Client {
	n.t.Helper()
	s, err := n.Broker.Attach(n.t.Context(), session.Attach{Vhost: Vhost, User: user}, Mute{})
	Must(n.t, err)
	c := Client{s, n.t}
	c.Apply(&entry.ChannelOpen{Ref: Channel})
	return c
}

// Apply submits commands, and lets the cluster settle.
func (c Client) Apply(commands ...entry.Addressed) {
	c.t.Helper()
	for _, cmd := range commands {
		c.Do(cmd)
	}
	Must(c.t, c.Flush())
	Settle()
}

// Send publishes messages to a queue, and lets the cluster settle.
func (c Client) Send(queue string, bodies ...string) {
	c.t.Helper()
	for _, body := range bodies {
		c.Publish(Channel.Channel, false, false, &message.Record{
			Form:       message.FormAMQP091,
			RoutingKey: []byte(queue),
			Properties: []byte{0, 0},
			BodySize:   uint64(len(body)),
			Body:       []byte(body),
		})
	}
	c.Apply()
}

// Queue returns a queue of Vhost as this node's replica has it.
func (n *Node) Queue(name string) (q core.QueueInfo) {
	n.View(Data, func(m *core.View) { q, _ = m.Queue(Vhost, name) })
	return q
}

// Table encodes a field table with one field.
func Table(key string, value any) []byte {
	return message.AppendTable(nil, message.Table{{Key: key, Value: value}})
}
