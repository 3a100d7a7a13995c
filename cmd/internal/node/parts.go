package node

import (
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/drain"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/fragments"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/levels"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/lookups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/pull"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/remotegate"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/streams"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/upkeep"
	"github.com/understudy-mq/understudy/cmd/internal/host/alarm"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/host/encryption"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/alarms"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/budget"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/tracing"
	"github.com/understudy-mq/understudy/cmd/internal/site/lastbackup"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/store"
	"github.com/understudy-mq/understudy/session"
)

// openGroups opens every group's state, and creates the node's components that need only the
// groups.
func (n *Node) openGroups() error {
	set := groups.New(n.plan.Node, n.dir.Identity().Groups, n.log)
	n.groups = set
	n.clusterID.Store(new(n.dir.Identity().ClusterID))
	n.backedUp = lastbackup.Open(set, n.dir, n.log)
	n.letters = upkeep.NewLetterReader(set, n.log, tracing.ID)
	n.streams = streams.NewFetcher(set, n.space, n.log)
	n.lookups = lookups.New(set, n.readableHome)
	n.levels = levels.New(levels.Options{
		Groups:    set,
		Dir:       n.dir,
		Logger:    n.log,
		Reads:     n.o.program().Level,
		ClusterID: n.ClusterID,
		Formed:    n.formed.Load,
	})
	return n.openStore()
}

func (n *Node) openStore() error {
	skip, err := n.o.skipper(n.dir)
	if err != nil {
		return err
	}
	if err := requireLogAndStore(n.dir); err != nil {
		return err
	}
	if err := n.dir.Companions().CheckStore(n.dir.FS(), n.dir.Path(datadir.LogDir)); err != nil {
		return err
	}
	o := store.Options{
		Logger:   n.log,
		Fatal:    n.o.Fatal,
		FilesMax: n.shares.Store,
		Level:    n.levels.Reads(),
		Skip:     skip,
		Disk:     n.space,
		Damage:   n.o.damage,
		SyncLog:  n.groups.SyncLog,
		Wanted:   n.streams.Wake,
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
	n.broker = n.newBroker()
	add := func(r *groups.Replica) { n.broker.AddGroup(r.ID, r, r) }
	for _, r := range n.groups.Replicas()[1:] {
		add(r)
	}
	n.groups.OnAdded(add)
	n.reports.readBindings()
	gauges := n.o.Gauges
	if gauges == nil {
		gauges = alarm.System(n.cfg.Data)
	}
	n.alarms = alarms.New(alarms.Options{
		Groups:  n.groups,
		Flow:    n.broker.Flow(),
		Events:  n.reports.Hub,
		Logger:  n.log,
		Gauges:  gauges,
		Disk:    n.space,
		Limits:  n.cfg.Alarms(),
		Resized: n.o.MemoryLimitReloaded,
	})
	n.encryption = encryption.New(encryption.Options{
		Node:   n.Name(),
		Dir:    n.dir,
		Keys:   n.cfg.EncryptionKeys(),
		Spare:  n.space.Spare,
		Logger: n.log,
	})
	n.disk = n.newDiskMonitor()
	n.mover = n.newMover()
	return nil
}

func (n *Node) diskRoom() int64 {
	disk, _, _ := n.alarms.Room()
	return disk
}

func (n *Node) newBroker() *session.Broker {
	trace, published := n.trace()
	return session.New(session.Options{
		Node:           n.plan.Node,
		Logger:         n.log,
		Access:         n.accounts.Registry(),
		DeniedTo:       n.denied,
		Removed:        n.removed,
		Ready:          n.countReady,
		AwaitRecords:   n.awaitRecords,
		OwnedElsewhere: n.lookups.UsageElsewhere,
		VhostHome:      n.VhostHome,
		Starting:       func() bool { return !n.formed.Load() && !n.groups.IsStandby() },
		AwaitVhost:     n.awaitMove,
		CheckVhost:     n.checkVhostData,
		AdmitDirect:    n.admitDirect,
		FindPolicy:     n.lookups.SessionPolicy,
		IsTopic:        n.lookups.IsTopic,
		ExchangeType:   n.lookups.ExchangeType,
		HeldFrom:       n.lookups.HeldFrom,
		Level:          n.groups.Level,
		Namesakes:      n.lookups.Namesakes,
		SessionQueues:  n.lookups.SessionQueues,
		Presence:       n.lookups.Presence,
		ExpiryMax:      uint32(n.cfg.SessionExpiryMax),
		SessionsMax:    uint32(n.cfg.SessionsPerUserMax),
		Reports:        n.reports,
		Timestamps:     n.cfg.Timestamps(),
		Trace:          trace,
		Published:      published,
		Lap:            n.o.Lap,
		Read: func(group, stream, offset uint64, since int64, keys []message.FilterKey) session.Reader {
			return n.readers.Read(group, stream, offset, since, keys) // openSite creates the readers
		},
	})
}

// openSite creates the node's part in replication between clusters, and the parts that wait for the
// standby.
func (n *Node) openSite() error {
	n.pairing = newPairing(n)
	n.drain = drain.New(drain.Options{
		Groups: n.groups, Logger: n.log, Stopping: n.draining.Load,
		StopTime: func() time.Duration { return n.o.Live.Now().Drain() },
	})
	n.sitemap = newSitemap(n)
	unchecked, err := standby.Unchecked(n.dir, n.cfg.Witness, n.founds())
	if err != nil {
		return err
	}
	n.site = standby.New(standby.Options{
		Addresses:  n.sitemap,
		Drain:      n.drain,
		Config:     n.cfg,
		Primary:    n.plan.Primary,
		Host:       n.linkHost,
		Logger:     n.log,
		Dir:        n.dir,
		Groups:     n.groups,
		Broker:     n.broker,
		Pairing:    n.pairing,
		Level:      n.levels.Reads(),
		Downloaded: n.downloaded,
		Founding:   unchecked,
		Node:       n,
		Levels:     n.levels,
		Audit:      n.audit,
		Name:       func() string { return n.o.Live.Now().SiteName },
		Disk:       n.space,
		DiskRoom:   n.diskRoom,
		Encrypts:   n.encryption.Encrypts,
		BackedUp:   n.backedUp.Note,
		LastBackup: n.backedUp.Until,
		BackupRuns: n.backedUp.SetRunning,

		PeerStalled: n.peerStalled,
		Avoided:     n.avoidedAsSource,
	})
	n.onClose(n.site.Close)
	n.budgets = budget.New(budget.Options{
		Groups: n.groups, Flow: n.broker.Flow(), Room: n.alarms.Room, Standbys: n.site.StandbysRoom, Home: n.VhostHome,
	})
	n.gate = n.site.Gate()
	n.remoteGate = remotegate.New(n.groups, n.gate)
	n.readers = streams.NewReaders(n.groups, n.gate, n.log)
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
		AwaitStandby: n.remoteGate.AwaitStandby,
		Vhosts:       n.accounts.FragmentedVhosts,
		Request:      n.broker.RequestTopology,
		Refusal:      n.drain.GroupRefusal,
	})
	n.relocator = newRelocator(n)
	n.drills = newDrills(n)
	n.backups = newBackups(n)
	return nil
}
