package simulation

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/internal/testing/pagecache"
	"github.com/understudy-mq/understudy/replication"
)

// readTimeout limits the requests of TestAnyOperator that change nothing.
const readTimeout = 2 * time.Second

// disasterRun is a run of TestAnyOperator: a pair, the truth about its losses, and the statements that
// the product has made. Only the scenario's goroutine uses it.
type disasterRun struct {
	*World
	ledger    *confirmLedger
	histories lineage
	store     *backupStore
	promises  *backupPromises // nil until the first backup
	vhosts    []string
	founders  map[*Site][]*Node
	settings  map[*Node]config.Config // those of an empty node

	repairs     []func() // end the faults that are under way
	widenPaths  func()
	lost        map[*Node]bool // destroyed, until a new machine takes the name
	witnessLost bool
	crowded     atomic.Bool // the disks are too full to retain any log

	links    map[*Node]api.Link  // the last answers of the nodes that answer
	stocked  map[*Node]bool      // the node has had a copy of the data since it was last emptied
	readyAt  map[*Node]time.Time // when a node of a larger site was last ready
	replaced map[*Site]bool      // the site has got another cluster since the sites were last a pair
	removed  map[*Site]bool      // the operator has removed the site from the pair, and not emptied it since

	// wantsFailover is set while the operator's last word on automatic failover is to enable it, and
	// promised once the product has then called the pair protected.
	wantsFailover, promised bool

	repertoire repertoire
}

// newDisaster builds a pair with a witness and a backlog, and starts the publishers.
func newDisaster(w *World, r repertoire) *disasterRun {
	d := &disasterRun{
		World: w, histories: newLineage(), founders: map[*Site][]*Node{}, settings: map[*Node]config.Config{},
		lost: map[*Node]bool{}, links: map[*Node]api.Link{}, stocked: map[*Node]bool{},
		readyAt: map[*Node]time.Time{}, replaced: map[*Site]bool{}, removed: map[*Site]bool{}, repertoire: r,
	}
	random := w.Random("shape")
	narrow := random.IntN(100) < r.narrow
	if narrow {
		w.sendBuffer = 16 << 10 // so that one connection cannot fill a path's queue, and others overtake it
	}
	d.crowded.Store(random.IntN(100) < r.crowded)
	d.addSites(Pick(random, r.sizes), random)
	d.store = addBackupStore(w)
	primary := w.Sites[0].Nodes[0]
	if r.setup != nil {
		r.setup(w, w.Sites[0], w.Sites[1])
		w.AwaitReady()
	}
	primary.Site.Start()
	w.Await("the primary is ready", func() error { return w.Operator.Ready(primary.Site.Nodes...) })
	d.addVhosts(random)
	d.ledger = startLedger(w, d.vhosts)
	d.addStandby(primary, random.IntN(100) >= r.alone, random.IntN(100) >= r.manual)
	if random.IntN(4) == 0 || slices.Contains(r.commands, "restore") {
		d.backups().store.setAt(primary)
	}
	d.wait(time.Second)
	d.widenPaths = nothing
	if narrow {
		d.widenPaths = d.narrowPaths()
	}
	w.Operator.web.Timeout = readTimeout
	return d
}

// addStandby sets up the second site, or else leaves it to the operator.
func (d *disasterRun) addStandby(primary *Node, paired, automatic bool) {
	if !paired {
		for _, n := range primary.Site.Other().Nodes {
			d.lost[n] = true
		}
		return
	}
	if d.repertoire.setup == nil {
		d.Must("set up the standby", d.say(primary, "standby invite"))
	}
	d.AwaitReady()
	if automatic {
		d.Await("automatic failover is enabled", func() error { return d.say(primary, "failover enable") })
		d.AwaitProtected(primary.Site)
	}
}

// addSites adds the sites and the witness. Half of the seeds have short timeouts for the retention
// of the log, and half a log that is soon truncated.
func (d *disasterRun) addSites(sizes [2]int, random *rand.Rand) {
	retention := Pick(random, []float64{10, 3600})
	smallLog := random.IntN(2) == 0
	d.Eventf("shape: %v nodes, retention for %v s, small log %v, crowded disks %v", sizes, retention, smallLog, d.crowded.Load())
	for i, name := range []string{"a", "b"} {
		s := d.AddSite(name, sizes[i])
		d.founders[s] = slices.Clone(s.Nodes)
	}
	d.AddWitness()
	for _, n := range d.Nodes() {
		n.MayRefuse = true
		n.Config.LinkHoldSeconds = retention
		n.Config.ReplaceAfterSeconds = 4
		if smallLog {
			n.Config.HistoryBytes = 0
		}
		n.TuneRaft = func(o *replication.Options) {
			o.FS = crowdedDisk{o.FS, &d.crowded}
			if smallLog {
				o.SegmentBytes, o.CheckpointBytes, o.FollowerLagBytes = 64<<10, 32<<10, 64<<10
			}
		}
		d.settings[n] = n.Config
	}
}

// crowdedDisk can report that a disk is fuller than link-hold-disk-percent allows.
type crowdedDisk struct {
	vfs.FS
	crowded *atomic.Bool
}

func (c crowdedDisk) GetDiskUsage(path string) (vfs.DiskUsage, error) {
	usage, err := c.FS.GetDiskUsage(path)
	if c.crowded.Load() {
		usage.AvailBytes = usage.TotalBytes / 10
		usage.UsedBytes = usage.TotalBytes - usage.AvailBytes
	}
	return usage, err
}

// addVhosts adds a vhost with a queue. If the primary has several nodes, and in some other seeds, it
// adds one of the single class with a stream.
func (d *disasterRun) addVhosts(random *rand.Rand) {
	d.vhosts = []string{addVhost(d.World, queueVhost, placementRule{}, api.NewVhost{}).Name}
	if len(d.Sites[0].Nodes) > 1 || random.IntN(4) == 0 {
		d.vhosts = append(d.vhosts, addVhost(d.World, streamVhost, placementRule{Replicas: 1}, api.NewVhost{}).Name)
	}
}

// narrowPaths limits the bandwidth between all nodes, so that copying the backlog takes seconds.
func (d *disasterRun) narrowPaths() (widen func()) {
	const bytesPerSecond = 64 << 10
	var lifts []func()
	d.Eventf("each path between two nodes carries %d bytes per second", bytesPerSecond)
	for _, from := range d.Nodes() {
		for _, to := range d.Nodes() {
			if from != to {
				lifts = append(lifts, d.Network.LimitBandwidth(from.Name, to.Name, bytesPerSecond))
			}
		}
	}
	return inTurn(lifts...)
}

// backups returns the check of the backups' promises, which begins with the first call.
func (d *disasterRun) backups() *backupPromises {
	if d.promises == nil {
		d.promises = d.store.watchPromises(d.Sites...)
	}
	return d.promises
}

// up returns those of the nodes whose process runs.
func (d *disasterRun) up(nodes []*Node) []*Node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *Node) bool { return !n.Running() || n.process.abandoned.Load() })
}

// surviving returns those of the nodes that are not destroyed.
func (d *disasterRun) surviving(nodes []*Node) []*Node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *Node) bool { return d.lost[n] })
}

// empty replaces a node by a machine of the same name without data, which is not started.
func (d *disasterRun) empty(n *Node) {
	n.Kill()
	n.disk = pagecache.New(d.Random(fmt.Sprint("disk of ", n.Name, d.elapsed())).Uint64())
	n.Config = d.settings[n]
	n.Config.WitnessTokenFile = n.WriteFile("witness-token", "a simulated token")
	n.leaving.Store(false)
	delete(d.lost, n)
	delete(d.stocked, n)
	delete(d.links, n)
	delete(d.readyAt, n)
}

// wait lets time pass, and observes the nodes once a second.
func (d *disasterRun) wait(duration time.Duration) {
	end := time.Now().Add(duration)
	for time.Until(end) >= time.Second {
		time.Sleep(time.Second)
		d.observeAll()
	}
	time.Sleep(time.Until(end))
}

func (d *disasterRun) observeAll() {
	clear(d.links)
	for _, n := range d.up(d.Nodes()) {
		_, _ = d.observe(n) // a node that does not answer states nothing
	}
}

// observe returns a node's state of replication, and records the node's statements.
func (d *disasterRun) observe(n *Node) (l api.Link, err error) {
	asked := time.Now()
	if err := d.Operator.Get(n, "/api/link", &l); err != nil {
		return l, err
	}
	d.links[n] = l
	if l.Cluster == "" {
		return l, nil
	}
	ready := len(n.Site.Nodes) == 1 || d.Operator.Ready(n) == nil
	if ready {
		d.readyAt[n] = asked
	}
	h := d.histories.of(l.Cluster)
	if l.Role == api.RoleStandby {
		d.observeStandby(n, l, h)
		return l, nil
	}
	d.stocked[n] = d.stocked[n] || ready
	if l.Failover != nil && l.Failover.Protected && d.wantsFailover {
		d.promised = true
	}
	var report api.Promotion
	if l.Role != api.RolePrimary && !h.reported && d.Operator.Get(n, "/api/link/promotion", &report) == nil {
		h.takeReport(l.Cluster, report)
	}
	return l, nil
}

// observeStandby records the loss that a standby's plan states.
func (d *disasterRun) observeStandby(n *Node, l api.Link, h *clusterHistory) {
	h.replicatesFrom(l.Source)
	asked := time.Now()
	var plan api.LinkPlan
	if d.Operator.Get(n, "/api/link/plan", &plan) != nil || plan.Role != api.RoleStandby {
		return
	}
	h.completeUpTo(statedTime(plan.CompleteUntil))
	if plan.Loss == nil {
		return
	}
	d.stocked[n] = true
	h.completeUpTo(asked.Add(-time.Duration(*plan.Loss * float64(time.Second))))
	if d.hasCluster(n.Site.Other(), l.Source) {
		clear(d.replaced)
	}
}

// hasCluster reports whether a text names the cluster of a site's answering nodes.
func (d *disasterRun) hasCluster(s *Site, text string) bool {
	return slices.ContainsFunc(s.Nodes, func(n *Node) bool {
		return d.links[n].Cluster != "" && strings.Contains(text, d.links[n].Cluster)
	})
}

// withRole returns the running nodes that last had the role of a standby, or that of a primary that
// is neither fenced nor held back.
func (d *disasterRun) withRole(role string) []*Node {
	return slices.DeleteFunc(d.up(d.Nodes()), func(n *Node) bool {
		l, answers := d.links[n]
		return !answers || l.Fenced || (l.Contest != nil && l.Contest.Blocks) || (l.Role == api.RoleStandby) != (role == api.RoleStandby)
	})
}

// send sends a request that changes something, and may take long.
func (d *disasterRun) send(at *Node, method, path string, request, response any) error {
	slow := Operator{&http.Client{Transport: d.Operator.web.Transport, Timeout: requestTimeout}}
	return slow.Call(at, method, path, request, response)
}
