package simulation

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/cmd/internal/site/witness"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/testing/pagecache"
)

// The backup knows only one node. A group is added, and every replica of every group is replaced.
func TestAStandbyAndABackupFollowWhileEveryGroupMoves(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 6, oneOrThree(w), 1).withStore(witness.NewMemory()).start()
		n := p.primary.contact()
		n.awaitLayout(threeAmong(p.primary.Nodes))
		n.mustSubmit(http.MethodPut, "/api/cluster/balance", `{"on":false}`)
		p.enableFailover()
		disk, ended := pagecache.New(1), make(chan error, 1)
		following, stopBackup := context.WithCancel(context.Background())
		defer stopBackup()
		w.running.Go(func() { ended <- p.backUp(following, disk, true) })
		n.awaitText("/api/cluster", "backup_age_seconds")

		n.awaitSubmit(http.MethodPost, "/api/groups", `{"total":2}`)
		var loads []*Traffic
		for _, vhost := range p.primary.vhostPerGroup() {
			loads = append(loads, p.startClientsOf(vhost, "orders"))
		}
		replaceEveryReplica(p.primary)
		moved := mustGet[[]api.Group](n, "/api/groups")
		time.Sleep(noticeTime)
		p.awaitProtection()
		p.primary.killNodes()
		p.awaitFailover(failoverBound, loads...)
		report := mustGet[api.Promotion](p.standby.contact(), "/api/link/promotion")
		if report.Kind != "automatic" || !report.NothingCanMissing {
			w.Errorf("the promotion is %+v", report)
		}
		for _, n := range p.standby.Nodes {
			if n.timesLogged("initial snapshot")+n.timesLogged("copy of the data")+n.timesLogged("state=halted") > 0 {
				w.Errorf("%s has needed a snapshot", n.Name)
			}
		}

		// The standby has compared its fingerprints with the primary's entry by entry, and so does the
		// restore. The backup must also contain entries from after the replicas moved.
		stopBackup()
		w.Must("stop the backup", nextFrom(w, "the end of the backup", ended))
		target := w.AddSite("c", 1).Nodes[0]
		restored := restoreOnlyBackup(disk, target)
		if len(restored.Groups) != len(moved) || len(report.Groups) != len(moved) {
			w.Must("count the groups", fmt.Errorf("the restore has %d, and the promotion %d", len(restored.Groups), len(report.Groups)))
		}
		for i, g := range restored.Groups {
			if cut := report.Groups[i]; (g.Index == cut.Position.Index && g.Fingerprint != cut.Fingerprint) || g.Index < moved[i].Applied {
				w.Errorf("group %d is restored to %+v; it had moved at %d, and the standby was cut at %+v", i, g, moved[i].Applied, cut)
			}
		}
		target.Start()
		w.Await("the restored node is ready", func() error { return w.Operator.Ready(target) })
		for _, clients := range loads {
			if _, found, err := target.openClient(clients.vhost.Name).Get("orders-kept", true); !found {
				w.Errorf("the restored node has no message in /%s (error: %v)", clients.vhost.Name, err)
			}
		}
	})
}

// replaceEveryReplica moves each replica of each data group to a node that had none.
func replaceEveryReplica(s *Site) {
	n := s.contact()
	before := n.awaitLayout(threeAmong(s.Nodes))
	others := func(g api.Group) []*Node {
		return slices.DeleteFunc(slices.Clone(s.Nodes), func(n *Node) bool { return slices.Contains(g.Voters, n.Config.NodeID) })
	}
	for k := range 3 {
		for _, g := range before {
			move := fmt.Sprintf(`{"group":%d,"from":%d,"to":%d}`, g.Group, g.Voters[k], others(g)[k].Config.NodeID)
			n.awaitSubmit(http.MethodPost, "/api/cluster/moves", move)
		}
		n.awaitLayout()
	}
	for i, g := range before {
		n.awaitLayout(func(groups []api.Group) error { return threeAmong(others(g))(groups[i : i+1]) })
	}
}

// restoreOnlyBackup restores the backup that the scenario has taken. A second backup in its
// directory would mean that the first could not continue.
func restoreOnlyBackup(disk *pagecache.Disk, target *Node) standby.Restored {
	w := target.world
	ctx := context.Background()
	quiet := slog.New(slog.DiscardHandler)
	place, err := backup.PlaceOptions{Host: platform.Host{FS: disk}, Logger: quiet}.Open(ctx, "/backups")
	w.Must("open the directory", err)
	list, err := backup.List(ctx, place)
	if err != nil || len(list) != 1 {
		w.Errorf("there are %d backups (error: %v)", len(list), err)
	}
	past, _, err := backup.Choose(list, "", time.Time{}, func(_, _ int64) {})
	w.Must("choose the backup", err)
	restored, err := node.Restore(ctx, node.RestoreOptions{Past: past, Options: node.Options{
		Config: target.Config, FS: target.disk, Network: w.Network.Host(target.Name), Version: "simulated", Logger: quiet,
		Fatal: func(err error) { w.Errorf("the restore has a fatal error: %v", err) },
	}})
	w.Must("restore", err)
	return restored
}
