package lookups

import (
	"strconv"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups/groupstest"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// start starts the cluster, and returns the Service of its first node.
func start(c *groupstest.Cluster) *Service {
	var all []*Service
	for _, n := range c.Nodes {
		all = append(all, New(n.Set, groupstest.Home))
	}
	c.Start()
	return all[0]
}

func TestAnUnknownExchangeCountsAsATopicExchangeUntilItIsDeclared(t *testing.T) {
	groupstest.Run(t, 1, func(t *testing.T, c *groupstest.Cluster) {
		s := start(c)
		if !s.IsTopic(groupstest.Vhost, "x") || !s.IsTopic(groupstest.Vhost, "amq.topic") {
			t.Error("topic permissions would be skipped")
		}
		c.Nodes[0].Client("user").Apply(&entry.ExchangeDeclare{Ref: groupstest.Channel, Name: "x", Type: "direct", Durable: true})
		if s.IsTopic(groupstest.Vhost, "x") {
			t.Error("a direct exchange counts as a topic exchange")
		}
	})
}

func TestAConnectionFindsTheBindingsBetweenTwoEndsInAllPortions(t *testing.T) {
	groupstest.Run(t, 1, func(t *testing.T, c *groupstest.Cluster) {
		look := start(c).ForConnection(nil, func() uint64 { return 1 }, func(err error) { t.Error(err) })
		commands := []entry.Addressed{&entry.QueueDeclare{Ref: groupstest.Channel, Name: "q", Durable: true}}
		const each = groups.Portion
		for i := range each {
			for _, source := range []string{"amq.direct", "amq.topic"} {
				binding := entry.Binding{Ref: groupstest.Channel, Source: source, Destination: "q", Key: strconv.Itoa(i)}
				commands = append(commands, &entry.QueueBind{Binding: binding})
			}
		}
		c.Nodes[0].Client("user").Apply(commands...)
		if list := look.Bindings(groupstest.Vhost, "amq.direct", "q", true); len(list) != each {
			t.Errorf("found %d bindings, want %d", len(list), each)
		}
		if q, ok := look.Queue(groupstest.Vhost, "q"); !ok || q.Leader != api.NodeName(1) {
			t.Errorf("the queue is %+v, %v", q, ok)
		}
		if _, ok := look.Queue("missing", "q"); ok {
			t.Error("a vhost that does not exist has the queue")
		}
	})
}

func TestAConnectionAtALaggingNodeSeesEveryEarlierChange(t *testing.T) {
	groupstest.Run(t, 3, func(t *testing.T, c *groupstest.Cluster) {
		start(c)
		leader := c.Nodes[0].Status(groupstest.Data).Leader
		client, lagging := c.Nodes[leader-1].Client("user"), c.Nodes[leader%3]
		input := uint64(0)
		look := New(lagging.Set, groupstest.Home).ForConnection(nil, func() uint64 { return input }, func(err error) { t.Error(err) })
		c.Delay(lagging, 600*time.Millisecond)
		after := func(cmd entry.Addressed, seen func() bool) {
			t.Helper()
			client.Apply(cmd)
			input++
			if !seen() {
				t.Errorf("the lookup has missed %T", cmd)
			}
		}
		exists := func() bool {
			_, ok := look.Queue(groupstest.Vhost, "q")
			return ok
		}
		after(&entry.ExchangeDeclare{Ref: groupstest.Channel, Name: "x", Type: "direct"},
			func() bool { return look.Exchange(groupstest.Vhost, "x") })
		after(&entry.QueueDeclare{Ref: groupstest.Channel, Name: "q"}, exists)
		after(&entry.QueueBind{Binding: entry.Binding{Ref: groupstest.Channel, Source: "x", Destination: "q"}},
			func() bool { return len(look.BindingsTo(groupstest.Vhost, "q")) == 1 })
		after(&entry.QueueDelete{Ref: groupstest.Channel, Name: "q"}, func() bool { return !exists() })
	})
}

func TestUsageCountsOneUsersClientsOnTheOtherNodes(t *testing.T) {
	groupstest.Run(t, 2, func(t *testing.T, c *groupstest.Cluster) {
		s := start(c)
		c.Nodes[0].Client("user")
		c.Nodes[1].Client("user")
		c.Nodes[1].Client("other")
		if connections, channels := s.UsageElsewhere("user", ""); connections != 1 || channels != 1 {
			t.Errorf("the user has %d connections and %d channels elsewhere", connections, channels)
		}
		if connections, _ := s.UsageElsewhere("user", "ldap:uid=user"); connections != 0 {
			t.Errorf("another user of the same name has %d connections", connections)
		}
	})
}

func TestSamplingFollowsAPolicyOnlyForTheDestinationsThatItMatches(t *testing.T) {
	groupstest.Run(t, 1, func(t *testing.T, c *groupstest.Cluster) {
		s := start(c)
		c.Nodes[0].Tasks.Start(s.TraceTask())
		ours := core.Sampling{Share: 0.5}
		sampling := func(exchange string) core.Sampling {
			return s.Sampling(ours, groupstest.Vhost, groupstest.Data, &message.Record{Exchange: []byte(exchange)})
		}
		if got := sampling("amq.topic"); got != ours {
			t.Errorf("without a policy: %+v", got)
		}
		c.Apply(groupstest.Data, &entry.PolicySet{
			Vhost:      groupstest.Vhost,
			Name:       "p",
			Pattern:    "topic",
			ApplyTo:    "exchanges",
			Definition: groupstest.Table("trace", "off"),
		})
		time.Sleep(tracesEvery)
		if matched, other := sampling("amq.topic"), sampling("amq.direct"); !matched.Off || other != ours {
			t.Errorf("with the policy: %+v, and %+v for another exchange", matched, other)
		}
	})
}
