package simulation

import (
	"math/rand/v2"
	"path"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/internal/diskfault"
	"github.com/understudy-mq/understudy/replication/durable"
)

// A volumeHarm is called while a node runs. The function that it returns changes the node's volume after
// the process has ended.
type volumeHarm func(n *Node, random *rand.Rand) (change func())

var fileHarms = []volumeHarm{
	damagedFile(diskfault.FlipBit), damagedFile(diskfault.ZeroBlock), damagedFile(diskfault.Truncate), damagedFile(diskfault.Remove),
}

var volumeHarms = slices.Concat(fileHarms, []volumeHarm{emptiedVolume, olderVolume, remountedVolume})

func damagedFile(kind diskfault.Kind) volumeHarm {
	return func(n *Node, random *rand.Rand) func() {
		return func() {
			damage, err := diskfault.Strike(n.disk, dataDir, kind, random)
			n.world.Must("damage a file", err)
			n.Site.hadDamage = true
			n.world.Eventf("the volume of %s has %s", n.Name, damage)
		}
	}
}

func emptiedVolume(n *Node, _ *rand.Rand) func() {
	return func() {
		n.world.Eventf("the volume of %s is emptied", n.Name)
		n.world.Must("empty the volume", n.disk.RemoveAll(dataDir))
		n.world.Must("sync the removal", durable.SyncDir(n.disk, path.Dir(dataDir)))
	}
}

func olderVolume(n *Node, random *rand.Rand) func() {
	n.world.Eventf("the volume of %s is copied", n.Name)
	older := n.disk.Cut()
	time.Sleep(Between(random, 2*time.Second, 6*time.Second))
	return func() {
		n.world.Eventf("%s gets the older copy of its volume", n.Name)
		n.disk = older
		n.reboot(0)
	}
}

// remountedVolume loses the page cache. A node tells a new mount from the old one as it does a new boot.
func remountedVolume(n *Node, _ *rand.Rand) func() {
	return func() {
		n.world.Eventf("the volume of %s is mounted again", n.Name)
		n.reboot(50)
	}
}

// HarmVolume is the fault in which a node returns with a damaged, empty or older volume. The operator
// trusts may-stop: the fault strikes as soon as that check passes, also just after an earlier recovery.
func HarmVolume(w *World, random *rand.Rand) (end func()) {
	return harmNode(w, random, func(n *Node) func() {
		change := Pick(random, volumeHarms)(n, random)
		for deadline := time.Now().Add(noticeTime); !n.isRedundant(); time.Sleep(pollInterval) {
			if time.Now().After(deadline) {
				w.Eventf("%s keeps its volume, because it may not stop", n.Name)
				return nothing
			}
		}
		Pick(random, []func(){n.Stop, n.Kill, n.Crash, n.PowerOff})()
		change()
		n.lostState = true
		if random.IntN(2) == 0 {
			return n.Start
		}
		n.Start()
		return nothing
	})
}

// replaceStrandedVolumes follows the advice of each damaged node whose site has rejoined without it.
func (w *World) replaceStrandedVolumes() {
	for _, n := range w.Nodes() {
		if n.lostState && n.sound() && n.shows("/health/ready", false, "now belong to another cluster", "empty data directory") == nil {
			n.Stop()
			emptiedVolume(n, nil)()
			n.Start()
		}
	}
}

// isRedundant reports whether the cluster says that it can do without the node. The check may-stop also
// passes in a cluster of one node, and at a node that holds only a learner of the class "single".
func (n *Node) isRedundant() bool {
	var health api.Health
	var groups []api.Group
	o := n.world.Operator
	single := func(g api.Group) bool { return g.Class == string(placement.Single) || len(g.Voters) == 1 }
	return n.sound() && o.Get(n, "/api/groups", &groups) == nil && !slices.ContainsFunc(groups, single) &&
		o.Get(n, "/health/may-stop", &health) == nil
}

// volumesTheme lets wrong volumes meet the other faults, at either site. A replica with lost state needs an
// answer from every voter, so no node is lost permanently.
func volumesTheme() Catalog {
	c := everything
	anySettings := func(w *World) {
		addAnySite(w, w.Random("cluster"), "a", Pick(w.Random("size"), []int{3, 3, 4, 5}), 0).Start()
		w.AwaitReady()
	}
	c.Shapes = []Shape{Cluster(3), anySettings, anySettings, anySettings, unequalPair(3, 1), unequalPair(1, 3)}
	c.Frequent = []Part[Fault]{{HarmVolume, severalNodes}}
	c.Operations = slices.DeleteFunc(slices.Clone(c.Operations), func(p Part[Fault]) bool { return p.String() == "LoseNodeForGood" })
	return c
}
