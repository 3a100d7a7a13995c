package node

import (
	"context"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/fragments"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/mover"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/pull"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/relocate"
	"github.com/understudy-mq/understudy/cmd/internal/host/alarm"
	"github.com/understudy-mq/understudy/cmd/internal/host/encryption"
	"github.com/understudy-mq/understudy/internal/panics"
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
		alarms:     &alarms{groups: set, log: log, gauges: n.o.Gauges, configured: n.cfg.Alarms(), events: n.reports.Hub},
		announcer:  &announcer{groups: set, log: log, ready: n.Ready, hosts: n.hosts, pending: make(chan toSay, announcementsMax)},
		backedUp:   &lastBackup{groups: set, log: log, dir: n.dir, changed: make(chan struct{}, 1)},
		fragments:  newFragments(n),
		letters:    &letterReader{groups: set, log: log, woken: make(chan struct{}, 1)},
		mover:      n.newMover(),
		reconciler: &reconciler{groups: set, log: log, formed: n.formed.Load},
		relocator:  newRelocator(n),
		streams:    &streamFetcher{groups: set, log: log, woken: make(chan struct{}, 1)},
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

// runTasks starts all background work, which ends with ctx.
func (n *Node) runTasks(ctx context.Context) {
	for _, run := range []func(context.Context){
		n.accounts.Watch, n.management.Run, n.form, n.becomeVoter, n.tellAddress, n.correctPeerAddress, n.watchTraces,
		n.alarms.Run, n.announcer.Run, n.backedUp.Run, n.letters.Run, n.levels.Run, n.reconciler.Run, n.streams.Run,
		n.identities.Run, n.rejoin.Run, n.drills.Run, n.reports.run, n.reports.watchBindings, n.holding.pinHeld,
		n.mover.Run, n.pulls.Run, n.encryption.WatchKeys, n.encryption.Run, n.fragments.Run, n.relocator.Run,
	} {
		n.spawn(ctx, panics.Task, run)
	}
	if !n.o.NoBridges {
		n.spawn(ctx, panics.Bridge, n.bridges.Run)
	}
}
