package simulation

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
)

// storeFor has four messages a second confirmed in the queue "work", for some time.
func (c scriptedClient) storeFor(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(250 * time.Millisecond) {
		c.store("work", "a job")
	}
}

// startBackedUp starts a cluster with watched automatic backups, and connects a client to its last
// node.
func startBackedUp(w *World, nodes int) (*Site, *backupPromises, scriptedClient) {
	site := w.addSiteOfGroups("a", nodes, 1)
	site.Start()
	w.AwaitReady()
	promises := addBackupStore(w).watchPromises(site)
	promises.store.setAt(site.contact())
	c := site.Nodes[nodes-1].openClient("")
	c.declare("classic", "work")
	return site, promises, c
}

func TestEveryChangeIsBackedUpInTimeWhileTheBackupsNodeChanges(t *testing.T) {
	Run(t, 2, func(w *World) {
		site, promises, c := startBackedUp(w, 3)
		promises.always.Store(true)
		random := w.Random("changes")
		for round := range 6 {
			runner := site.Nodes[round%2]
			w.Await(runner.Name+" takes the backups", func() error {
				return w.Operator.Call(runner, http.MethodPost, "/api/cluster/transfer-leader", api.Transfer{ID: runner.Config.NodeID}, nil)
			})
			c.storeFor(Between(random, 3*time.Second, 7*time.Second))
			if end := []func(){nil, runner.Kill, runner.PowerOff}[round%3]; end != nil {
				end()
				c.storeFor(Between(random, 3*time.Second, 7*time.Second))
				// Nodes that tick at the same instant can split a vote, and the longer election would close the client.
				const tick = 100 * time.Millisecond
				time.Sleep(time.Until(time.Now().Truncate(tick).Add(tick + tick/4*time.Duration(runner.Config.NodeID))))
				runner.Start()
				w.AwaitReady()
			}
		}
		c.storeFor(promisedDelay)
		promises.Finish()
		promises.store.wantIntact(1)
	})
}

func TestABackupThatIsLateSaysSo(t *testing.T) {
	Run(t, 1, func(w *World) {
		site, promises, c := startBackedUp(w, 1)
		n := site.contact()
		time.Sleep(3 * promisedDelay)
		if status := mustGet[api.BackupStatus](n, backupPath); status.State != api.BackupRunning {
			w.Errorf("the backup of an idle cluster has the status %+v", status)
		}
		end := promises.StallBackupStore(w, nil)
		c.storeFor(promisedDelay + 3*time.Second)
		w.Must("the problems report the delay", n.shows("/api/problems", true, "The automatic backup is overdue"))
		end()
		n.storeBackedUp()
		promises.Finish()
	})
}

func TestSingleAndAutomaticBackupsShareTheirRetention(t *testing.T) {
	Run(t, 1, func(w *World) {
		site, promises, c := startBackedUp(w, 1)
		n := site.contact()
		first := mustGet[api.BackupStatus](n, backupPath).Backup
		for range promisedKeep {
			c.storeFor(time.Second)
			w.Must("take a single backup", promises.runBackup(n))
		}
		end := promises.LoseBackupFiles(w, nil)
		if err := promises.runBackup(n); err == nil || !strings.Contains(err.Error(), "no backup was taken") {
			w.Errorf("a run whose backup is damaged returns %v", err)
		}
		files, err := promises.store.List(context.Background())
		w.Must("list the files", err)
		manifest := slices.IndexFunc(files, func(f backup.File) bool { return strings.HasPrefix(f.Name, first+"/manifest") })
		if manifest < 0 {
			w.Must("keep the continuous backup", errors.New("single backups have replaced it"))
		}
		w.Must("remove the continuous backup", promises.store.Remove(context.Background(), files[manifest].Name))
		c.storeFor(2 * promisedDelay) // the node notices that its backup is gone, and its next ones are damaged
		n.awaitText("/api/problems", api.ProblemBackupUnverified)
		end()
		c.storeFor(time.Second)
		w.Must("take a single backup", promises.runBackup(n))
		w.Must("remove the damaged backups", promises.removeDamaged())
		if status := promises.store.setAt(n); status.Backup == first || len(status.Damaged) > 0 {
			w.Errorf("the status is %+v", status)
		}
		c.storeFor(2 * promisedDelay)
		promises.Finish()
	})
}
