package simulation

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
	"github.com/understudy-mq/understudy/internal/platform"
)

const (
	backupPath  = "/api/backup"
	storeBucket = "backups"
	storePrefix = "mq/"
	storeSecret = "a-secret-of-the-store"
)

// backupStore is an S3 store on the simulated network.
type backupStore struct {
	backup.Place
	world    *World
	plan     api.BackupPlan // a plan that writes to the store
	refused  atomic.Value   // the HTTP method that the store refuses
	archived atomic.Value   // a part of the names of the files that it does not hand out
	stalls   atomic.Int32   // the number of StallBackupStore faults
	memory   *s3mem.Backend

	promises atomic.Pointer[backupPromises] // nil until watchPromises
}

func addBackupStore(w *World) *backupStore {
	s := &backupStore{world: w, plan: api.DefaultBackupPlan(), memory: s3mem.New()}
	w.Must("create the bucket", s.memory.CreateBucket(storeBucket))
	server := gofakes3.New(s.memory).Server()
	w.Serve("store", ":9000", http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body) // the store must not wait for the network while it holds a lock
		for s.stalls.Load() > 0 && r.Context().Err() == nil {
			time.Sleep(pollInterval)
		}
		archived, _ := s.archived.Load().(string)
		if err != nil || s.refused.Load() == r.Method || (archived != "" && strings.Contains(r.URL.Path, archived)) {
			out.WriteHeader(http.StatusForbidden)
			return
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		server.ServeHTTP(out, r)
		if p := s.promises.Load(); p != nil {
			p.served(r)
		}
	}))
	access := api.BackupStore{Endpoint: "http://store:9000", Region: "us-east-1", AccessKey: storeSecret, SecretKey: storeSecret}
	s.plan.To = "s3://backups/mq"
	s.plan.S3 = access
	s.plan.Unencrypted = true
	var err error
	s.Place, err = backup.PlaceOptions{
		Host:     platform.Host{Network: w.Network.Host("auditor")},
		Endpoint: access.Endpoint, Region: access.Region, AccessKey: storeSecret, SecretKey: storeSecret,
	}.Open(context.Background(), s.plan.To)
	w.Must("open the bucket", err)
	return s
}

// setAt sets the plan, and waits for a verified backup.
func (s *backupStore) setAt(n *Node) api.BackupStatus {
	s.world.Await("the plan is set", func() error { return s.world.Operator.Call(n, http.MethodPut, backupPath, s.plan, nil) })
	return n.awaitBackup("a backup is verified", func(api.BackupStatus) bool { return true })
}

// awaitBackup waits until the automatic backup is running and meets a condition.
func (n *Node) awaitBackup(goal string, holds func(api.BackupStatus) bool) (status api.BackupStatus) {
	n.world.t.Helper()
	n.world.Await(goal, func() error {
		status = api.BackupStatus{}
		if err := n.world.Operator.Get(n, backupPath, &status); err != nil || status.State != api.BackupRunning || !holds(status) {
			return fmt.Errorf("the status is %+v (error: %v)", status, err)
		}
		return nil
	})
	return status
}

// AutomaticBackup is the workload of "backup set", with the clients and checks of FollowingBackup,
// and those of backupPromises.
func AutomaticBackup(w *World) Clients {
	s := addBackupStore(w)
	s.watchPromises(w.Sites[0])
	s.setAt(w.Sites[0].contact())
	return &backedUp{Traffic: queuesIn(w, addVhost(w, "archived", placementRule{}, api.NewVhost{})), place: s.Place}
}
