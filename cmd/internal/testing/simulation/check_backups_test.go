package simulation

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/link/wire"
)

const (
	// promisedDelay is the time within which an automatic backup stores a change, and a margin for
	// clocks that drift.
	promisedDelay = 10*time.Second + 100*time.Millisecond
	promisedKeep  = 2
)

// backupPromises checks the promises of the backups in a store, whatever happens to the clusters
// and whichever commands they get. It observes the store and the nodes, and changes neither.
//
//   - Recovery point: while a cluster says that its backup is running, an intact backup has every
//     entry that was committed ten seconds ago.
//   - Retention: the removal of an intact backup leaves promisedKeep intact ones, and one of its cluster.
type backupPromises struct {
	store    *backupStore
	observer *Operator // gives up early, so that a lost node does not hide the others
	ended    context.Context
	stop     func()
	watching sync.WaitGroup
	// always requires the recovery point in every state. It suits faults that leave one primary with
	// its quorums and its store.
	always atomic.Bool
	losing atomic.Int32 // the number of LoseBackupFiles faults

	mu      sync.Mutex
	backups map[string]*storedBackup // by ID
}

// history identifies the logs of a primary. Indexes of different histories are not comparable.
type history struct {
	Cluster    string
	Generation entry.Generation
}

// storedBackup is a backup as the store has received it.
type storedBackup struct {
	history  history
	manifest string            // the key of its manifest; empty before it is written and after its removal
	indexes  map[uint64]uint64 // by group: the last stored entry
	damaged  bool
	accepted bool // a cluster or a command has reported it; a run may discard a backup before that
}

func (b *storedBackup) intact() bool { return b.manifest != "" && !b.damaged }

// commits are the entries that a site had applied at some time.
type commits struct {
	at      time.Time
	history history
	groups  []api.Group
}

// watchPromises begins to check the backups of some sites, and sets the plan's retention. Call it
// before the first backup.
func (s *backupStore) watchPromises(sites ...*Site) *backupPromises {
	transport := &http.Transport{DialContext: s.world.Network.Host("auditor").DialContext}
	p := &backupPromises{store: s, backups: map[string]*storedBackup{}}
	p.observer = &Operator{web: &http.Client{Transport: transport, Timeout: time.Second}}
	ctx, cancel := context.WithCancel(context.Background())
	p.ended = ctx
	p.stop = func() {
		cancel()
		p.watching.Wait()
		transport.CloseIdleConnections()
	}
	s.world.Cleanup(p.stop)
	s.plan.Keep = promisedKeep
	s.promises.Store(p)
	for _, site := range sites {
		p.watch(site)
	}
	return p
}

// watch checks the recovery point of a site, through each of its present nodes in turn.
func (p *backupPromises) watch(site *Site) {
	nodes := slices.Clone(site.Nodes)
	p.watching.Go(func() {
		var seen []commits
		for turn := 0; p.ended.Err() == nil; turn++ {
			var err error
			if seen, err = p.observe(nodes[turn%len(nodes)], seen); err != nil {
				p.store.world.Errorf("site %s breaks the promised recovery point: %v", site.Name, err)
				return
			}
			time.Sleep(time.Second)
		}
	})
}

// observe compares the store with the commits that were seen long enough ago, and returns the
// later ones with those that the node has now.
func (p *backupPromises) observe(n *Node, seen []commits) ([]commits, error) {
	asked := time.Now()
	var status api.BackupStatus
	_ = p.observer.Get(n, backupPath, &status) // a node that does not answer promises nothing
	current, exists := p.accept(status.Backup)
	for len(seen) > 0 && asked.Sub(seen[0].at) > promisedDelay {
		promised := p.always.Load() || (status.State == api.BackupRunning && seen[0].history == current)
		if promised && !p.stored(seen[0]) {
			return nil, fmt.Errorf("no intact backup has the entries that were committed %v ago, and %s reports %q until %v:\n%s",
				asked.Sub(seen[0].at), n.Name, status.State, status.Until, p.compare(seen[0]))
		}
		seen = seen[1:]
	}
	var groups []api.Group
	if exists && p.observer.Get(n, "/api/groups", &groups) == nil {
		groups = slices.DeleteFunc(groups, func(g api.Group) bool { return g.Role == "remote" || defersSyncs(g.Class) })
		seen = append(seen, commits{time.Now(), current, groups})
	}
	return seen, nil
}

// accept records that a backup was reported to the operator, and returns its history.
func (p *backupPromises) accept(id string) (h history, exists bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	b := p.backups[id]
	if b == nil {
		return h, false
	}
	b.accepted = true
	return b.history, true
}

// stored reports whether an intact backup has all the commits.
func (p *backupPromises) stored(c commits) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, b := range p.backups {
		missing := slices.ContainsFunc(c.groups, func(g api.Group) bool { return b.indexes[g.Group] < g.Applied })
		if b.intact() && b.history == c.history && !missing {
			return true
		}
	}
	return false
}

// compare lists the last entry of each group, as committed and in each backup of the same history.
func (p *backupPromises) compare(c commits) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	applied := map[uint64]uint64{}
	for _, g := range c.groups {
		applied[g.Group] = g.Applied
	}
	lines := []string{fmt.Sprint("committed: ", applied)}
	for _, id := range slices.Sorted(maps.Keys(p.backups)) {
		if b := p.backups[id]; b.history == c.history {
			lines = append(lines, fmt.Sprintf("backup %s: %v, intact: %v", id, b.indexes, b.intact()))
		}
	}
	return strings.Join(lines, "\n")
}

// served notes the effect of a request to the store.
func (p *backupPromises) served(r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch r.Method {
	case http.MethodPut:
		p.noteFile(strings.TrimPrefix(r.URL.Path, "/"+storeBucket+"/"))
	case http.MethodPost, http.MethodDelete:
		p.checkRemovals()
	}
}

// noteFile reads the manifest or the header of the log file with this key.
func (p *backupPromises) noteFile(key string) {
	id, name, inBackup := strings.Cut(strings.TrimPrefix(key, storePrefix), "/")
	isManifest := strings.HasPrefix(name, "manifest-")
	if !inBackup || (!isManifest && !strings.HasPrefix(name, "0")) {
		return
	}
	file, err := p.store.memory.GetObject(storeBucket, key, nil)
	if err != nil { // the write has failed
		return
	}
	defer file.Contents.Close()
	var content struct {
		Seed wire.Seed
		At   []wire.Position
	}
	if err := json.NewDecoder(file.Contents).Decode(&content); err != nil {
		p.store.world.Errorf("the backup's file %s is invalid: %v", key, err)
	}
	if p.backups[id] == nil {
		p.backups[id] = &storedBackup{indexes: map[uint64]uint64{}}
	}
	b := p.backups[id]
	for _, at := range content.At {
		b.indexes[at.Group] = max(b.indexes[at.Group], at.Index)
	}
	if !isManifest {
		return
	}
	b.manifest = key
	b.history = history{content.Seed.Cluster, content.Seed.Generation}
	if p.losing.Load() > 0 {
		p.store.world.Eventf("the store loses a snapshot of backup %s", id)
		_, _ = p.store.memory.DeleteObject(storeBucket, storePrefix+id+"/snapshot-0") // the bucket exists
		b.damaged = true
	}
}

// checkRemovals checks the retention if the manifest of an intact backup has disappeared.
func (p *backupPromises) checkRemovals() {
	for id, b := range p.backups {
		if _, err := p.store.memory.HeadObject(storeBucket, b.manifest); b.manifest == "" || err == nil {
			continue
		}
		b.manifest = ""
		left, own := 0, false
		for _, other := range p.backups {
			if other.intact() {
				left++
				own = own || other.history.Cluster == b.history.Cluster
			}
		}
		if b.accepted && !b.damaged && (left < promisedKeep || !own) {
			p.store.world.Errorf("the intact backup %s was removed; intact ones left: %d, one of its cluster: %v", id, left, own)
		}
	}
}

// runBackup is the command "backup run --keep" at a node, with the store as its destination.
func (p *backupPromises) runBackup(n *Node) error {
	r, err := http.NewRequest(http.MethodPost, n.AdminURL()+backupPath+"/download", strings.NewReader(`{"unencrypted":true}`))
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", "application/json")
	r.SetBasicAuth(user, password)
	response, archive, err := adminclient.Send(n.world.Operator.web, r)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", response.Status, archive)
	}
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	o := backup.RunOptions{To: p.store.Place, Keep: promisedKeep, Logger: slog.New(slog.DiscardHandler)}
	b, err := backup.Receive(ctx, o, bytes.NewReader(archive))
	if err == nil {
		p.accept(b.ID)
	}
	return err
}

// LoseBackupFiles is the fault of a store that loses a snapshot of each new backup. The problem
// backup-unverified then lasts until removeDamaged and "backup set".
func (p *backupPromises) LoseBackupFiles(w *World, _ *rand.Rand) (end func()) {
	w.Eventf("the store of the backups begins to lose files")
	p.losing.Add(1)
	return func() { p.losing.Add(-1) }
}

// StallBackupStore is the fault of a store that delays every request until the fault ends.
func (p *backupPromises) StallBackupStore(w *World, _ *rand.Rand) (end func()) {
	w.Eventf("the store of the backups stalls")
	p.store.stalls.Add(1)
	return func() { p.store.stalls.Add(-1) }
}

// removeDamaged removes the damaged backups, as the remedy of backup-unverified says.
func (p *backupPromises) removeDamaged() error {
	files, err := p.store.List(context.Background())
	if err != nil {
		return err
	}
	var names []string
	p.mu.Lock()
	for _, f := range files {
		if id, _, _ := strings.Cut(f.Name, "/"); p.backups[id] != nil && p.backups[id].damaged {
			names = append(names, f.Name)
		}
	}
	p.mu.Unlock()
	return p.store.Remove(context.Background(), names...)
}

// Finish ends the observation, and verifies the backups that the checks have counted as intact.
func (p *backupPromises) Finish() {
	p.stop()
	p.store.world.Await("the undamaged backups pass their verification", func() error {
		list, err := backup.List(context.Background(), p.store.Place)
		for _, b := range list {
			if !p.isIntact(b.ID) {
				continue
			}
			faults, err := backup.Verify(context.Background(), b, func(_, _ int64) {})
			if err != nil || b.State != backup.Whole || len(faults) > 0 {
				return fmt.Errorf("backup %s is %s, and has the faults %v (error: %v)", b.ID, b.State, faults, err)
			}
		}
		return err
	})
}

func (p *backupPromises) isIntact(id string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.backups[id] != nil && p.backups[id].intact()
}
