package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
	"github.com/understudy-mq/understudy/cmd/internal/site/witness"
)

// A mishap is a fault of TestAnyOperator. It strikes a node, or that node's site.
type mishap func(d *disasterRun, n *Node, random *rand.Rand)

var mishaps = map[string]mishap{
	"stop a node":            func(_ *disasterRun, n *Node, random *rand.Rand) { Pick(random, suddenEnds)(n) },
	"stop a site":            func(d *disasterRun, n *Node, random *rand.Rand) { d.stopSite(n.Site, random) },
	"isolate a site":         passing(IsolateSite),
	"cut the sites":          passing(CutSites),
	"cut one direction":      passing(CutSitesOneWay),
	"throttle the sites":     passing(ThrottleSites),
	"cut off the witness":    passing(CutWitnessFromSite),
	"stop the witness":       passing(StopWitness),
	"lose witness's answers": passing(LoseWitnessAnswers),
	"isolate a node": func(d *disasterRun, n *Node, _ *rand.Rand) {
		d.repairs = append(d.repairs, partition(d.World, []string{n.Name}, peersOf(n)))
	},
	"lose files of backups": func(d *disasterRun, _ *Node, random *rand.Rand) {
		d.repairs = append(d.repairs, d.backups().LoseBackupFiles(d.World, random))
	},
	"stall the backups' store": func(d *disasterRun, _ *Node, random *rand.Rand) {
		// This fault ends by itself, because the operator's commands wait for the store.
		end, length := d.backups().StallBackupStore(d.World, random), Between(random, 0, 15*time.Second)
		d.running.Go(func() {
			time.Sleep(length)
			end()
		})
	},
	"crowd the disks":     func(d *disasterRun, _ *Node, _ *rand.Rand) { d.crowded.Store(true) },
	"destroy a node":      func(d *disasterRun, n *Node, _ *rand.Rand) { d.destroy(n) },
	"destroy a site":      func(d *disasterRun, n *Node, _ *rand.Rand) { d.destroy(n.Site.Nodes...) },
	"destroy the witness": func(d *disasterRun, _ *Node, _ *rand.Rand) { d.destroyWitness() },
}

// passing returns the mishap of a fault that lasts until the next repair.
func passing(f Fault) mishap {
	return func(d *disasterRun, n *Node, random *rand.Rand) {
		d.target = n.Site
		d.repairs = append(d.repairs, f(d.World, random))
		d.target = nil
	}
}

// strike causes a mishap. It prefers the nodes of a replica's move, and then those of the primary.
func (d *disasterRun) strike(name string, random *rand.Rand) {
	d.observeAll()
	nodes := d.surviving(d.Nodes())
	for _, preferred := range [][]*Node{d.withRole(api.RolePrimary), d.movingNodes()} {
		if random.IntN(3) > 0 && len(preferred) > 0 {
			nodes = preferred
		}
	}
	if len(nodes) > 0 {
		mishaps[name](d, Pick(random, nodes), random)
	}
}

// movingNodes returns the nodes that are receiving a replica, or giving one up.
func (d *disasterRun) movingNodes() (nodes []*Node) {
	for _, s := range d.Sites {
		var p api.Placement
		if up := d.up(s.Nodes); len(up) < 2 || d.Operator.Get(up[0], "/api/cluster/placement", &p) != nil {
			continue
		}
		for _, m := range p.Moves {
			end := m.From
			if m.Step == "copying" {
				end = m.To
			}
			if n := s.nodeWithID(end); n != nil && m.Kind != "leader" && !d.lost[n] {
				nodes = append(nodes, n)
			}
		}
	}
	return nodes
}

// nodeWithID returns the site's node with an id, or nil.
func (s *Site) nodeWithID(id uint64) *Node {
	if i := slices.IndexFunc(s.Nodes, func(n *Node) bool { return n.memberID() == id }); i >= 0 {
		return s.Nodes[i]
	}
	return nil
}

func (d *disasterRun) stopSite(s *Site, random *rand.Rand) {
	how := Pick(random, suddenEnds)
	for _, n := range s.Nodes {
		how(n)
	}
}

// destroy takes nodes away with their disks, unless no copy of the data would be left.
func (d *disasterRun) destroy(nodes ...*Node) {
	if !d.copySurvives(nodes) {
		d.Eventf("%v are spared, because they have the last copy", Names(nodes))
		return
	}
	d.Eventf("%v are lost permanently", Names(nodes))
	for _, n := range nodes {
		d.loseDisk(n)
	}
	if len(d.surviving(nodes[0].Site.Nodes)) > 0 {
		d.histories.giveUp(streamVhost, time.Time{}) // the single class
	}
}

func (d *disasterRun) loseDisk(n *Node) {
	n.PowerOff()
	d.lost[n] = true
	delete(d.stocked, n)
	delete(d.links, n)
}

// copySurvives reports whether the data would outlast the loss of some nodes.
func (d *disasterRun) copySurvives(without []*Node) bool {
	if slices.ContainsFunc(d.Nodes(), func(n *Node) bool { return d.stocked[n] && !slices.Contains(without, n) }) {
		return true
	}
	return len(d.usableBackups()) > 0
}

// usableBackups returns the backups that would pass "backup verify". A listing shows some damage only
// after a verification.
func (d *disasterRun) usableBackups() []*backup.Backup {
	list, err := backup.List(context.Background(), d.store.Place)
	d.Must("list the backups", err)
	return slices.DeleteFunc(list, func(b *backup.Backup) bool { return b.State != backup.Whole || !d.backups().isIntact(b.ID) })
}

func (d *disasterRun) destroyWitness() {
	if !d.witnessLost {
		d.witnessLost = true
		harmWitness(d.World, "lost permanently", &d.Witness.down, 1)
	}
}

// replaceWitness starts another witness, and restarts every node with it.
func (d *disasterRun) replaceWitness() {
	port := fmt.Sprint(":", 8501+int(d.elapsed().Seconds()))
	address := "consul+http://" + WitnessName + port + witnessPath
	d.Eventf("the nodes get the witness %s", address)
	d.Witness = &Witness{world: d.World, store: witness.NewMemory()}
	d.Serve(WitnessName, port, d.Witness)
	d.witnessLost = false
	for n, settings := range d.settings {
		settings.Witness = address
		d.settings[n] = settings
	}
	for _, n := range d.surviving(d.Nodes()) {
		stopAll(n)
		n.Config.Witness = address
		n.Start()
		d.wait(2 * time.Second)
	}
}

// repairAll ends the faults that can end, and starts the nodes that are down but not lost.
func (d *disasterRun) repairAll() {
	inTurn(d.repairs...)()
	d.repairs = nil
	for _, n := range d.surviving(d.Nodes()) {
		exited := n.Running() && n.process.abandoned.Load()
		switch {
		case exited && n.leaving.Load():
			d.dismiss(n)
		case exited:
			n.Kill()
			n.Start()
		default:
			n.Start()
		}
	}
}

// dismiss takes a node out of its site, once the cluster has removed it.
func (d *disasterRun) dismiss(n *Node) {
	d.loseDisk(n)
	n.Site.Nodes = slices.DeleteFunc(slices.Clone(n.Site.Nodes), func(other *Node) bool { return other == n })
}
