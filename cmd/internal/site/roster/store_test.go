package roster

import (
	"fmt"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups/groupstest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/facts"
)

// The steps build on each other. Each ends with one change of the list.
func TestTheStoredListFollowsTheModeAndTheGates(t *testing.T) {
	groupstest.Run(t, 1, func(t *testing.T, c *groupstest.Cluster) {
		c.Start()
		c.Apply(groups.System, &entry.LevelRaise{Level: entry.Level})
		n, s := c.Nodes[0], NewStore(c.Nodes[0].Set)
		for _, step := range [][2]string{
			{"leads", "revision=1"},
			{"", "revision=1"},
			{"reads=r", "revision=2 next=r"},
			{"joins=b", "revision=3 next=r withdrawn default"},
			{"removes=r", "revision=4 next=b default"},
			{"gate=b", "revision=5 next=b default sync=b required=b"},
			{"changing", "revision=6 next=b default sync=b required=b changing"},
			{"", "revision=6 next=b default sync=b required=b changing"},
			{"wait", "revision=7 next=b default sync=b required=b moved"}, // the standby may have been left out meanwhile
			{`mode={"link-confirm":"async"}`, "revision=8 next=b default sync=b"},
			{`joins=c mode={"sites":["a","c"]}`, "revision=9 next=b default sync=b required=b moved chosen=[a c]"},
			{"removes=b removes=c", "revision=10 chosen=[a c]"},
		} {
			before := s.Await().RequiredAfter[groupstest.Data]
			var edits []func(*List)
			for word, value := range facts.Words(step[0]) {
				site := Site{Cluster: string(value), Name: string(value), Source: "a", ReadOnly: word == "reads"}
				switch word {
				case "leads":
					edits = append(edits, func(l *List) { l.Lead(Site{Cluster: "a"}, entry.Generation{}, nil) })
				case "reads", "joins":
					edits = append(edits, func(l *List) { l.Enter(site) })
				case "removes":
					edits = append(edits, func(l *List) { l.Remove(site.Cluster) })
				case "changing":
					until := time.Now().Add(5 * time.Second).UnixMilli()
					edits = append(edits, func(l *List) { l.ChangesUntil = until })
				case "gate":
					gate := &entry.LinkGate{Cluster: groupstest.ClusterID, State: entry.GateUp, Standby: ReaderPrefix + site.Cluster}
					c.Apply(groupstest.Data, gate)
				case "mode":
					c.Apply(groups.System, &entry.Parameter{Name: api.ModeParameter, Value: string(value)})
				case "wait":
					time.Sleep(6 * time.Second)
					c.Apply(groupstest.Data, &entry.Tick{})
				}
			}
			groupstest.Must(t, s.Change(t.Context(), func(l *List) {
				for _, edit := range edits {
					edit(l)
				}
			}))
			l := NewStore(n.Set).Read()
			after := l.RequiredAfter[groupstest.Data]
			got := facts.Result(facts.Named("revision", l.Revision), facts.If(l.Successor != "", "next="+l.Successor),
				facts.If(l.Withdrawn != 0, "withdrawn"), facts.If(l.SynchronousIn != "", "default"),
				facts.If(l.Synchronous != "", "sync="+l.Synchronous),
				facts.If(l.Required != "", "required="+l.Required), facts.If(l.ChangesUntil != 0, "changing"),
				facts.If(after > before && step[0] != "gate=b", "moved"), facts.If(l.Names != nil, fmt.Sprint("chosen=", l.Names)))
			if got != step[1] || (after == 0) != (l.Required == "") {
				t.Errorf("after %q: want %q, got %q from entry %d", step[0], step[1], got, after)
			}
		}
	})
}
