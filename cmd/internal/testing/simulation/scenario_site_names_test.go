package simulation

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

func TestSitesKeepTheirNamesThroughARejoin(t *testing.T) {
	Run(t, 1, func(w *World) {
		ProtectedPair(1, func(w *World, primary, standby *Site) {
			primary.Nodes[0].Config.SiteName = "london"
			standby.Nodes[0].Config.SiteName = "paris"
			ByToken(w, primary, standby)
		})(w)
		london, paris := w.Sites[0].Nodes[0], w.Sites[1].Nodes[0]
		awaitNames := func(n, other *Node) {
			w.Await(n.Name+" names both sites", func() error {
				var s api.Status
				err := w.Operator.Get(n, "/api/status", &s)
				if s.Site != n.Config.SiteName || len(s.Replication) != 1 || s.Replication[0].Site != other.Config.SiteName {
					return fmt.Errorf("it is %q, and replicates with %+v (%v)", s.Site, s.Replication, err)
				}
				return nil
			})
		}
		awaitNames(london, paris)
		awaitNames(paris, london)
		paris.awaitText("/api/link/plan", `"planned":true`)
		paris.awaitText("/api/link/plan", `"source":"london"`)
		paris.mustSubmit(http.MethodPost, "/api/link/switchover", "{}")
		w.AwaitPair()
		awaitNames(london, paris)
		awaitNames(paris, london)
		london.awaitText("/api/link/plan", `"source":"paris"`)
	})
}
