package upkeep

import (
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups/groupstest"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// The state machine keeps no routing data for a queue that has its dead-letter exchange from a policy.
func TestADeadLetterIsRoutedOnceItsMessageIsRead(t *testing.T) {
	groupstest.Run(t, 3, func(t *testing.T, c *groupstest.Cluster) {
		c.Start()
		c.Apply(groupstest.Data, &entry.PolicySet{
			Vhost:      groupstest.Vhost,
			Name:       "p",
			Pattern:    "^q$",
			ApplyTo:    "queues",
			Definition: groupstest.Table("dead-letter-exchange", "amq.fanout"),
		})
		client := c.Nodes[0].Client("user")
		client.Apply(
			&entry.QueueDeclare{Ref: groupstest.Channel, Name: "q", Durable: true, Arguments: groupstest.Table("x-max-length", int32(1))},
			&entry.QueueDeclare{Ref: groupstest.Channel, Name: "dead", Durable: true},
			&entry.QueueBind{Binding: entry.Binding{Ref: groupstest.Channel, Source: "amq.fanout", Destination: "dead"}},
		)
		client.Send("q", "first")
		client.Send("q", "second") // a later entry, so that the first message must be read from the log
		unread := func(n *groupstest.Node) (list []core.Unread) {
			n.View(groupstest.Data, func(m *core.View) { list = m.Unread(lettersMax) })
			return list
		}
		c.Await("the dead letter waits for its message", func(n *groupstest.Node) bool { return len(unread(n)) == 1 })
		for _, n := range c.Nodes {
			n.Tasks.Start(NewLetterReader(n.Set, n.Log, nil).Task())
		}
		c.Await("the dead letter has arrived", func(n *groupstest.Node) bool { return len(unread(n)) == 0 && n.Queue("dead").Ready == 1 })
	})
}
