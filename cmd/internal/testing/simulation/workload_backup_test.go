package simulation

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/testing/pagecache"
	"github.com/understudy-mq/understudy/link/wire"
	"github.com/understudy-mq/understudy/replication/durable"
)

// backedUp are clients, and a backup that follows their cluster.
type backedUp struct {
	*Traffic
	place backup.Place
}

// outsideBackup returns the options of "backup run" for the first site, into a directory of another host.
func outsideBackup(w *World, dir string) backup.RunOptions {
	host := platform.Host{Network: w.Network.Host("backup"), FS: pagecache.New(1)}
	w.Must("write the token", durable.Replace(host.FS, "/token", []byte(LinkToken)))
	w.Must("make the directory", host.FS.MkdirAll(dir, 0o700))
	logger := slog.New(slog.NewTextHandler(journalWriter{w, "backup"}, &slog.HandlerOptions{ReplaceAttr: withoutTime}))
	secure, err := standby.ClientTLS(w.Certificate("backup"), logger)
	w.Must("read the certificate", err)
	place, err := backup.PlaceOptions{Host: host, Logger: logger}.Open(context.Background(), dir)
	w.Must("open the directory", err)
	return backup.RunOptions{Host: host, Sources: w.Sites[0].LinkAddresses(), TokenFile: "/token", TLS: secure, To: place, Logger: logger}
}

// FollowingBackup is the workload of "backup run --follow", with clients that give it something to
// store. After the faults the backup must catch up by itself, be intact, and restore.
func FollowingBackup(w *World) Clients {
	o, s := outsideBackup(w, "/backups"), w.Sites[0]
	o.Follow = true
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
	return &backedUp{Traffic: queuesIn(w, addVhost(w, "saved", placementRule{}, api.NewVhost{})), place: o.To}
}

// Finish stops the clients, and checks that the backup catches up and can be restored.
func (b *backedUp) Finish() {
	w := b.world
	var newest *backup.Backup
	b.StopProducers()
	end, applied := time.Now(), w.Sites[0].appliedIndexes()
	// Without a later entry, the recovery point of an idle cluster advances only after five minutes.
	w.Sites[0].contact().awaitSubmit(http.MethodPut, "/api/exchanges/"+b.vhost.Name+"/after-the-faults", `{"type":"direct"}`)
	w.Await("the backup has caught up", func() error {
		list, err := backup.List(context.Background(), b.place)
		if err != nil || len(list) == 0 {
			return fmt.Errorf("there is no backup (error: %v)", err)
		}
		newest = slices.MaxFunc(list, func(x, y *backup.Backup) int { return x.Until.Compare(y.Until) })
		if w.Sites[0].hadWrongClock { // the recovery point is in cluster time, which may be behind or ahead
			return hasEntries(newest, applied)
		}
		if newest.Until.Before(end) {
			return fmt.Errorf("its recovery point is %v before the end of the faults", end.Sub(newest.Until))
		}
		return nil
	})
	if faults, err := backup.Verify(context.Background(), newest, func(_, _ int64) {}); err != nil || len(faults) > 0 {
		w.Errorf("the backup has the faults %v (error: %v)", faults, err)
	}
	b.checkRestore(newest)
	b.Traffic.Finish()
}

// hasEntries returns an error unless a backup has each group's entries up to the given index.
func hasEntries(saved *backup.Backup, indexes map[uint64]uint64) error {
	past, _, err := backup.Choose([]*backup.Backup{saved}, "", time.Time{}, func(_, _ int64) {})
	if err != nil {
		return err
	}
	stored := map[uint64]uint64{}
	for _, snapshot := range past.Seed().Files {
		stored[snapshot.Position.Group] = snapshot.Position.Index
	}
	err = past.Entries(context.Background(), func(group uint64, item wire.Item) error {
		stored[group] = item.Index
		return nil
	})
	for group, index := range indexes {
		if stored[group] < index {
			err = errors.Join(err, fmt.Errorf("it has %d of the %d entries of group %d", stored[group], index, group))
		}
	}
	return err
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
