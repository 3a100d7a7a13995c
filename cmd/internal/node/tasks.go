package node

import (
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/announce"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/fragments"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/levels"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/mover"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/pull"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/relocate"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/scrub"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/streams"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/upkeep"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/vhosts"
	"github.com/understudy-mq/understudy/cmd/internal/host/encryption"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/alarms"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/budget"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/capacity"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/nodespeed"
	"github.com/understudy-mq/understudy/cmd/internal/site/autobackup"
	"github.com/understudy-mq/understudy/cmd/internal/site/lastbackup"
	"github.com/understudy-mq/understudy/cmd/internal/site/sitemap"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/session/auth"
)

// tasks are the parts of a node that own some state and work in the background.
type tasks struct {
	alarms     *alarms.Service
	budgets    *budget.Service
	announcer  *announce.Service
	backedUp   *lastbackup.Time
	backups    *autobackup.Service
	capacity   *capacity.Monitor
	disk       *nodespeed.Monitor
	encryption *encryption.Service
	fragments  *fragments.Service
	letters    *upkeep.LetterReader
	levels     *levels.Service
	mover      *mover.Service
	pulls      *pull.Service
	relocator  *relocate.Service
	scrub      *scrub.Service
	sitemap    *sitemap.Service
	streams    *streams.Fetcher
}

// startTasks starts all background work.
func (n *Node) startTasks() error {
	n.settings.AdoptRules() // before a task removes history by the default
	changes := n.groups.Changes()
	n.runner.Start(n.declared.Tasks()...)
	n.runner.Start(slices.Concat(n.management.Tasks(), n.mover.Tasks(), n.relocator.Tasks(), n.rejoin.Tasks(), n.disk.Tasks(), []task.Task{
		n.webLogins.Task(),
		n.accounts.Task(changes),
		n.announcer.Task(),
		n.backedUp.Task(),
		n.backups.Task(),
		n.declineRecoveryTask(),
		n.fragments.Task(),
		n.letters.Task(),
		n.pulls.Task(),
		n.yieldTask(),
		n.crowdTask(),
		upkeep.SilenceTask(n.groups),
		n.settings.RulesTask(),
		upkeep.RetainedTopicsTask(n.groups, n.log),
		n.levels.Task(),
		vhosts.Task(n.groups, n.log, n.formed.Load),
		{Name: "bindings of reports", Interval: bindingsInterval, On: changes, Step: n.reports.checkBindings},
		n.sitemap.Task(),
		n.streams.Task(),
		n.timeline.Task(),
		n.alarms.Task(),
		n.capacity.Task(),
		task.Once("cluster formation", panics.Task, n.form),
		task.Once("search for the cluster", panics.Task, n.joinIfExcluded),
		task.Once("promotion to a voter", panics.Task, n.becomeVoter),
		task.Once("client address", panics.Task, n.recordAddress),
		task.Once("peer address", panics.Task, n.correctPeerAddress),
		task.Once("login backends", panics.Task, n.identities.Run),
		task.Once("drills", panics.Task, n.drills.Run),
		task.Once("reports", panics.Task, n.reports.run),
		task.Once("pins", panics.Task, n.remoteGate.PinHeld),
		task.Once("encryption keys", panics.Task, n.encryption.WatchKeys),
		task.Once("encryption of files", panics.Task, n.encryption.Run),
	})...)
	n.runner.Start(n.scrub.Tasks()...)
	n.runner.Start(n.budgets.Tasks()...)
	n.runner.Start(n.trail.Tasks()...)
	n.runner.Start(n.erasure.Tasks()...)
	if n.discovery != nil {
		n.runner.Start(task.Once("discovery", panics.Task, n.discovery.Watch), task.Once("settling in the cluster", panics.Task, n.settle))
	} else if n.founds() {
		n.runner.Start(task.Every("return to a former cluster", joinPause, n.yieldToClaimant))
	}
	if n.authHTTP != nil {
		n.runner.Start(task.Every("permissions of consumers", auth.DecisionLifetime, n.broker.RecheckReads))
	}
	if n.tracer != nil {
		n.runner.Start(n.lookups.TraceTask())
	}
	if !n.o.NoBridges {
		n.runner.Start(task.Once("shovels and federation", panics.Bridge, n.bridges.Run))
	}
	return nil
}

// Tasks returns the runner of the node's background work.
func (n *Node) Tasks() *task.Runner { return n.runner }
