package node

import (
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/fragments"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/pull"
	"github.com/understudy-mq/understudy/cmd/internal/host/encryption"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/host/alarm"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/core/store"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/session"
)

// openGroups opens every group's state, and creates the node's components that need only the
// groups.
func (n *Node) openGroups() error {
	set := groups.New(n.cfg.NodeID, n.dir.Identity().Groups, n.log)
	n.groups = set
	n.clusterID.Store(new(n.dir.Identity().ClusterID))
	n.backedUp = &lastBackup{groups: set, log: n.log, dir: n.dir, changed: task.NewSignal()}
	n.backedUp.load()
	n.letters = &letterReader{groups: set, log: n.log, woken: task.NewSignal()}
	n.reconciler = &reconciler{groups: set, log: n.log, formed: n.formed.Load}
	n.streams = &streamFetcher{groups: set, log: n.log, woken: task.NewSignal()}
	n.readers.log = n.log
	n.levels = &leveler{
		groups: set, log: n.log, dir: n.dir, reads: n.o.program().Level, clusterID: n.ClusterID,
		met: n.met, formed: &n.formed, bootstrapping: &n.bootstrapping,
	}
	serveQueries(set)
	set.Serve(kindRead, n.readers.serve)
	set.Serve(kindComplete, n.streams.serveComplete)
	lastBackupMethod.Serve(set.Peers(), n.backedUp.exchange)
	streamMethod.Serve(set.Peers(), n.streams.answer)
	return n.openStore()
}

func (n *Node) openStore() error {
	skip, err := n.o.skipper(n.dir)
	if err != nil {
		return err
	}
	o := store.Options{
		Logger:   n.log,
		Fatal:    n.o.Fatal,
		FilesMax: n.shares.Store,
		Level:    n.levels.reads,
		Skip:     skip,
		SyncLog:  n.groups.SyncLog,
		Wanted:   n.streams.woken.Wake,
		Streams:  n.dir.Path(datadir.StreamsDir),
		Metrics:  store.Metrics{Checkpoint: n.metrics.Checkpoint, Evacuated: n.metrics.Evacuated},
	}
	if n.o.TuneStore != nil {
		n.o.TuneStore(&o)
	}
	n.store, err = store.Open(n.dir.FS(), n.dir.Path(datadir.StoreDir), o)
	if err != nil {
		return err
	}
	n.runner.SetOrigin(time.Now()) // Pebble has just started a ticker of 100 ms that cannot be configured
	n.onClose(n.store.Close)
	return n.groups.Open(n.store)
}

// openBroker creates the accounts, the broker of sessions, and the node's components that need no
// more than those.
func (n *Node) openBroker() error {
	n.accounts = n.newAccounts()
	n.lookups = lookups{groups: n.groups, home: n.readableHome}
	n.broker = n.newBroker()
	add := func(r *groups.Replica) { n.broker.AddGroup(r.ID, r, r) }
	for _, r := range n.groups.Replicas()[1:] {
		add(r)
	}
	n.groups.OnAdded(add)
	n.reports.readBindings()
	n.alarms = &alarms{
		groups:     n.groups,
		flow:       n.broker.Flow(),
		log:        n.log,
		gauges:     n.o.Gauges,
		configured: n.cfg.Alarms(),
		events:     n.reports.Hub,
	}
	if n.alarms.gauges == nil {
		n.alarms.gauges = alarm.System(n.cfg.Data)
	}
	n.encryption = encryption.New(encryption.Options{
		Node:   n.Name(),
		Dir:    n.dir,
		Keys:   n.cfg.EncryptionKeys(),
		Spare:  n.alarms.spareBytes,
		Logger: n.log,
	})
	n.disk = n.newDiskMonitor()
	n.mover = n.newMover()
	return nil
}

func (n *Node) newBroker() *session.Broker {
	trace, published := n.trace()
	return session.New(session.Options{
		Node:           n.cfg.NodeID,
		Logger:         n.log,
		Access:         n.accounts.Registry(),
		DeniedTo:       n.denied,
		OwnedElsewhere: usageElsewhere(n.groups),
		VhostHome:      n.VhostHome,
		AwaitVhost:     n.awaitMove,
		CheckVhost:     n.checkVhostData,
		FindPolicy:     n.lookups.sessionPolicy,
		IsTopic:        n.lookups.isTopic,
		ExchangeType:   n.lookups.exchangeType,
		HeldFrom:       n.lookups.heldFrom,
		ExpiryMax:      uint32(n.cfg.SessionExpiryMax),
		SessionsMax:    uint32(n.cfg.SessionsPerUserMax),
		Reports:        n.reports,
		Timestamps:     n.cfg.Timestamps(),
		Trace:          trace,
		Published:      published,
		Level:          func(group uint64) (uint64, string) { return n.levels.levelOf(group) },
		Read: func(group, stream, offset uint64, since int64) session.Reader {
			return n.readers.read(n.groups.Replica(group), stream, offset, since)
		},
	})
}

// openSite creates the node's part in replication between clusters, and the parts that wait for the
// standby.
func (n *Node) openSite() error {
	n.pairing = newPairing(n)
	n.site = standby.New(standby.Options{
		Config:      n.cfg,
		Host:        n.linkHost,
		Logger:      n.log,
		Dir:         n.dir,
		Groups:      n.groups,
		Broker:      n.broker,
		Pairing:     n.pairing,
		Level:       n.levels.reads,
		Downloaded:  n.downloaded,
		Founding:    n.founding,
		Node:        n,
		Levels:      n.levels,
		Audit:       n.audit,
		RoomForSeed: n.alarms.roomForSeed,
		Encrypts:    n.encryption.Encrypts,
		BackedUp:    n.backedUp.note,
	})
	n.onClose(n.site.Close)
	n.gate = n.site.Gate()
	n.holding = holding{n.groups, n.gate}
	n.groups.Serve(kindAwait, n.holding.serveAwait)
	n.pulls = pull.New(pull.Options{
		Groups:       n.groups,
		Logger:       n.log,
		Pulled:       n.metrics.Pulled,
		Failed:       n.metrics.PullFailed,
		AwaitStandby: n.gate.Await,
	})
	n.fragments = fragments.New(fragments.Options{
		Groups:       n.groups,
		Logger:       n.log,
		AwaitStandby: n.holding.AwaitStandby,
		Vhosts:       n.accounts.FragmentedVhosts,
		Request:      n.broker.RequestTopology,
	})
	n.relocator = newRelocator(n)
	n.drills = newDrills(n)
	n.backups = newBackups(n)
	return nil
}
