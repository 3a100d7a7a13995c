package core

import (
	"fmt"
	"testing"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/route"
	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/core/message"
)

// Below feature level 2, a hash-header with the property prefix is an ordinary header, so all
// messages without it go to the same queue.
func TestAPropertyPrefixNamesAHeaderBelowLevel2(t *testing.T) {
	m := New(1)
	apply, ref := applierOf(t, m), entry.Ref{Session: 1, Epoch: 1, Channel: 1}
	apply(0, &entry.LevelRaise{Level: 1}, &entry.NodeUp{Node: 1, Nonce: 7}, &entry.VhostCreate{ID: "v", Name: "/"})
	arguments := message.AppendTable(nil, message.Table{{Key: settings.ArgumentHashHeader, Value: route.PropertyPrefix + "message_id"}})
	apply(1, &entry.Attach{Vhost: "/", User: "u"}, &entry.ChannelOpen{Ref: ref},
		&entry.ExchangeDeclare{Ref: ref, Name: "x", Type: "x-consistent-hash", Arguments: arguments})
	for _, name := range []string{"a", "b"} {
		apply(1, &entry.QueueDeclare{Ref: ref, Name: name}, &entry.QueueBind{
			Binding: entry.Binding{Ref: ref, Destination: name, Source: "x", Key: "1"},
		})
	}
	for i := range 20 {
		p := message.Properties{Set: message.PropMessageID, MessageID: fmt.Sprint(i)}
		record := message.AppendRecord(nil, &message.Record{
			Form:       message.FormAMQP091,
			Exchange:   []byte("x"),
			Properties: message.AppendProperties(nil, &p),
		})
		apply(1, &entry.Publish{Ref: ref, Record: record})
	}
	if a, b := m.vhosts[0].queues.list[0].ready.Len(), m.vhosts[0].queues.list[1].ready.Len(); a+b != 20 || a*b != 0 {
		t.Errorf("%d and %d messages", a, b)
	}
}
