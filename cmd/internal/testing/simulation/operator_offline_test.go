package simulation

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
	"github.com/understudy-mq/understudy/cmd/internal/tools/offline"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/platform"
)

// readyLag is the time by which a node that is ready may lag behind its cluster.
const readyLag = 3 * time.Second

func offlineSubcommands() map[string]subcommand {
	return map[string]subcommand{
		"restore": {shownAt: "/api/link", invent: (*disasterRun).anyRestore, run: (*disasterRun).restore},
		"recover": {shownAt: "/api/link", run: (*disasterRun).recover, invent: (*disasterRun).anyRecovery},
	}
}

// offlineOptions returns the options with which a subcommand opens a stopped node's disk.
func (d *disasterRun) offlineOptions(n *Node) node.Options {
	settings := config.Default()
	settings.Data, settings.NodeID, settings.Peer = dataDir, n.Config.NodeID, n.Config.Peer
	return node.Options{
		Config: settings, FS: n.disk, Network: d.Network.Host(n.Name), Version: "simulated", Boot: fmt.Sprint("boot ", n.boots),
		Logger: slog.New(slog.NewTextHandler(journalWriter{d.World, n.Name}, &slog.HandlerOptions{ReplaceAttr: withoutTime})),
		Fatal:  func(err error) { d.Errorf("a command at %s has a fatal error: %v", n.Name, err) },
	}
}

// stopAll stops nodes as an operator would, and collects those that have exited.
func stopAll(nodes ...*Node) {
	for _, n := range nodes {
		if n.Running() && n.process.abandoned.Load() {
			n.Kill()
		}
		n.Stop()
	}
}

// anyRestore chooses the latest recovery point, or an earlier moment of some backup.
func (d *disasterRun) anyRestore(_ *Node, random *rand.Rand) string {
	list := d.usableBackups()
	if len(list) == 0 || random.IntN(2) == 0 {
		return ""
	}
	b := Pick(random, list)
	at := b.From.Add(Between(random, 0, b.Until.Sub(b.From)+1))
	return "--backup " + b.ID + " --at " + at.Format(time.RFC3339Nano)
}

// restore follows "Restore a cluster" in docs/by-hand.md at a node's site. It announces the loss of everything
// after the recovery point. Only without automatic failover may another site then confirm too.
func (d *disasterRun) restore(at *Node, line commandLine) error {
	when, _ := time.Parse(time.RFC3339Nano, line.value("--at")) // the zero time is the latest
	s := at.Site
	if len(d.usableBackups()) > 0 { // stop first, because a running site may prune the chosen backup
		stopAll(s.Nodes...)
	}
	past, saved, err := backup.Choose(d.usableBackups(), line.value("--backup"), when, func(_, _ int64) {})
	if err != nil {
		d.startSurvivors(s)
		return err
	}
	if when.IsZero() {
		when = saved.Until
	}
	d.emptySite(s)
	first := s.Nodes[0]
	restored, err := node.Restore(context.Background(), node.RestoreOptions{Options: d.offlineOptions(first), Past: past})
	d.Must("restore a backup that is listed as intact", err)
	*d.histories.of(restored.Cluster) = clusterHistory{
		parent: restored.Former, complete: when.Truncate(time.Millisecond), lossy: true, reported: true, unguarded: !d.promised,
	}
	d.stocked[first] = true
	d.withdrawPromise()
	d.wait(Between(d.Random(fmt.Sprint("restore at ", d.elapsed())), 0, 10*time.Second))
	first.Config.Cluster = fmt.Sprint(first.Config.NodeID, "=", first.Config.Peer)
	d.joinOthers(first)
	return nil
}

// anyRecovery chooses a form of recover. Data that a rejoin has set aside is often put back.
func (d *disasterRun) anyRecovery(at *Node, random *rand.Rand) string {
	formers, _ := at.disk.List(dataDir + "/" + datadir.FormerDir) // most nodes have none
	slices.Sort(formers)
	if len(formers) > 0 && random.IntN(2) == 0 {
		return "--former " + Pick(random, formers) + Pick(random, []string{" --force", " --force-new-cluster"})
	}
	const whole = "--force-new-cluster"
	return Pick(random, []string{whole, whole, whole + " --discard-missing", "--group 1 --force"})
}

// undoRejoin puts back the data of a former cluster at a stopped node, and at the others of its site
// that have any. Their present data is set aside, but can be put back in the same way.
func (d *disasterRun) undoRejoin(at *Node, former string) error {
	if err := node.UndoRejoin(context.Background(), d.offlineOptions(at), former); err != nil {
		return err
	}
	d.replaced[at.Site] = true
	for _, n := range d.surviving(at.Site.Nodes) {
		delete(d.readyAt, n)
		if n != at {
			d.Eventf("%s does the same (error: %v)", n.Name, node.UndoRejoin(context.Background(), d.offlineOptions(n), former))
		}
	}
	return nil
}

// recover follows "Permanent loss of quorum" in docs/troubleshooting.md with one node. It announces
// the loss of the messages that had not reached that node.
func (d *disasterRun) recover(at *Node, line commandLine) error {
	if d.lost[at] {
		return errors.New("the node is lost")
	}
	if line.has("--group") {
		return d.recoverGroup(at, numberIn(line.value("--group")), line.has("--discard-missing"))
	}
	s := at.Site
	stopAll(s.Nodes...)
	defer d.startSurvivors(s)
	if line.has("--former") {
		if err := d.undoRejoin(at, line.value("--former")); err != nil || !line.has("--force-new-cluster") {
			return err
		}
	}
	recovered, err := node.ForceNewCluster(context.Background(), d.offlineOptions(at), line.has("--discard-missing"))
	if err != nil {
		return err
	}
	complete := time.Now()
	if len(d.founders[s]) > 1 || len(s.Nodes) > 1 {
		complete = d.readyAt[at].Add(-readyLag)
	}
	h := d.histories.of(recovered.ClusterID)
	*h = clusterHistory{parent: recovered.Former, complete: complete, lossy: true, reported: true, unguarded: true}
	h.completeUpTo(statedTime(&recovered.CompleteUntil))
	d.giveUpGroups(recovered.Discarded...)
	d.withdrawPromise()
	d.joinOthers(at)
	return nil
}

// giveUpGroups allows the loss of the vhosts that may be in groups which begin empty.
func (d *disasterRun) giveUpGroups(discarded ...uint64) {
	if len(discarded) > 0 {
		d.histories.giveUp(streamVhost, time.Time{})
	}
	if slices.Contains(discarded, 1) || slices.Contains(discarded, 2) {
		d.histories.giveUp(queueVhost, time.Time{})
	}
}

// recoverGroup makes a node the only voter of a group, and gives up the group's other nodes.
func (d *disasterRun) recoverGroup(at *Node, group uint64, discard bool) error {
	stopAll(at)
	defer at.Start()
	others, err := node.RecoverGroup(context.Background(), d.offlineOptions(at), group, discard)
	if err == nil && discard {
		d.giveUpGroups(group)
	}
	for _, id := range others {
		if n := at.Site.nodeWithID(id); n != nil {
			d.loseDisk(n)
			d.histories.giveUp(queueVhost, d.readyAt[at].Add(-readyLag))
			d.histories.giveUp(streamVhost, time.Time{})
		}
	}
	return err
}

// rejoinOffline stops a site, and prepares its first surviving node as a standby of the other site.
// The site's data is set aside, so the operator does that only if another copy exists.
func (d *disasterRun) rejoinOffline(s *Site, seed bool) error {
	if len(d.surviving(s.Nodes)) == 0 || !d.copySurvives(s.Nodes) {
		return errors.New("site " + s.Name + " is lost, or has the last copy")
	}
	first := d.surviving(s.Nodes)[0]
	stopAll(s.Nodes...)
	defer d.startSurvivors(s)
	o := d.offlineOptions(first)
	rejoin := offline.Rejoin{
		Host: platform.Host{Network: o.Network, FS: o.FS}, Data: dataDir, Program: datadir.Program{Version: o.Version, Level: entry.Level},
		Sources: s.Other().LinkAddresses(), Seed: seed, Logger: o.Logger,
	}
	if _, err := rejoin.Run(context.Background()); err != nil {
		return err
	}
	delete(d.stocked, first)
	first.Config.Cluster, first.Config.Join, first.Config.PairFile = "", "", ""
	first.Config.LinkSeed = first.Config.NodeID
	first.Config.LinkSource = strings.Join(rejoin.Sources, ",")
	d.joinOthers(first)
	return nil
}

func (d *disasterRun) startSurvivors(s *Site) {
	for _, n := range d.surviving(s.Nodes) {
		n.Start()
	}
}
