package simulation

import (
	"cmp"
	"net/url"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/site/rejoin"
	"github.com/understudy-mq/understudy/internal/diskfault"
	"github.com/understudy-mq/understudy/internal/testing/pagecache"
	"github.com/understudy-mq/understudy/replication"
	"github.com/understudy-mq/understudy/replication/durable"
)

// Node is a machine with a disk, on which one Understudy process runs at a time.
type Node struct {
	Name   string // also the host name on the simulated network
	Site   *Site
	Config config.Config // the settings for the next start
	Export rejoin.Export // used from the next start on; may be nil
	// TuneRaft changes sizes that have no setting, from the next start on. It may be nil.
	TuneRaft func(*replication.Options)
	// Unlisted keeps the list of sites empty, as it is in the stored data of an older release.
	Unlisted bool
	// MayRefuse allows a start to fail, because an operator may have left unsuitable data.
	MayRefuse bool

	world        *World
	disk         *pagecache.Disk
	reads        *diskfault.Reads // nil unless reads can fail, from the next start on
	boots        int
	settingsFile string   // on the real disk; only a reload reads it
	process      *process // nil while the node is down

	clockOffset atomic.Int64 // the time.Duration by which the wall clock is wrong
	slowSyncs   atomic.Int64 // the time.Duration that a sync may take
	paused      atomic.Pointer[process]
	starved     atomic.Bool
	shortage    atomic.Pointer[shortage]
	diskFull    atomic.Bool
	stopTime    time.Duration // the limit of a stop, as SIGTERM sets it, or 0 for an ample one
	diskBytes   uint64        // the size of the disk from the next start on, or 0 for a huge one
	hiddenQuota bool          // the disk claims to be huge all the same
	diskFails   atomic.Bool   // syncs fail, so the process may exit
	leaving     atomic.Bool   // an operator is removing the node, so the process may exit
	published   atomic.Bool   // DNS lists the node, because it has been started
	rebooted    bool          // the node has rebooted since all nodes were last ready
	lostState   bool          // likewise, its volume was harmed

	successor atomic.Uint64 // the id that the last process has taken in place of a removed one, or 0
}

// memberID returns the id by which the cluster knows the node.
func (n *Node) memberID() uint64 { return cmp.Or(n.successor.Load(), n.Config.NodeID) }

func newNode(s *Site, name string) *Node {
	n := &Node{Name: name, Site: s, world: s.world, disk: pagecache.New(s.world.Random("disk of " + name).Uint64())}
	n.settingsFile = filepath.Join(s.world.t.TempDir(), "settings.yaml")
	s.hadWrongClock = s.hadWrongClock || s.world.conditions.driftMax > 0
	n.world.Cleanup(n.Stop)
	return n
}

// Running reports whether the node has a process, which may still be starting.
func (n *Node) Running() bool { return n.process != nil }

// Start starts the node's process, unless it runs. It does not wait until the node is ready.
func (n *Node) Start() {
	if n.Running() {
		return
	}
	n.world.Must("the settings of "+n.Name, n.Config.Validate())
	n.world.Eventf("%s starts", n.Name)
	n.process = startProcess(n)
}

// Stop stops the node's process as SIGTERM does, and waits for its end.
func (n *Node) Stop() {
	if !n.Running() {
		return
	}
	n.world.Eventf("%s is stopped", n.Name)
	n.process.stop()
	n.process = nil
}

// Kill ends the node's process as SIGKILL does. Its peers get resets, and the page cache survives.
func (n *Node) Kill() {
	if !n.Running() {
		return
	}
	n.world.Eventf("%s is killed", n.Name)
	n.process.abandon(n.process.host.Crash)
	n.disk = n.process.diskAtExit().Restart()
	n.process = nil
}

// Crash kills the node's process and reboots its machine, after which only synced data is left.
func (n *Node) Crash() {
	if !n.Running() {
		return
	}
	n.world.Eventf("%s crashes", n.Name)
	n.process.abandon(n.process.host.Crash)
	n.reboot(0)
}

// PowerOff cuts the node's power. Its peers get no TCP resets: the machine is silent until its next
// start. The disk also keeps a random part of the data that was not synced.
func (n *Node) PowerOff() {
	if !n.Running() {
		return
	}
	n.world.Eventf("%s loses power", n.Name)
	n.process.abandon(n.process.host.PowerOff)
	n.reboot(50)
}

// reboot replaces the disk by a copy that the abandoned process cannot change. That process is
// already disconnected, so it sent all its acknowledgements before the copy was made.
func (n *Node) reboot(unsyncedPercent int) {
	n.boots++
	n.rebooted = true
	n.Site.reboots = append(n.Site.reboots, time.Now())
	if n.Running() {
		n.disk = n.process.diskAtExit()
	}
	n.disk.Keep = unsyncedPercent
	n.disk = n.disk.Cut()
	n.process = nil
}

// WriteFile stores a file, such as a token file, on the node's disk and returns its path.
func (n *Node) WriteFile(name, content string) string {
	path := "/" + name
	n.world.Must("write "+path, durable.Replace(n.disk, path, []byte(content)))
	return path
}

// AdminURL returns the address of the node's HTTP API.
func (n *Node) AdminURL() string { return "http://" + n.Name + adminPort }

// AMQPURL returns the URL by which clients reach the default vhost on this node.
func (n *Node) AMQPURL() string {
	return (&url.URL{Scheme: "amqp", User: url.UserPassword(user, password), Host: n.Name + amqpPort, Path: "/"}).String()
}

// Names returns the names of nodes on the network.
func Names(nodes []*Node) (names []string) {
	for _, n := range nodes {
		names = append(names, n.Name)
	}
	return names
}
