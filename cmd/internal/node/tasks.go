package node

import (
	"context"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/fragments"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/mover"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/pull"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/relocate"
	"github.com/understudy-mq/understudy/cmd/internal/host/encryption"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/diskspeed"
	"github.com/understudy-mq/understudy/cmd/internal/site/autobackup"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

// tasks are the parts of a node that own some state and work in the background.
type tasks struct {
	alarms     *alarms
	announcer  *announcer
	backedUp   *lastBackup
	backups    *autobackup.Service
	disk       *diskspeed.Monitor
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

// startTasks starts all background work.
func (n *Node) startTasks() error {
	changes := n.groups.Changes()
	n.runner.Start(slices.Concat(n.management.Tasks(), n.mover.Tasks(), n.relocator.Tasks(), n.rejoin.Tasks(), n.disk.Tasks(), []task.Task{
		n.accounts.Task(changes),
		n.announcer.Task(),
		n.backedUp.Task(),
		n.backups.Task(),
		n.fragments.Task(),
		n.letters.Task(),
		n.pulls.Task(),
		n.yieldTask(),
		consumerTimeoutTask(n.groups, n.o.Live, n.log),
		{Name: "feature level", Interval: levelInterval, On: changes, Step: n.levels.step},
		{Name: "interrupted changes of vhosts", Interval: reconcileInterval, On: changes, Step: n.reconciler.step},
		{Name: "bindings of reports", Interval: bindingsInterval, On: changes, Step: n.reports.checkBindings},
		{Name: "trace policies", Interval: tracesEvery, On: changes, Step: n.readTracePolicies},
		{Name: "missing messages of streams", Interval: streamInterval, Wake: n.streams.woken, Step: n.streams.step},
		task.Every("alarms", alarmInterval, func(context.Context) { n.alarms.evaluate() }),
		task.Once("cluster formation", panics.Task, n.form),
		task.Once("promotion to a voter", panics.Task, n.becomeVoter),
		task.Once("client address", panics.Task, n.recordAddress),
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
	return nil
}

// Tasks returns the runner of the node's background work.
func (n *Node) Tasks() *task.Runner { return n.runner }
