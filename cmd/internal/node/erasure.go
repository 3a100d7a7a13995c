package node

import (
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/site/erasure"
	"github.com/understudy-mq/understudy/cmd/internal/site/roster"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
)

// connectedSeconds is the silence after which an erasure reports a standby as unreachable.
const connectedSeconds = 15

func (n *Node) openErasure() error {
	n.erasure = erasure.New(erasure.Options{
		Groups:       n.groups,
		Store:        n.store,
		Dir:          n.dir,
		Audit:        n.audit.Keep,
		Sites:        n.sitesToErase,
		CallPrimary:  n.site.CallPrimary,
		RemoveFormer: n.rejoin.RemoveFormer,
		Backups:      n.backups.ListBefore,
	})
	return nil
}

// sitesToErase returns the listed sites, and the standbys that are not listed yet.
func (n *Node) sitesToErase() (sites []erasure.Site) {
	listed := n.site.Sites()
	for _, s := range listed.Sites {
		sites = append(sites, erasure.Site{Cluster: s.Cluster, Name: s.Name, ReadOnly: s.ReadOnly})
	}
	standbys := n.site.StandbyPositions()
	for _, h := range n.groups.Node().Holds() {
		at := slices.IndexFunc(sites, func(s erasure.Site) bool { return standby.ReaderName(s.Cluster) == h.Name })
		connected := h.Silent < connectedSeconds
		if at >= 0 {
			sites[at].Connected = connected
		} else if cluster := roster.ClusterOf(h.Name); standbys[h.Name] != nil && !listed.Replaced(cluster, nil) {
			sites = append(sites, erasure.Site{Cluster: cluster, Connected: connected})
		}
	}
	return sites
}
