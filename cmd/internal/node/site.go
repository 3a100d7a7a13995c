package node

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"sync/atomic"

	"github.com/understudy-mq/understudy/link/source"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/site/pairing"
	"github.com/understudy-mq/understudy/cmd/internal/site/rejoin"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/link"
)

// Site returns the node's part in replication between clusters.
func (n *Node) Site() *standby.Site { return n.site }

func (n *Node) startSite() error {
	return n.site.Start(n.runner, func(s *source.Server) {
		n.rejoin.AddRoutes(s)
		n.trail.AddRoutes(s)
		n.erasure.AddRoutes(s)
	})
}

// ServeLink implements standby.Node.
func (n *Node) ServeLink(h http.Handler, secure *tls.Config) {
	n.serveOn(n.listeners, protocolLink, h, secure, n.shares.Link)
}

// installSeed loads the initial snapshot into the groups, if there is one.
func (n *Node) installSeed(ctx context.Context) error {
	if n.seed == nil {
		return nil
	}
	n.seededNow = !n.seed.Taken
	return n.seed.Load(ctx, n.dir, n.groups, n.plan.Peer, n.space.Read().Free)
}

// fetchSeed downloads the initial snapshot if the node needs one. Meanwhile the admin port shows
// the progress.
func (n *Node) fetchSeed(ctx context.Context) (err error) {
	var ratio atomic.Pointer[float64]
	var text atomic.Pointer[string]
	pages := map[string]http.HandlerFunc{
		"/api/link": func(w http.ResponseWriter, _ *http.Request) {
			_ = json.NewEncoder(w).Encode(api.Link{
				Role:   "standby",
				Groups: []api.LinkGroup{{State: string(link.Seeding), Role: "standby", Error: text.Load()}},
			})
		},
		"/metrics": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "text/plain; version=0.0.4")
			fmt.Fprintf(w, "# TYPE understudy_link_seed_progress_ratio gauge\nunderstudy_link_seed_progress_ratio %g\n", *ratio.Load())
		},
	}
	n.seed, err = standby.FetchSeed(ctx, standby.SeedOptions{
		Host: n.o.host(), Dir: n.dir, Plan: &n.plan, Keys: n.keys, Logger: n.log, Compress: n.cfg.LinkCompress,
		Free: func() int64 { return n.space.Read().Free },
		Progress: func(now string, share float64) {
			text.Store(&now)
			ratio.Store(&share)
		},
		Downloading: func() {
			n.downloaded = true
			remedy := pairing.NoCopyRemedy
			if wayBack := rejoin.WayBack(n.dir); wayBack != "" {
				remedy = rejoin.RebuiltPrimaryRemedy + " " + wayBack
			}
			n.serveStarting("the node is downloading a copy of the data from the primary. "+remedy, pages)
		},
	})
	return err
}
