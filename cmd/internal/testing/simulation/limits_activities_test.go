package simulation

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// limitActivity is something that a site must be able to do with full disks.
type limitActivity struct {
	name string
	// begin starts the activity, and returns a function that waits for its end.
	begin func(*backlog) (finish func())
	// removes is set if messages leave the queues. Two such activities do not overlap.
	removes bool
}

var limitActivities = []limitActivity{
	{"restart", (*backlog).restart, false},
	{"backup", (*backlog).backUp, false},
	{"replica", (*backlog).addReplica, false},
	{"standby", (*backlog).addStandby, false},
	{"move", (*backlog).moveVhost, false},
	{"policy", (*backlog).changePolicy, false},
	{"follower", (*backlog).outrunFollower, true},
	{"traffic", (*backlog).passTraffic, true},
	{"dead-letter", (*backlog).deadLetter, true},
	{"drain", (*backlog).drainHalf, true},
	{"purge", (*backlog).purge, true},
	{"expiry", (*backlog).expire, true},
}

func (b *backlog) restart() (finish func()) {
	for _, n := range b.site.Running() {
		Pick(b.Random("end of "+n.Name), []func(){n.Stop, n.Kill, n.PowerOff})()
		n.Start()
	}
	return b.AwaitReady
}

func (b *backlog) backUp() (finish func()) {
	b.backups = addBackupStore(b.World)
	n := b.site.Nodes[0]
	b.Await("the plan is set", func() error { return b.Operator.Call(n, http.MethodPut, backupPath, b.backups.plan, nil) })
	return func() { n.awaitBackup("a backup is verified", func(api.BackupStatus) bool { return true }) }
}

// addReplica grows a single node to three, or replaces the third node.
func (b *backlog) addReplica() (finish func()) {
	s := b.site
	b.Await("the site is ready", func() error { return b.Operator.Ready(s.Nodes...) })
	if len(s.Nodes) == 3 {
		s.Nodes[2].Kill()
		s.Nodes = s.Nodes[:2]
		s.Nodes[0].awaitSubmit(http.MethodDelete, "/api/cluster/members/3?force=true", "")
	}
	for len(s.Nodes) < 3 {
		limitNode(s.AddJoiner()).Start()
	}
	return b.awaitThreeVoters
}

func (b *backlog) awaitThreeVoters() {
	first := b.site.Nodes[0]
	for _, n := range b.site.Nodes {
		if n.Config.Join != "" {
			first.awaitSubmit(http.MethodPost, memberPath(n)+"/promote", "")
		}
	}
	first.awaitLayout(threeAmong(b.site.Nodes))
}

func (b *backlog) addStandby() (finish func()) {
	standby := b.AddSite(string(rune('a'+len(b.Sites))), 1)
	n := limitNode(standby.Nodes[0])
	n.Config.Standby = true
	n.Config.LinkSeed = 1
	n.Config.LinkSource = strings.Join(b.site.LinkAddresses(), ",")
	n.Config.LinkTokenFile = n.Config.LinkFenceTokenFile
	n.Start()
	return func() {
		b.awaitSnapshot(n)
		linkedSites{b.World, b.site, standby}.awaitCaughtUp()
	}
}

// moveVhost starts a move, for which the disk has no room unless the backlog shrinks. The move must
// end, or else wait for the disk and be cancelled.
func (b *backlog) moveVhost() (finish func()) {
	n := b.site.Nodes[0]
	if b.kind.stream {
		return nothing // a vhost with a stream cannot be moved
	}
	var v api.Vhost
	read := func() error {
		v = api.Vhost{}
		return b.Operator.Get(n, "/api/vhosts/"+backlogVhost, &v)
	}
	b.Await("the vhost is known", read)
	n.awaitSubmit(http.MethodPost, vhostMovePath(backlogVhost), fmt.Sprintf(`{"to_group":%d}`, v.Group%2+1))
	return func() {
		b.Await("the move has ended", func() error {
			if err := read(); err != nil || !v.Move.Running() {
				return err
			}
			if strings.Contains(fmt.Sprint(v.Move), "disk") {
				_ = n.submit(http.MethodDelete, vhostMovePath(backlogVhost), "") // repeated if it fails
			}
			return fmt.Errorf("the move is %+v", v.Move)
		})
		// The move's batches do not shrink with the simulated disk, so those under way can exceed the space below an alarm.
		for _, other := range b.site.without(n) {
			b.excuseRefusals(other, 2)
		}
	}
}

const policiesPath = "/api/policies/" + backlogVhost + "/"

// changePolicy sets a policy that concerns every message, and removes none.
func (b *backlog) changePolicy() (finish func()) {
	b.site.Nodes[0].awaitSubmit(http.MethodPut, policiesPath+"all", `{"pattern":"^waiting","definition":
		{"message-ttl":100000000,"max-length-bytes":100000000,"dead-letter-exchange":"amq.direct","delivery-limit":50}}`)
	return nothing
}

// outrunFollower passes traffic while the site's last node is stopped, unless that is the only one.
func (b *backlog) outrunFollower() (finish func()) {
	if len(b.site.Nodes) == 1 {
		return nothing
	}
	b.AwaitReady()
	b.awaitThreeVoters()
	n := b.site.Nodes[2]
	n.Stop()
	b.passTraffic()
	n.Start()
	return func() { b.awaitSnapshot(n) }
}

// awaitSnapshot waits until a node has loaded its snapshot. During the load, a flush can have to wait for up to a
// second, until a compaction has freed its input.
func (b *backlog) awaitSnapshot(n *Node) {
	b.AwaitReady()
	b.excuseRefusals(n, 10)
}

// excuseRefusals accepts up to limit of the writes that have found the node's disk full so far.
func (b *backlog) excuseRefusals(n *Node, limit int) {
	b.excusedRefusals[n] = max(b.excusedRefusals[n], min(n.disk.Refusals(), limit))
}

// passTraffic ends the alarm by consuming a third, and passes a whole disk's size beside the rest.
func (b *backlog) passTraffic() (finish func()) {
	b.drainDead()
	b.drain(b.waiting.count() / 3)
	if b.backups != nil {
		b.pass(limitedBytes / 4) // it takes longer
	} else {
		b.pass(limitedBytes)
	}
	return nothing
}

// deadLetter shortens every queue to a tenth. Only the first has a dead-letter route.
func (b *backlog) deadLetter() (finish func()) {
	n := b.site.Nodes[0]
	kept := b.waiting.count() / 10
	n.awaitSubmit(http.MethodPut, policiesPath+"first", fmt.Sprintf(`{"pattern":"^waiting0","priority":2,"definition":
		{"max-length":%d,"dead-letter-exchange":"amq.direct","dead-letter-routing-key":"dead"}}`, kept))
	n.awaitSubmit(http.MethodPut, policiesPath+"others",
		fmt.Sprintf(`{"pattern":"^waiting","priority":1,"definition":{"max-length":%d}}`, kept))
	b.dead = span{b.waiting.from, b.waiting.to - kept}
	b.waiting.from = b.dead.to
	return func() {
		if b.dead.count() > 10_000 { // so many pause during an alarm, until they are consumed
			time.Sleep(10 * time.Second)
			b.drainDead()
		}
		b.awaitCounts()
		n.awaitSubmit(http.MethodDelete, policiesPath+"others", "")
		n.awaitSubmit(http.MethodDelete, policiesPath+"first", "")
	}
}

func (b *backlog) drainDead() {
	b.consume("dead", b.dead, nil)
	b.dead = span{}
}

func (b *backlog) drainHalf() (finish func()) {
	b.drain(b.waiting.count() / 2)
	return nothing
}

func (b *backlog) purge() (finish func()) {
	for _, queue := range b.queues {
		b.site.Nodes[0].awaitSubmit(http.MethodDelete, queuePath(queue)+"/contents", "")
	}
	b.waiting.from = b.waiting.to
	return b.awaitCounts
}

func (b *backlog) expire() (finish func()) {
	time.Sleep(time.Until(b.filled.Add(backlogTTL)))
	b.waiting.from = b.waiting.to
	return b.awaitCounts
}
