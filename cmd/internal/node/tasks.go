package node

import (
	"context"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/fragments"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/mover"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/pull"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/relocate"
	"github.com/understudy-mq/understudy/cmd/internal/host/alarm"
	"github.com/understudy-mq/understudy/cmd/internal/host/encryption"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

// tasks are the parts of a node that own some state and work in the background.
type tasks struct {
	alarms     *alarms
	announcer  *announcer
	backedUp   *lastBackup
	encryption *encryption.Service
	fragments  *fragments.Service
	letters    *letterReader
	levels     *leveler
	mover      *mover.Service
	pulls      *pull.Service
	reconciler *reconciler
	relocator  *relocate.Service
	streams    *streamFetcher
}

// newTasks creates the tasks once the groups are known. The broker is filled in later.
func (n *Node) newTasks() {
	set, log := n.groups, n.log
	n.tasks = tasks{
		alarms: &alarms{groups: set, log: log, gauges: n.o.Gauges, configured: n.cfg.Alarms(), events: n.reports.Hub},
		announcer: &announcer{
			groups:  set,
			log:     log,
			ready:   n.Ready,
			hosts:   n.hosts,
			pending: make(chan toSay, announcementsMax),
			woken:   task.NewSignal(),
		},
		backedUp:   &lastBackup{groups: set, log: log, dir: n.dir, changed: task.NewSignal()},
		fragments:  newFragments(n),
		letters:    &letterReader{groups: set, log: log, woken: task.NewSignal()},
		mover:      n.newMover(),
		reconciler: &reconciler{groups: set, log: log, formed: n.formed.Load},
		relocator:  newRelocator(n),
		streams:    &streamFetcher{groups: set, log: log, woken: task.NewSignal()},
		levels: &leveler{
			groups: set, log: log, dir: n.dir, reads: n.o.program().Level, clusterID: n.ClusterID,
			met: n.met, formed: &n.formed, bootstrapping: &n.bootstrapping,
		},
	}
	lastBackupMethod.Serve(set.Peers(), n.backedUp.exchange)
	streamMethod.Serve(set.Peers(), n.streams.answer)
	n.pulls = pull.New(pull.Options{
		Groups: set, Logger: log, Pulled: n.metrics.Pulled, Failed: n.metrics.PullFailed,
		AwaitStandby: func(ctx context.Context, group uint64, vhost string) error { return n.gate.Await(ctx, group, vhost) },
	})
	n.encryption = encryption.New(encryption.Options{
		Node:   n.Name(),
		Dir:    n.dir,
		Keys:   n.cfg.EncryptionKeys(),
		Spare:  n.alarms.spareBytes,
		Logger: log,
	})
	if n.alarms.gauges == nil {
		n.alarms.gauges = alarm.System(n.cfg.Data)
	}
}

// runTasks starts all background work.
func (n *Node) runTasks() {
	changes := n.groups.Changes()
	n.runner.Start(slices.Concat(n.management.Tasks(), n.mover.Tasks(), n.relocator.Tasks(), n.rejoin.Tasks(), []task.Task{
		n.accounts.Task(changes),
		n.announcer.Task(),
		n.backedUp.Task(),
		n.fragments.Task(),
		n.letters.Task(),
		n.pulls.Task(),
		{Name: "feature level", Interval: levelInterval, On: changes, Step: n.levels.step},
		{Name: "interrupted changes of vhosts", Interval: reconcileInterval, On: changes, Step: n.reconciler.step},
		{Name: "bindings of reports", Interval: bindingsInterval, On: changes, Step: n.reports.checkBindings},
		{Name: "trace policies", Interval: tracesEvery, On: changes, Step: n.readTracePolicies},
		{Name: "missing messages of streams", Interval: streamInterval, Wake: n.streams.woken, Step: n.streams.step},
		task.Every("alarms", alarmInterval, func(context.Context) { n.alarms.evaluate() }),
		task.Once("cluster formation", panics.Task, n.form),
		task.Once("promotion to a voter", panics.Task, n.becomeVoter),
		task.Once("client address", panics.Task, n.tellAddress),
		task.Once("peer address", panics.Task, n.correctPeerAddress),
		task.Once("login backends", panics.Task, n.identities.Run),
		task.Once("drills", panics.Task, n.drills.Run),
		task.Once("reports", panics.Task, n.reports.run),
		task.Once("pins", panics.Task, n.holding.pinHeld),
		task.Once("encryption keys", panics.Task, n.encryption.WatchKeys),
		task.Once("encryption of files", panics.Task, n.encryption.Run),
	})...)
	if !n.o.NoBridges {
		n.runner.Start(task.Once("shovels and federation", panics.Bridge, n.bridges.Run))
	}
}

// Tasks returns the runner of the node's background work.
func (n *Node) Tasks() *task.Runner { return n.runner }
