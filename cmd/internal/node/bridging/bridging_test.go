package bridging

import (
	"errors"
	"maps"
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups/groupstest"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/lookups"
	"github.com/understudy-mq/understudy/core/entry"
)

func TestOnlyTheLeaderRunsAShovelAndAGroupOutOfServiceDoesNotDeleteIt(t *testing.T) {
	groupstest.Run(t, 2, func(t *testing.T, c *groupstest.Cluster) {
		c.Start()
		c.Apply(groupstest.Data, &entry.VhostParameter{
			Vhost:     groupstest.Vhost,
			Component: bridge.ComponentShovel,
			Name:      "s",
			Value:     "{}",
			User:      "owner",
		})
		for _, n := range c.Nodes {
			failures := map[uint64]error{}
			f := NewFinder(Options{Groups: n.Set, VhostHome: groupstest.Home, ReadyIn: func(group uint64) error { return failures[group] }})
			want := func(when string, runs ...bool) {
				t.Helper()
				if got := slices.Collect(maps.Values(f.Known())); !slices.Equal(got, runs) {
					t.Errorf("%s, node %d runs its bridges: %v, want %v", when, n.Self(), got, runs)
				}
			}
			want("in service", n.Leads(groupstest.Data))
			if n.Leads(groupstest.Data) {
				failures[groupstest.Data] = errors.New("stalled")
				want("out of service", false)
			}
		}
	})
}

func TestBridgesReadTheDemandAndTheBindings(t *testing.T) {
	groupstest.Run(t, 1, func(t *testing.T, c *groupstest.Cluster) {
		n := c.Nodes[0]
		look := Look(lookups.Vhosts{Groups: n.Set, Home: groupstest.Home}, nil)
		c.Start()
		client := n.Client("user")
		bind := &entry.QueueBind{Binding: entry.Binding{Ref: groupstest.Channel, Source: "amq.topic", Destination: "q", Key: "a.*"}}
		client.Apply(&entry.QueueDeclare{Ref: groupstest.Channel, Name: "q", Durable: true}, bind)
		client.Send("q", "first", "second")
		if d := look.Queue(groupstest.Vhost, "q"); d != (bridge.Demand{Ready: 2}) {
			t.Errorf("the demand is %+v", d)
		}
		if x, err := look.Exchange(groupstest.Vhost, "amq.topic"); err != nil || x.Kind != "topic" {
			t.Errorf("the exchange is %+v, %v", x, err)
		}
		if list, err := look.Bindings(groupstest.Vhost, "amq.topic"); err != nil || len(list) != 1 || list[0].Key != "a.*" {
			t.Errorf("the bindings are %+v, %v", list, err)
		}
	})
}
