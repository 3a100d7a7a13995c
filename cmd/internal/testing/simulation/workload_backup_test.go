package simulation

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/cmd/pagecache"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/replication/durable"
)

// backedUp are clients, and a backup that follows their cluster.
type backedUp struct {
	*Traffic
	place  backup.Place
	stored *atomic.Pointer[backup.Stored] // the latest report of the backup's run
}

// FollowingBackup is the workload of "backup run --follow", with clients that give it something to
// store. After the faults the backup must catch up by itself, be intact, and restore.
func FollowingBackup(w *World) Clients {
	host := platform.Host{Network: w.Network.Host("backup"), FS: pagecache.New(1)}
	w.Must("write the token", durable.Replace(host.FS, "/token", []byte(LinkToken)))
	w.Must("make the directory", host.FS.MkdirAll("/backups", 0o700))
	logger := slog.New(slog.NewTextHandler(journalWriter{w, "backup"}, &slog.HandlerOptions{ReplaceAttr: withoutTime}))
	secure, err := standby.ClientTLS(w.Certificate("backup"), logger)
	w.Must("read the certificate", err)
	place, err := backup.PlaceOptions{Host: host, Logger: logger}.Open(context.Background(), "/backups")
	w.Must("open the directory", err)

	o := backup.RunOptions{Host: host, TokenFile: "/token", TLS: secure, To: place, Follow: true, Logger: logger}
	stored := new(atomic.Pointer[backup.Stored])
	stored.Store(&backup.Stored{})
	o.Stored = func(report backup.Stored) { stored.Store(&report) }
	s := w.Sites[0]
	o.Sources = s.LinkAddresses()
	for id := s.lastID + 1; id <= s.lastID+rounds; id++ { // the nodes that may replace others
		o.Sources = append(o.Sources, fmt.Sprint(s.Name, id, linkPort))
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil { // as a service with Restart=always
			if _, err := backup.Run(ctx, o); err != nil && ctx.Err() == nil {
				w.Eventf("the backup exits: %v", err)
				time.Sleep(time.Second)
			}
		}
	})
	w.Cleanup(func() {
		cancel()
		running.Wait()
	})
	return &backedUp{Traffic: queuesIn(w, addVhost(w, "saved", placementRule{}, api.NewVhost{})), place: place, stored: stored}
}

// Finish stops the clients, and checks that the backup catches up and can be restored.
func (b *backedUp) Finish() {
	w := b.world
	var newest *backup.Backup
	b.StopProducers()
	end := time.Now()
	w.Await("the backup has caught up", func() error {
		complete := b.stored.Load().Complete
		list, err := backup.List(context.Background(), b.place)
		if err != nil || len(list) == 0 {
			return fmt.Errorf("there is no backup (error: %v)", err)
		}
		newest = slices.MaxFunc(list, func(x, y *backup.Backup) int { return x.Until.Compare(y.Until) })
		reached := newest.Until
		if w.Sites[0].hadWrongClock { // cluster time may be behind or ahead, but the clock of the backup's host is right
			reached = complete
		}
		if reached.Before(end) {
			return fmt.Errorf("its recovery point is %v before the end of the faults", end.Sub(reached))
		}
		return nil
	})
	if faults, err := backup.Verify(context.Background(), newest, func(_, _ int64) {}); err != nil || len(faults) > 0 {
		w.Errorf("the backup has the faults %v (error: %v)", faults, err)
	}
	b.checkRestore(newest)
	b.Traffic.Finish()
}

// checkRestore restores a backup on a new machine, whose kept messages must equal the cluster's.
func (b *backedUp) checkRestore(saved *backup.Backup) {
	w := b.world
	n := w.startRestored("restored-"+b.vhost.Name, saved)
	defer n.Stop()
	w.Await("the restored node has the kept messages", func() error {
		var got, want api.Queue
		path := "/api/queues/" + b.vhost.Name + "/kept"
		if err := errors.Join(w.Operator.Get(n, path, &got), w.Operator.Get(w.Nodes()[0], path, &want)); err != nil {
			return err
		}
		if got.Messages != want.Messages || got.MessageBytes != want.MessageBytes {
			return fmt.Errorf("it has %d of %d messages, and %d of %d bytes",
				got.Messages, want.Messages, got.MessageBytes, want.MessageBytes)
		}
		return nil
	})
}

// startRestored restores a backup on a new machine, and starts its node.
func (w *World) startRestored(name string, saved *backup.Backup) *Node {
	n := w.AddSite(name, 1).Nodes[0]
	w.Sites = w.Sites[:len(w.Sites)-1] // it is not a standby, and no check examines it
	past, _, err := backup.Choose([]*backup.Backup{saved}, "", time.Time{}, func(_, _ int64) {})
	w.Must("choose the backup", err)
	o := node.Options{
		Config: n.Config, FS: n.disk, Logger: slog.New(slog.DiscardHandler),
		Fatal: func(err error) { w.Errorf("the restore has a fatal error: %v", err) },
	}
	_, err = node.Restore(context.Background(), node.RestoreOptions{Options: o, Past: past})
	w.Must("restore the backup", err)
	n.Start()
	return n
}
