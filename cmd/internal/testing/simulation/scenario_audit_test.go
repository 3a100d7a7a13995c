package simulation

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/trail"
	"github.com/understudy-mq/understudy/core"
)

// changesAt returns the audit log's changes of one kind, the oldest first.
func (n *Node) changesAt(event string) []api.AuditLine {
	lines := mustGet[[]api.AuditLine](n, "/api/audit?changes=true&count=1000")
	slices.Reverse(lines)
	return slices.DeleteFunc(lines, func(x api.AuditLine) bool { return x.Event != event })
}

func (n *Node) wantCreations(vhosts []string) {
	var got []string
	for _, x := range n.changesAt("vhost_put") {
		if got = append(got, x.Vhost); x.By != user || !strings.Contains(x.Peer, ":") {
			n.world.Errorf("the record %+v does not have its actor and address", x)
		}
	}
	if len(got) < len(vhosts) || !slices.Equal(got[:len(vhosts)], vhosts) || len(got) > len(vhosts)+1 { // one may have got no answer
		n.world.Errorf("%s has the records of %v, want %v", n.Name, got, vhosts)
	}
}

func TestTheAuditLogHasEveryChangeThatSucceededBeforeTheLossOfItsSite(t *testing.T) {
	Search(t, 2, func(w *World) {
		p := addLinkedSites(w, oneOrThree(w), 1, 1).withMemoryStore().start().protect()
		p.keepsItsChanges(func() { p.awaitFailover(failoverBound) })
	})
}

func TestTheAuditLogOfASynchronousPairNeedsNoWitness(t *testing.T) {
	Search(t, 2, func(w *World) {
		p := addLinkedSites(w, oneOrThree(w), 1, 1).start()
		p.requireSync("block")
		p.keepsItsChanges(func() { p.standby.contact().awaitSubmit(http.MethodPost, "/api/link/promote?force=true", "") })
	})
}

// madeOnlyHere is in the answer to a change that a synchronous standby lacks.
const madeOnlyHere = "the change was made on this site"

// keepsItsChanges makes changes beside a slow and a cut link, loses the primary, and requires their records after a failover.
func (p linkedSites) keepsItsChanges(failOver func()) {
	random := p.Random("changes")
	p.narrowLink(16 << 10)
	var succeeded []string
	for i := range 1 + random.IntN(8) {
		name := fmt.Sprint("team", i)
		Pick(random, p.primary.Nodes).mustSubmit(http.MethodPut, "/api/vhosts/"+name, "{}")
		succeeded = append(succeeded, name)
	}
	p.cutLink()
	if p.primary.contact().Config.Witness == "" { // with one, the primary would go on alone, and the standby would not take over
		p.primary.contact().mustRefuse(http.MethodPut, "/api/vhosts/late", "{}", madeOnlyHere)
	}
	p.primary.killNodes()
	failOver()
	n := p.standby.contact()
	n.wantCreations(succeeded)
	n.Kill()
	n.Start()
	p.Await("the node is ready", func() error { return p.Operator.Ready(n) })
	time.Sleep(noticeTime)
	n.wantCreations(succeeded)
}

func TestTheAuditLogHasAStandbysChangesAndIsInBackups(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 1, 1, 1).start()
		n, other := p.primary.contact(), p.standby.contact()
		n.mustSubmit(http.MethodPut, "/api/vhosts/team", "{}")
		p.awaitCaughtUp()
		heal := p.cutLink()
		other.mustSubmit(http.MethodPut, "/api/node/alarm-limits", `{"disk_free_min":{"bytes":1}}`)
		other.Kill()
		heal()
		other.Start()
		n.awaitText("/api/audit", "alarm_limits_set")
		time.Sleep(noticeTime)
		restored := p.restoreElsewhere()
		restored.Start()
		restored.awaitText("/api/audit", "alarm_limits_set")
		for _, at := range []*Node{n, other, restored} {
			at.wantCreations([]string{"team"})
			if got := at.changesAt("alarm_limits_set"); len(got) != 1 {
				w.Errorf("%s has the records %v", at.Name, got)
			}
		}
	})
}

func TestTheAuditLogKeepsToItsSize(t *testing.T) {
	Run(t, 1, func(w *World) {
		n := startSiteOfGroups(w, 1, 1).contact()
		running := n.process.started.Load()
		const recordBytes = 20 << 10
		e := audit.Event{Event: "large", Messages: slices.Repeat([]string{strings.Repeat("x", 1000)}, audit.MessagesMax)}
		other := audit.NewContext(context.Background(), audit.Caller{Principal: "local:other"})
		running.Management().Record(other, audit.Event{Event: "early"})
		for e.Count = 1; e.Count <= trail.BytesMax/recordBytes+100; e.Count++ {
			running.Management().Record(context.Background(), e)
		}
		time.Sleep(time.Minute)
		var kept []core.ParameterInfo
		running.Groups().View(groups.System, func(m *core.View) { kept = m.AuditRecords("\xff", trail.BytesMax) })
		bytes := 0
		for _, p := range kept {
			bytes += len(p.Value)
		}
		if bytes > trail.BytesMax || bytes < trail.BytesMax-2*recordBytes {
			w.Errorf("the records have %d bytes", bytes)
		}
		if !slices.ContainsFunc(kept, func(p core.ParameterInfo) bool { return strings.Contains(p.Value, "local:other") }) {
			w.Errorf("one actor has displaced the record of another")
		}
	})
}

func TestTheAuditLogHasTheRemovalsOfQueuesWithMessages(t *testing.T) {
	Run(t, 1, func(w *World) {
		n := startSiteOfGroups(w, 1, 1).contact()
		c := n.openClient("")
		c.declare("classic", "empty", "answered", "unanswered", "http")
		for _, queue := range []string{"answered", "unanswered", "http"} {
			c.store(queue, "purged")
			_, err := c.QueuePurge(queue, queue == "unanswered")
			w.Must("purge", err)
			c.store(queue, "deleted")
		}
		for _, queue := range []string{"empty", "answered", "unanswered"} {
			_, err := c.QueueDelete(queue, false, false, queue == "unanswered")
			w.Must("delete", err)
		}
		time.Sleep(time.Second)
		n.mustSubmit(http.MethodDelete, "/api/queues/%2F/http", "")
		for event, want := range map[string][]string{
			"queue_purged":  {"answered 1 done", "unanswered 1 started", "http 1 done"},
			"queue_deleted": {"answered 1 done", "unanswered 1 started", "DELETE /api/queues/%2F/http 0 done"},
		} {
			var got []string
			for _, x := range n.changesAt(event) {
				got = append(got, fmt.Sprint(x.Text, " ", x.Count, " ", x.Outcome))
				if x.By != user || x.Vhost != "/" || !strings.Contains(x.Peer, ":") {
					w.Errorf("the record %+v does not have its actor, vhost and address", x)
				}
			}
			slices.Sort(got)
			if !slices.Equal(got, slices.Sorted(slices.Values(want))) {
				w.Errorf("the records of %s are %q, want %q", event, got, want)
			}
		}
	})
}

// The site is lost at the moment of the answer, so a record that merely follows it never reaches the standby.
func TestTheAuditLogHasARemovalThatItsClientSawBeforeTheLossOfTheSite(t *testing.T) {
	purge := func(c scriptedClient) (int, error) { return c.QueuePurge("q", false) }
	remove := func(c scriptedClient) (int, error) { return c.QueueDelete("q", false, false, false) }
	for _, x := range []struct {
		name, vhost, event string
		open               func(*Node, string) scriptedClient
		change             func(scriptedClient) (int, error)
	}{
		{"purge", "{}", "queue_purged", (*Node).openClient, purge},
		{"deletion", "{}", "queue_deleted", (*Node).openClient, remove},
		{"fragments", `{"fragments":2}`, "queue_purged", (*Node).openClient, purge},
		{"sidecar", "{}", "queue_deleted", (*Node).openClientBehindSidecar, remove},
	} {
		t.Run(x.name, func(t *testing.T) {
			Search(t, 1, func(w *World) {
				p := addLinkedSites(w, oneOrThree(w), 1, 2).withMemoryStore().start().protect()
				p.primary.createVhost("team", x.vhost)
				c := x.open(Pick(w.Random("node"), p.primary.Nodes), "team")
				c.declare("classic", "q")
				c.store("q", "removed")
				messages, err := x.change(c)
				p.cutLink()
				p.primary.killNodes()
				if messages != 1 || err != nil {
					w.Errorf("%d messages were removed: %v", messages, err)
				}
				p.awaitFailover(failoverBound)
				if got := p.standby.contact().changesAt(x.event); len(got) == 0 || got[0].Text != "q" || got[0].By != user {
					w.Errorf("the other site has the records %+v", got)
				}
			})
		})
	}
}

func TestARepairWaitsForTheRecordAtASlowStandby(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 1, 1, 1).start()
		p.requireSync("block")
		n := p.primary.contact()
		w.Network.SetDelay(n.Name, p.standby.contact().Name, 1500*time.Millisecond)
		n.mustSubmit(http.MethodPut, "/api/cluster/balance", `{"on":false}`)
		p.cutLink()
		p.primary.killNodes()
		p.standby.contact().awaitSubmit(http.MethodPost, "/api/link/promote?force=true", "")
		if got := p.standby.contact().changesAt("balance_set"); len(got) == 0 {
			w.Errorf("the other site has no record of the change")
		}
	})
}
