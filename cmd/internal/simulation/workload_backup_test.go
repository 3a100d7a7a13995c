package simulation

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/backup"
	"github.com/understudy-mq/understudy/cmd/internal/standby"
	"github.com/understudy-mq/understudy/cmd/pagecache"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/replication/durable"
)

// backedUp are clients, and a backup that follows their cluster.
type backedUp struct {
	*Traffic
	place backup.Place
}

// FollowingBackup is the workload of "backup run --follow", with clients that give it something to
// store. After the faults the backup must catch up by itself, and be intact.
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
	return &backedUp{Traffic: queuesIn(w, addVhost(w, "saved", placementRule{}, api.NewVhost{})), place: place}
}

// Finish implements Clients.
func (b *backedUp) Finish() {
	w := b.world
	var newest *backup.Backup
	end := time.Now()
	w.Await("the backup has caught up", func() error {
		list, err := backup.List(context.Background(), b.place)
		if err != nil || len(list) == 0 {
			return fmt.Errorf("there is no backup (error: %v)", err)
		}
		newest = slices.MaxFunc(list, func(x, y *backup.Backup) int { return x.Until.Compare(y.Until) })
		if newest.Until.Before(end) {
			return fmt.Errorf("its recovery point is %v before the end of the faults", end.Sub(newest.Until))
		}
		return nil
	})
	if faults, err := backup.Verify(context.Background(), newest, func(_, _ int64) {}); err != nil || len(faults) > 0 {
		w.Errorf("the backup has the faults %v (error: %v)", faults, err)
	}
	b.Traffic.Finish()
}
