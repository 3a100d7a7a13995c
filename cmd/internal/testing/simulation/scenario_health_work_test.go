package simulation

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/testing/pagecache"
	"github.com/understudy-mq/understudy/replication/durable"
)

func TestOnlyThePrimaryShowsAShovelThatIsStuckOrDown(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, oneOrThree(w), 1, 1).startHealthy()
		n := p.primary.contact()
		shovelTo := func(uri string) {
			n.mustSubmit(http.MethodPut, "/api/parameters/shovel/%2F/out",
				`{"value":{"src-uri":"amqp://","src-queue":"work","dest-uri":"`+uri+`","dest-queue":"full","reconnect-delay":1}}`)
		}
		const limit = "/api/policies/%2F/full"
		n.mustSubmit(http.MethodPut, limit, `{"pattern":"^full$","definition":{"max-length":1,"overflow":"reject-publish"}}`)
		n.storeWork(3)
		shovelTo("amqp://")
		stuck := shown{problem: api.ProblemBridgeWaits, says: "'out'", alert: "BridgeStuck", vhost: "/"}
		w.showsUntil(p.bySite(stuck, shown{}), func() { n.mustSubmit(http.MethodDelete, limit, "") })

		shovelTo("amqp://clients") // where nothing listens
		down := shown{problem: api.ProblemBridge, says: "'out'", alert: "BridgeStuck", vhost: "/"}
		w.showsUntil(p.bySite(down, shown{}), func() { shovelTo("amqp://") })
	})
}

// backUp runs a backup, which knows one node of the primary, to the disk of the machine "backup".
func (p linkedSites) backUp(ctx context.Context, disk *pagecache.Disk, follow bool) error {
	host := platform.Host{Network: p.Network.Host("backup"), FS: disk}
	quiet := slog.New(slog.DiscardHandler)
	if err := errors.Join(durable.Replace(disk, "/token", []byte(LinkToken)), disk.MkdirAll("/backups", 0o700)); err != nil {
		return err
	}
	place, err := backup.PlaceOptions{Host: host, Logger: quiet}.Open(ctx, "/backups")
	if err != nil {
		return err
	}
	secure, err := standby.ClientTLS(p.Certificate("backup"), quiet)
	if err != nil {
		return err
	}
	_, err = backup.Run(ctx, backup.RunOptions{
		Host: host, Sources: p.primary.LinkAddresses()[:1], TokenFile: "/token", TLS: secure, To: place, Follow: follow, Logger: quiet,
	})
	return err
}

func TestOnlyThePrimaryShowsABackupThatHasStopped(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, oneOrThree(w), 1, 1).startHealthy()
		disk := pagecache.New(1)
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		w.running.Go(func() { w.Eventf("the backup exits: %v", p.backUp(ctx, disk, true)) })
		p.primary.contact().awaitText("/api/cluster", "backup_age_seconds")
		w.Network.Host("backup").Crash()
		left := disk.Restart()
		cancel()
		stopped := shown{problem: api.ProblemBackupStale, says: "has stopped", alert: "BackupStale"}
		w.showsUntil(p.bySite(stopped, shown{}), func() { w.Must("back up", p.backUp(context.Background(), left, false)) })
	})
}

func TestOnlyThePrimaryShowsABackupThatIsOverdue(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 1, 1, 1)
		p.primary.Nodes[0].Config.BackupAgeMax = 3600
		p.start().primary.acceptPlainPorts()
		overdue := shown{problem: api.ProblemBackupStale, says: "--backup-age-max", alert: "BackupStale"}
		w.showsUntil(p.bySite(overdue, shown{}), func() { w.Must("back up", p.backUp(context.Background(), pagecache.New(1), false)) })
	})
}
