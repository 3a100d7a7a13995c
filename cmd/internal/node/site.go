package node

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"sync/atomic"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/site/rejoin"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/link"
	"github.com/understudy-mq/understudy/link/wire"
)

// Site returns the node's part in replication between clusters.
func (n *Node) Site() *standby.Site { return n.site }

// openSite creates the node's part in replication between clusters.
func (n *Node) openSite() {
	n.pairing = newPairing(n)
	n.site = standby.New(standby.Options{
		Host: n.linkHost, Pairing: n.pairing,
		Config: n.cfg, Logger: n.log, Dir: n.dir, Groups: n.groups, Broker: n.broker, Level: n.levels.reads, Downloaded: n.downloaded,
		ClusterID: n.ClusterID, Hosts: n.hosts, ClientAddress: n.clientAddress, VhostHome: n.vhostHome,
		Ready: n.Ready, Served: n.served.Load, Stopping: n.draining.Load, Promoted: n.serveAsPromoted,
		Levels: n.levels.status, MembersLevel: n.levels.membersLevel, Readable: n.levels.readable, RoomForSeed: n.alarms.roomForSeed,
		BackedUp: n.backedUp.note,
		Encrypts: n.encryption.Encrypts,
		Alert:    func() *wire.Alert { return n.management.Alert() },
		Audit:    func(e audit.Event) { n.audit.Keep(e) },
		CloseClients: func(reason string) {
			if n.clients != nil {
				n.clients.CloseAll(reason)
			}
		},
		Routes: func() map[string]http.HandlerFunc {
			return map[string]http.HandlerFunc{rejoin.Pattern: n.rejoin.ServeHTTP}
		},
		Serve: func(h http.Handler, secure *tls.Config) *http.Server {
			return n.serveHTTP(protocolLink, h, secure, n.shares.Link)
		},
	})
	n.gate = n.site.Gate()
}

// fetchSeed downloads the initial snapshot if the node needs one. Meanwhile the admin port shows
// the progress.
func (n *Node) fetchSeed(ctx context.Context) (*standby.Seed, error) {
	var ratio atomic.Pointer[float64]
	pages := map[string]http.HandlerFunc{
		"/api/link": func(w http.ResponseWriter, _ *http.Request) {
			why := fmt.Sprintf("downloading the initial snapshot from the primary: %.1f %%", 100**ratio.Load())
			_ = json.NewEncoder(w).Encode(api.Link{
				Role:   "standby",
				Groups: []api.LinkGroup{{State: string(link.Seeding), Role: "standby", Error: &why}},
			})
		},
		"/metrics": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "text/plain; version=0.0.4")
			fmt.Fprintf(w, "# TYPE understudy_link_seed_progress_ratio gauge\nunderstudy_link_seed_progress_ratio %g\n", *ratio.Load())
		},
	}
	seed, err := standby.FetchSeed(ctx, n.o.host(), n.dir, &n.cfg, n.keys, n.log, func(done, total int64) {
		if ratio.Swap(new(float64(done)/float64(max(total, 1)))) == nil {
			n.showMeanwhile("the node is downloading the initial snapshot from the primary", pages)
		}
	})
	n.downloaded = ratio.Load() != nil
	return seed, err
}
