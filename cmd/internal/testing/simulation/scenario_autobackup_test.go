package simulation

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/internal/atrest"
)

// wantIntact checks the number of stored backups, verifies them, and returns the newest.
func (s *backupStore) wantIntact(count int) *backup.Backup {
	s.world.t.Helper()
	list, err := backup.List(context.Background(), s.Place)
	if err != nil || len(list) != count {
		s.world.Must("list the backups", fmt.Errorf("there are %d, want %d (error: %v)", len(list), count, err))
	}
	for _, b := range list {
		if faults, err := backup.Verify(context.Background(), b, func(_, _ int64) {}); err != nil || len(faults) > 0 {
			s.world.Errorf("backup %s has the faults %v (error: %v)", b.ID, faults, err)
		}
	}
	return list[count-1]
}

// storeBackedUp publishes ten messages, and waits until the automatic backup has them.
func (n *Node) storeBackedUp() {
	n.world.Await("the node admits clients", n.admitsClient)
	n.storeWork(10)
	stored := time.Now()
	n.awaitBackup("the backup has the messages", func(s api.BackupStatus) bool {
		return !s.Until.Before(stored.Truncate(time.Millisecond))
	})
}

func TestAnAutomaticBackupSurvivesItsNodeAndAFailover(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 3, 1, 1).withMemoryStore().start().protect()
		store := addBackupStore(w)
		store.watchPromises(w.Sites...)
		store.setAt(p.primary.contact())
		p.standby.contact().awaitText(backupPath, `"state":"standby"`)
		p.standby.contact().mustRefuse(http.MethodDelete, backupPath, "", "primary")

		runner := p.primary.awaitLeaderOf(0)
		runner.Kill()
		runner.neighbour().storeBackedUp()
		runner.Start()
		w.AwaitReady()
		p.awaitCaughtUp()

		runner = p.primary.awaitLeaderOf(0) // it loses its peers, and still reaches the store
		heal := dropTraffic(w, Names([]*Node{runner.neighbour(), runner.neighbour().neighbour()}), []string{runner.Name})
		time.Sleep(5 * time.Second)
		runner.neighbour().storeBackedUp()
		heal()
		store.wantIntact(1) // each successor has resumed the backup

		w.AwaitProtected(p.primary)
		p.primary.killNodes()
		p.standby.contact().storeBackedUp()
		restored := w.startRestored("restored", store.wantIntact(2))
		defer restored.Stop()
		restored.awaitText("/api/queues/%2F/work", `"messages":30,`)
		restored.awaitText("/api/problems", "Automatic backups are paused")
		store.wantIntact(2) // the restored copy has written nothing
	})
}

func TestAWrongBackupDestinationIsRefusedAndChangesNothing(t *testing.T) {
	nodetest.WithoutAWS(t)
	t.Setenv("AWS_ENDPOINT_URL", "http://store:9000")
	Run(t, 1, func(w *World) {
		site := w.addSiteOfGroups("a", 3, 1)
		site.keyFile = filepath.Join(t.TempDir(), "keys")
		w.Must("write the key", site.writeKeys(atrest.NewKey()))
		for _, n := range site.Nodes {
			n.Config.EncryptionKeyFile = site.keyFile
			w.Must("make a directory", n.disk.MkdirAll("/local", 0o700))
		}
		site.Start()
		w.AwaitReady()
		n := site.contact()
		public, private, err := backup.GenerateKey()
		w.Must("generate a key", err)
		store := addBackupStore(w)
		store.plan.BackupEncryption = api.BackupEncryption{EncryptTo: []string{public}}
		before := store.setAt(n)
		refuse := func(change, reason string) {
			plan := store.plan
			plan.EncryptTo = []string{public}
			w.Must("change the plan", json.Unmarshal([]byte(change), &plan))
			if !backup.InS3(plan.To) {
				plan.S3 = api.BackupStore{}
			}
			text := fmt.Sprint(w.Operator.Call(n, http.MethodPut, backupPath, plan, nil))
			if !strings.Contains(text, reason) || strings.Contains(text, storeSecret) || strings.Contains(text, private) {
				w.Errorf("%s returns %s, want %q and no secret", change, text, reason)
			}
		}
		refuse(`{"to":"relative"}`, "absolute path")
		refuse(`{"to":"/missing"}`, "does not exist")
		refuse(`{"to":"/local"}`, "not the same storage on all nodes")
		refuse(`{"to":"`+n.Config.Data+`"}`, "inside the data directory")
		refuse(`{"to":"s3://missing"}`, "does not exist")
		refuse(`{"to":"s3://a:`+storeSecret+`@backups"}`, "takes no credentials")
		refuse(`{"s3":{"endpoint":"http://a:`+storeSecret+`@store:9000"}}`, "must have the form")
		refuse(`{"s3":{"endpoint":"http://store:1"}}`, "cannot use the destination")
		refuse(`{"s3":{"access_key":"","secret_key":""}}`, "needs --s3-credentials-file")
		refuse(`{"s3":{"access_key":"","secret_key":"","endpoint":""}}`, "no S3 credentials")
		refuse(`{"s3":{"ca":"text"}}`, "PEM certificate")
		refuse(`{"keep":-1}`, "--keep")
		refuse(`{"every_seconds":1}`, "between 10m and 366d")
		n.mustRefuse(http.MethodPut, backupPath, `{"to":"/local","encrypt_to":[]}`, "would be unencrypted") // a plan omits an empty list
		refuse(`{"encrypt_to":["`+private+`"]}`, "a private key was given")
		refuse(`{"encrypt_to":["/missing"]}`, "not an age public key")
		for _, method := range []string{http.MethodPut, http.MethodGet, http.MethodPost} { // POST deletes
			store.refused.Store(method)
			refuse(`{}`, "cannot use the destination")
		}
		store.refused.Store("")
		n.mustRefuse(http.MethodPost, backupPath+"/download", "{}", "would be unencrypted")
		n.awaitBackup("the plan is unchanged", func(s api.BackupStatus) bool { return s.Verified.Equal(before.Verified) })
		if !store.wantIntact(1).Locked() {
			w.Errorf("the backup is not encrypted")
		}

		n.awaitText("/api/audit", "backup_set")
		for _, path := range []string{backupPath, "/api/definitions", "/api/global-parameters", "/api/audit", "/api/status", "/metrics"} {
			if _, body, err := n.getText(path); err != nil || strings.Contains(body, storeSecret) || n.timesLogged(storeSecret) > 0 {
				w.Errorf("%s or the log shows the S3 keys (error: %v)", path, err)
			}
		}
		n.mustSubmit(http.MethodDelete, backupPath, "")
		for _, n := range site.Nodes {
			n.awaitText("/api/link", `"holds":[]`)
		}
	})
}

func TestAutomaticBackupsReportFaultsAndKeepTheirSchedule(t *testing.T) {
	const metric = "understudy_backup_verified_timestamp_seconds"
	Run(t, 1, func(w *World) {
		site := w.addSiteOfGroups("a", 1, 1)
		site.Start()
		w.AwaitReady()
		n := site.contact()
		store := addBackupStore(w)
		store.plan.Keep = 2
		store.plan.VerifyEverySeconds = 600
		first := store.setAt(n).Backup

		store.refused.Store(http.MethodPut)
		n.storeWork(1)
		n.awaitText("/api/problems", "The automatic backup fails")
		store.refused.Store("")
		n.storeBackedUp()

		w.Must("damage the backup", store.Remove(context.Background(), first+"/snapshot-0"))
		time.Sleep(10 * time.Minute)
		n.awaitText("/api/problems", api.ProblemBackupUnverified)
		second := n.awaitBackup("the backup is replaced", func(s api.BackupStatus) bool { return s.Backup != first }).Backup
		if n.samples()[metric] != 0 {
			w.Errorf("the metric hides the damaged backup")
		}

		store.plan.PointInTime = false
		store.plan.EverySeconds = 600
		if store.setAt(n).Backup != second {
			w.Errorf("a change of the schedule has begun a new backup")
		}
		time.Sleep(10 * time.Minute)
		n.awaitBackup("the oldest backup is pruned", func(s api.BackupStatus) bool { return s.Backup != second && len(s.Damaged) == 0 })
		store.wantIntact(2)
		if n.samples()[metric] == 0 {
			w.Errorf("the metric shows no verification")
		}

		third := store.wantIntact(2).ID
		w.Must("damage the backup", store.Remove(context.Background(), third+"/snapshot-0"))
		if store.setAt(n).Backup == third { // a new plan verifies all backups
			w.Errorf("the damaged backup is not replaced")
		}
		if list, err := backup.List(context.Background(), store.Place); err != nil || list[0].ID != second {
			w.Errorf("an intact backup was pruned in place of a damaged one (error: %v)", err)
		}
	})
}

func TestAnUnreadableOlderBackupStopsNoAutomaticOne(t *testing.T) {
	Run(t, 1, func(w *World) {
		site := w.addSiteOfGroups("a", 1, 1)
		site.Start()
		w.AwaitReady()
		n := site.contact()
		store := addBackupStore(w)
		store.plan.PointInTime = false
		store.plan.EverySeconds = 600
		first := store.setAt(n).Backup
		time.Sleep(10 * time.Minute)
		n.awaitBackup("a second backup is verified", func(s api.BackupStatus) bool { return s.Backup != first })
		for _, files := range []string{first + "/snapshot-", first + "/"} {
			store.archived.Store(files)
			before := store.setAt(n).Backup // a new plan verifies all backups
			time.Sleep(10 * time.Minute)
			n.awaitBackup("a further backup is verified", func(s api.BackupStatus) bool { return s.Backup != before })
		}
		n.awaitText("/api/problems", backup.CannotRead)
		store.archived.Store("")
		time.Sleep(6 * time.Minute)
		n.awaitBackup("the first backup is intact again", func(s api.BackupStatus) bool { return len(s.Damaged) == 0 })
	})
}
