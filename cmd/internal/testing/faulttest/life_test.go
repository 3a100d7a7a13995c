package faulttest

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

// One full scenario takes about ten seconds. It leaks 150 MB, because goroutines stay blocked on
// failed disks.
var livesFlag = flag.Uint64("lives", 0, "how many whole lives of a cluster to run; 0 is for a few short ones, the usual test")

const (
	// A full scenario has roundsOfALife rounds. Each injects faultsPerRound faults, and then checks
	// the queues against the clients' recorded commands.
	roundsOfALife, faultsPerRound = 3, 3
	// By default the test runs only the first rounds of the first few seeds.
	shortLives, roundsOfAShortLife = 2, 2
	// stepsOfACrew is how many operations a set of clients performs before a new set replaces it.
	stepsOfACrew = 400
	// segmentsLeft is how many segments a log without messages may have: the current one, one that
	// awaits the checkpoint that the next write triggers, and followerLagBytes for followers. The last
	// may be half empty, because large entries are not split. A log that leaks has hundreds.
	segmentsLeft = 2 + 2*followerLagBytes/segmentBytes
	// From longLog segments on, each set of clients waits for crewPause. A segment's header lists all older
	// segments. On a fast host, the standby's retention would otherwise leave the tiny segments no room for entries.
	longLog   = 800
	crewPause = 500 * time.Millisecond
)

// TestClusterLivesThroughAllFaultsAtOnce runs clients and a standby while nodes lose power,
// leaders and members change, disks fill up, and followers fall far enough behind to need
// snapshots.
func TestClusterLivesThroughAllFaultsAtOnce(t *testing.T) {
	met := make(map[string]*atomic.Int64)
	for _, name := range append(slices.Collect(maps.Keys(faults)), "snapshots", "contents moved") {
		met[name] = new(atomic.Int64)
	}
	t.Cleanup(func() {
		for _, name := range slices.Sorted(maps.Keys(met)) {
			t.Logf("%s: %d", name, met[name].Load())
			if n := met[name].Load(); n == 0 && *seedFlag == 0 && *livesFlag >= 40 {
				t.Errorf("no run met with: %s", name)
			}
		}
	})
	lives, rounds := *livesFlag, roundsOfALife
	if lives == 0 && *seedFlag == 0 {
		lives, rounds = shortLives, roundsOfAShortLife
	}
	eachSeed(t, lives, func(t *testing.T, ctx context.Context, seed uint64) error {
		l := newLife(t, ctx, seed, met)
		defer l.end()
		if err := errors.Join(l.start(), l.form()); err != nil {
			return err
		}
		if err := l.standby.attach(l.nodes[1]); err != nil {
			return err
		}
		for round := range rounds {
			if err := l.round(round); err != nil {
				return fmt.Errorf("round %d of %v: %w", round, l.story, err)
			}
		}
		return l.drained()
	})
}

// life is a scenario in which a cluster suffers a series of faults.
type life struct {
	*cluster
	ctx     context.Context
	cancel  func()
	rng     *rand.Rand
	seed    uint64
	met     map[string]*atomic.Int64
	story   []string
	number  uint64 // the first client number in the newest set of clients
	guest   uint64 // the member that was added to the initial ones, 0 for none
	last    uint64 // the newest member's id
	cutter  *cutter
	clients []bounds // the ledgers of all clients of earlier rounds
	checked int      // how many of the cutter's ledgers are in clients
	standby *standby
	prints  *prints
}

func newLife(t *testing.T, ctx context.Context, seed uint64, met map[string]*atomic.Int64) *life {
	c := newCluster(t, 3, nil)
	l := &life{
		cluster: c, seed: seed, met: met, last: 3, rng: rand.New(rand.NewPCG(seed, 79)),
		cutter: &cutter{cluster: c, rng: rand.New(rand.NewPCG(seed, 80))}, prints: &prints{seen: map[[2]uint64]print{}},
	}
	l.ctx, l.cancel = context.WithCancel(ctx)
	l.standby = newStandby(l.rng.IntN(2) == 0, l.prints)
	return l
}

// end stops everything.
func (l *life) end() {
	l.cancel()
	l.cutter.stop()
	l.crash()
}

// round injects faults under load, and then checks the cluster's content against the clients'
// recorded commands.
func (l *life) round(n int) error {
	l.standby.hold(l.running())
	stop := l.load()
	watched := l.prints.watch(l.cluster)
	var err error
	names := slices.Sorted(maps.Keys(faults))
	for range faultsPerRound {
		if err != nil {
			break
		}
		name := names[l.rng.IntN(len(names))]
		l.story = append(l.story, name)
		l.met[name].Add(1)
		if err = faults[name](l); err != nil {
			err = fmt.Errorf("%s: %w", name, err)
			l.cancel() // otherwise clients may wait forever
		}
	}
	err = errors.Join(err, stop())
	if differ := watched(); differ != nil {
		err = errors.Join(err, differ, l.agree()) // check whether the replicas still differ
	}
	if err != nil {
		return err
	}
	l.takeBounds()
	if err := l.whole(l.ctx, l.clients, &cutter{}); err != nil {
		return err
	}
	if err := l.standby.catchUp(l.running(), l.rng); err != nil {
		return err
	}
	return errors.Join(l.failures()...)
}

// load runs one set of clients after another, until stop is called.
func (l *life) load() (stop func() error) {
	var over atomic.Bool
	done := make(chan error, 1)
	go func() {
		var err error
		for err == nil && !over.Load() && l.ctx.Err() == nil {
			if err = l.someRegistered(); err != nil {
				break
			}
			if l.hasLongLog() {
				time.Sleep(crewPause)
			}
			l.number += 100
			var steps atomic.Int64
			err = crew(l.ctx, l.cluster, l.cutter, l.seed, l.number, func() bool { return over.Load() || steps.Add(1) > stepsOfACrew })
		}
		done <- err
	}()
	return func() error {
		over.Store(true)
		return <-done
	}
}

func (l *life) hasLongLog() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(l.running())), func(n *node) bool { return n.raft.Stats().Segments > longLog })
}

// someRegistered waits until some node can serve clients.
func (l *life) someRegistered() error {
	return waitFor("a node may speak in all groups", func() bool {
		for _, n := range l.running() {
			if n.isRegistered(groups...) {
				return true
			}
		}
		return false
	})
}

// takeBounds saves the sent and confirmed commands of the clients that have started since the last
// call.
func (l *life) takeBounds() {
	k := l.cutter
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, b := range k.ledgers[l.checked:] {
		l.clients = append(l.clients, b.bounds(b.promises()))
	}
	l.checked = len(k.ledgers)
}

// someNode returns a random running node other than but.
func (l *life) someNode(but uint64) *node {
	nodes := l.running()
	ids := slices.DeleteFunc(slices.Sorted(maps.Keys(nodes)), func(id uint64) bool { return id == but })
	return nodes[ids[l.rng.IntN(len(ids))]]
}

// drained deletes every queue, releases the standby's log retention, and waits until the logs have
// shrunk.
func (l *life) drained() error {
	for id, n := range l.nodes {
		l.met["contents moved"].Add(n.evacuated.Load())
		if id != 1 {
			continue
		}
		for vhost := range vhosts {
			if err := n.deleteQueues(l.ctx, vhost); err != nil {
				return err
			}
		}
	}
	for id, n := range l.nodes {
		if err := waitFor(fmt.Sprintf("node %d gives its log back", id), func() bool {
			n.raft.Unhold(standbyName) // each time, because another node's late report of the standby renews the retention
			return n.live() == 0 && n.raft.Stats().Segments <= segmentsLeft
		}); err != nil {
			return fmt.Errorf("%w: %d live contents, %+v, retention %+v", err, n.live(), n.raft.Stats(), n.raft.Holds())
		}
	}
	return l.agree()
}

// deleteQueues deletes all queues of a vhost.
func (n *node) deleteQueues(ctx context.Context, vhost string) error {
	var queues []core.QueueInfo
	n.states[vhosts[vhost]].View(func(m *core.View) { queues = coretest.Queues(m, vhost) })
	c := newClient(ctx, n, "the last client", vhost)
	if err := c.attach(); err != nil {
		return err
	}
	defer c.leave()
	for _, q := range queues {
		if err := c.callAndWait(&entry.QueueDelete{Ref: entry.Ref{Channel: channel}, Name: q.Name}); err != nil {
			return err
		}
	}
	return nil
}

// live counts the references to content in the node's log.
func (n *node) live() (sum int) {
	for _, state := range n.states {
		state.View(func(m *core.View) {
			references, _ := m.Live(0, 1<<40)
			sum += references
		})
	}
	return sum
}

// faults are the faults that a scenario chooses from.
var faults = map[string]func(*life) error{
	"a node loses power":                (*life).losePower,
	"a node loses power and stays away": (*life).stayAway,
	"all nodes lose power":              (*life).blackout,
	"a leader hands over":               (*life).transfer,
	"the members change":                (*life).changeMembers,
	"a disk is full":                    (*life).fillDisk,
}

// cutOne cuts a node's power at one of its next syncs, and returns the disk's surviving content.
func (l *life) cutOne(victim uint64) (*vfs.MemFS, error) {
	d := l.disks[victim]
	images := l.cutter.arm(victim, pace{1 + l.rng.IntN(60), 1 + l.rng.IntN(30)})
	d.watch(l.cutter.atSync)
	if err := waitFor("a sync to cut at", l.cutter.enough); err != nil {
		return nil, err
	}
	img := l.cutter.stop()[images]
	l.standby.lost(victim)
	l.crashNode(victim)
	return img.disks[victim], nil
}

// arm schedules one more power cut, of the node victim or, if that is 0, of all nodes. It returns
// the number of earlier cuts.
func (k *cutter) arm(victim uint64, p pace) int {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.victim = victim
	k.pace = p
	k.limit = len(k.images) + 1
	return len(k.images)
}

func (l *life) losePower() error {
	victim := l.someNode(0).id
	left, err := l.cutOne(victim)
	if err != nil {
		return err
	}
	return l.comeBack(victim, left)
}

// comeBack boots a node from the disk content that survived a power cut.
func (l *life) comeBack(id uint64, left *vfs.MemFS) error {
	l.disks[id] = newDisk(l.power, left)
	if err := l.boot(id); err != nil {
		return err
	}
	last := l.nodes[id].raft.Group(1).Status().LastIndex
	err := l.nodes[id].awaitRegistered(groups...)
	if l.nodes[id].raft.Group(1).Status().FirstIndex > last+1 {
		l.met["snapshots"].Add(1)
	}
	return err
}

// stayAway cuts a node's power, and keeps the node down until the others have discarded the log
// entries that it needs.
func (l *life) stayAway() error {
	victim := l.someNode(0).id
	left, err := l.cutOne(victim)
	if err != nil {
		return err
	}
	other := l.someNode(victim)
	from := other.raft.Stats().Bytes
	if err := waitFor("the others go on", func() bool { return other.raft.Stats().Bytes-from > awayBytes }); err != nil {
		return err
	}
	return l.comeBack(victim, left)
}

// awayBytes is more than the log retains for a lagging follower.
const awayBytes = 4 * followerLagBytes

// blackout cuts the power of all nodes at once. Everything confirmed up to that instant must
// survive.
func (l *life) blackout() error {
	images := l.cutter.arm(0, pace{1 + l.rng.IntN(200), 1 + l.rng.IntN(100)})
	for _, d := range l.disks {
		d.watch(l.cutter.atSync)
	}
	if err := waitFor("a sync to cut at", l.cutter.enough); err != nil {
		return err
	}
	img := l.cutter.stop()[images]
	for _, id := range l.ids() {
		l.standby.lost(id)
	}
	l.crash()
	l.prints.forget()
	// Use the clients' records of sent and confirmed commands as of the power cut. Later confirms and
	// later clients do not count, because the nodes restart from the disks of that instant.
	l.cutter.mu.Lock()
	l.clients = append(l.clients, img.clients[l.checked:]...)
	l.checked = len(l.cutter.ledgers)
	l.cutter.mu.Unlock()
	for id, left := range img.disks {
		l.disks[id] = newDisk(l.power, left)
	}
	if err := l.start(); err != nil {
		return err
	}
	for _, n := range l.nodes {
		if err := n.awaitRegistered(groups...); err != nil {
			return err
		}
	}
	return nil
}

// transfer requests a leadership transfer for a random group, and tolerates a refusal.
func (l *life) transfer() error {
	ctx, cancel := context.WithTimeout(l.ctx, timeout)
	defer cancel()
	to := l.someNode(0).id
	_ = l.someNode(0).raft.TransferLeader(ctx, groups[l.rng.IntN(len(groups))], to)
	return ctx.Err()
}

// changeMembers adds a node and makes it a voter, or takes it out again.
func (l *life) changeMembers() error {
	ctx, cancel := context.WithTimeout(l.ctx, timeout)
	defer cancel()
	if l.guest != 0 {
		id := l.guest
		l.guest = 0
		if err := l.someNode(id).raft.RemoveMember(ctx, id); err != nil {
			return err
		}
		l.standby.lost(id)
		l.crashNode(id)
		delete(l.disks, id)
		return nil
	}
	l.last++
	id := l.last
	l.disks[id] = newDisk(l.power, vfs.NewCrashableMem())
	if err := l.boot(id); err != nil {
		return err
	}
	if err := l.someNode(id).raft.AddMember(ctx, id, peerAddress(id)); err != nil {
		return fmt.Errorf("add node %d: %w", id, err)
	}
	if err := l.someNode(id).raft.PromoteMember(ctx, id); err != nil {
		return fmt.Errorf("promote node %d: %w", id, err)
	}
	l.guest = id
	return l.nodes[id].awaitRegistered(groups...)
}

// fillDisk fills a node's disk, asks it to lead all the same, and makes room again. Then the node
// restarts: that ends the sessions of its clients that were refused.
func (l *life) fillDisk() error {
	n := l.someNode(0)
	l.disks[n.id].breakWith(noRoom)
	if err := waitFor("the node is read-only", func() bool {
		is, _ := n.raft.ReadOnly()
		return is
	}); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(l.ctx, time.Second)
	_ = l.someNode(n.id).raft.TransferLeader(ctx, 1, n.id)
	cancel()
	for _, group := range groups {
		if err := waitFor(fmt.Sprintf("another node leads group %d", group), func() bool {
			id := l.leader(group)
			return id != 0 && id != n.id
		}); err != nil {
			return err
		}
	}
	l.disks[n.id].breakWith(nil)
	if err := waitFor("the node has room again", func() bool {
		is, _ := n.raft.ReadOnly()
		return !is
	}); err != nil {
		return err
	}
	l.standby.lost(n.id)
	l.crashNode(n.id)
	if err := l.boot(n.id); err != nil {
		return err
	}
	return l.nodes[n.id].awaitRegistered(groups...)
}
