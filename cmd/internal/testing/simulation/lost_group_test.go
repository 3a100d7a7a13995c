package simulation

import (
	"fmt"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// A group without any replica stops every backup, and the initial snapshot of every new standby.
func TestRemediesLeadOnAfterAGroupHasLostItsOnlyReplica(t *testing.T) {
	for _, before := range []string{"nothing", "forced removal", "forced removal and restart"} {
		t.Run("after "+before, func(t *testing.T) {
			Run(t, 1, func(w *World) { loseOnlyReplica(w, before) })
		})
	}
}

// The returning node and the recovered one may both lead the group, in the same term.
func TestRemediesLeadOnIfAReplicaReturnsAfterItsGroupBeganEmpty(t *testing.T) {
	Run(t, 1, func(w *World) {
		d := newDisaster(w, repertoire{sizes: [][2]int{{3, 1}}, alone: 100})
		site := d.Sites[0]
		var groups []api.Group
		d.Must("list the groups", d.Operator.Get(site.Nodes[0], "/api/groups", &groups))
		g := groups[d.groupOf(site.Nodes[0], streamVhost)]
		holder := site.nodeWithID(g.Voters[0])
		holder.PowerOff()
		d.wait(8 * time.Second)
		d.Must("begin the group again", d.say(holder.neighbour(), fmt.Sprint("recover --group ", g.Group, " --force --discard-missing")))
		d.wait(3 * time.Second)
		holder.Start()
		d.wait(3 * time.Second)
		if primary := d.followRemedies(); primary != nil {
			d.ledger.stop()
			d.checkMessages(primary)
		}
	})
}

func loseOnlyReplica(w *World, before string) {
	d := newDisaster(w, repertoire{sizes: [][2]int{{3, 1}}, alone: 100})
	site := d.Sites[0]
	var groups []api.Group
	d.Must("list the groups", d.Operator.Get(site.Nodes[0], "/api/groups", &groups))
	holder := site.nodeWithID(groups[d.groupOf(site.Nodes[0], streamVhost)].Voters[0])
	d.observeAll()
	d.destroy(holder)
	d.wait(8 * time.Second)
	if before != "nothing" {
		d.Must("remove the lost node", d.say(d.surviving(site.Nodes)[0], fmt.Sprint("nodes delete ", holder.Config.NodeID, " --force")))
	}
	if before == "forced removal and restart" {
		stopAll(site.Nodes...)
		site.Start()
	}
	primary := d.followRemedies()
	d.ledger.stop()
	if primary == nil {
		return
	}
	d.checkMessages(primary)
	for _, n := range site.Nodes {
		d.Await(n.Name+" serves the emptied vhost", func() error {
			conn, _, err := dialBriefly(n, streamVhost)
			if err == nil {
				hangUp(conn)
			}
			return err
		})
	}
}
