package simulation

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/testing/pagecache"
	"github.com/understudy-mq/understudy/link"
	"github.com/understudy-mq/understudy/link/wire"
	"github.com/understudy-mq/understudy/replication/durable"
)

// A joining node knows its cluster's id before it has the cluster's state, and can relay the
// snapshots of other nodes. A standby that is told too low a generation halts permanently.
func TestAJoiningNodeNeverReportsAnOutdatedGeneration(t *testing.T) {
	Run(t, 2, func(w *World) {
		p := addLinkedSites(w, 1, 1, 2).start()
		p.primary.killNodes()
		promoted := p.standby.contact()
		promoted.awaitSubmit(http.MethodPost, forcedPromotionPath, "")
		joiner := p.standby.AddJoiner()
		joiner.ServeLink()
		w.Network.SetDelay(promoted.Name, joiner.Name, 300*time.Millisecond)
		joiner.Start()

		host := platform.Host{Network: w.Network.Host("reader"), FS: pagecache.New(1)}
		w.Must("write the token", durable.Replace(host.FS, "/token", []byte(LinkToken)))
		secure, err := standby.ClientTLS(w.Certificate("reader"), slog.New(slog.DiscardHandler))
		w.Must("read the certificate", err)
		tap := link.NewTap(host, "reader", "/token", secure)
		defer tap.Close()

		w.Await("the new node serves a heartbeat and a snapshot", func() error {
			beat, beatErr := tap.Beat(context.Background(), joiner.Config.Link, wire.Beat{})
			if beatErr == nil && beat.Generation.Number != 1 {
				w.Errorf("the heartbeat's answer has generation %d, want 1", beat.Generation.Number)
			}
			snapshot, err := tap.Seed(context.Background(), joiner.Config.Link)
			if err == nil && snapshot.Generation.Number != 1 {
				w.Errorf("the snapshot has generation %d, want 1", snapshot.Generation.Number)
			}
			return errors.Join(beatErr, err)
		})
	})
}
