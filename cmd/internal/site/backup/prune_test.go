package backup

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

var retentionSeeds = flag.Uint64("retention-seeds", 3, "number of seeds of TestEveryRunLeavesTheNewestIntactBackups")

// volume is a directory that can fail. It remembers what each file should contain, and so knows
// which backups are intact without Verify.
type volume struct {
	Place

	mu          sync.Mutex
	files       map[string][]byte // the backups' files as they were offered, including removed ones
	damages     string            // a text in the names of the new files that get a wrong byte
	failedReads int               // the number of reads of snapshots that are still to fail
	lost        []string          // the backups that were intact when their manifest was removed
}

func newVolume(p Place) *volume { return &volume{Place: p, files: map[string][]byte{}} }

func (v *volume) fail(damages string, reads int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.damages = damages
	v.failedReads = reads
}

func (v *volume) Put(ctx context.Context, name string, from io.Reader, size int64) error {
	content, err := io.ReadAll(from)
	if err != nil {
		return err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if !strings.Contains(name, notePrefix) {
		v.files[name] = bytes.Clone(content)
	}
	if v.damages != "" && strings.Contains(name, v.damages) {
		content[len(content)/2]++
	}
	return v.Place.Put(ctx, name, bytes.NewReader(content), size)
}

func (v *volume) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.failedReads > 0 && strings.Contains(name, "/snapshot-") {
		v.failedReads--
		return nil, errors.New("input/output error")
	}
	return v.Place.Open(ctx, name)
}

func (v *volume) Remove(ctx context.Context, names ...string) error {
	for _, name := range names {
		if id, _, manifest := strings.Cut(name, "/"+manifestName); manifest && slices.Contains(v.intact(), id) {
			v.lost = append(v.lost, id)
		}
	}
	return v.Place.Remove(ctx, names...)
}

// intact returns the IDs of the complete backups whose files are all unchanged, oldest first.
func (v *volume) intact() (ids []string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	changed := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(v.files)) {
		id, file, _ := strings.Cut(name, "/")
		stored, _ := os.ReadFile(filepath.Join(v.String(), name))
		changed[id] = changed[id] || !bytes.Equal(stored, v.files[name])
		if strings.HasPrefix(file, manifestName) {
			ids = append(ids, id)
		}
	}
	return slices.DeleteFunc(ids, func(id string) bool { return changed[id] })
}

// damage changes a byte of a stored file.
func damage(t *testing.T, p Place, name string) {
	t.Helper()
	path := filepath.Join(p.String(), name)
	content, err := os.ReadFile(path)
	if err == nil {
		content[len(content)/2]++
		err = os.WriteFile(path, content, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// damageAny changes a file of a stored backup, or removes a snapshot or a log file that is not the
// last. Nothing shows that a backup has lost its last log file.
func damageAny(t *testing.T, p Place, random *rand.Rand) {
	all := slices.DeleteFunc(list(t, p), func(b *Backup) bool { return !b.usable() })
	if len(all) == 0 {
		return
	}
	b := all[random.IntN(len(all))]
	last := b.pieces[len(b.pieces)-1].Name
	names := []string{snapshotName(b.ID, 0), b.manifestFile, last, b.pieces[random.IntN(len(b.pieces))].Name}
	name := names[random.IntN(len(names))]
	t.Logf("%s is damaged", name)
	if _, err := os.Stat(filepath.Join(p.String(), name)); err != nil {
		return
	}
	if name == last || name == b.manifestFile || random.IntN(2) == 0 {
		damage(t, p, name)
	} else if err := os.Remove(filepath.Join(p.String(), name)); err != nil {
		t.Fatal(err)
	}
}

// runs are the ways to take a backup and prune. change commits something to the cluster.
var runs = map[string]func(t *testing.T, o RunOptions, change func()) error{
	"link": func(t *testing.T, o RunOptions, _ func()) error {
		_, err := Run(t.Context(), o)
		return err
	},
	"download": func(t *testing.T, o RunOptions, _ func()) error {
		var sent bytes.Buffer
		if err := Send(t.Context(), o, &sent); err != nil {
			t.Fatal(err)
		}
		_, err := Receive(t.Context(), o, &sent)
		return err
	},
	"continuous": func(t *testing.T, o RunOptions, change func()) error {
		defer follow(t, o)()
		for range 3 {
			time.Sleep(2 * time.Second)
			change()
		}
		return nil
	},
	"automatic": func(t *testing.T, o RunOptions, _ func()) error {
		keep := o.Keep
		o.Keep = 0
		o.SkipVerify = true
		id := take(t, o).ID
		all := list(t, o.To)
		Prune(t.Context(), all, all[slices.IndexFunc(all, func(b *Backup) bool { return b.ID == id })], keep, 0, o.Logger)
		return nil
	},
}

func TestEveryRunLeavesTheNewestIntactBackups(t *testing.T) {
	for seed := range *retentionSeeds {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			nodetest.Simulate(t, func(t *testing.T) { runAndDamage(t, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func runAndDamage(t *testing.T, random *rand.Rand) {
	c, o := source(t)
	c.Groups = 1
	client := nodetest.Dial(t, start(t, c))
	change := func() { nodetest.Send(t, client, "work", "a job") }
	v := newVolume(o.To)
	o.To = v
	o.Pace.Poll = 500 * time.Millisecond
	o.Pace.Again = time.Second
	keys, _ := keyPair(t)
	for range 16 {
		time.Sleep(time.Second) // IDs are ordered by the second
		change()
		way := slices.Sorted(maps.Keys(runs))[random.IntN(len(runs))]
		damages := []string{"", "", "", "", "/snapshot-", pieceEnd}[random.IntN(6)]
		failedReads := []int{0, 0, 0, 1, 1000}[random.IntN(5)]
		o.Keep = 1 + random.IntN(3)
		o.EncryptTo = []Recipients{{}, keys}[random.IntN(2)]
		t.Logf("a %s run keeps %d; the volume damages %q and fails %d reads", way, o.Keep, damages, failedReads)
		v.fail(damages, failedReads)
		v.lost = nil
		err := runs[way](t, o, change)
		v.fail("", 0)

		left := v.intact()
		for _, id := range v.lost {
			later := len(slices.DeleteFunc(slices.Clone(left), func(other string) bool { return other < id }))
			if later < o.Keep && (err == nil || id < slices.Max(append(left, ""))) { // a run that fails removes its own backup
				t.Fatalf("the intact backup %s was removed, and these are left: %v", id, left)
			}
		}
		ofKind := len(slices.DeleteFunc(list(t, v), func(b *Backup) bool { // the other kind has its own retention
			return !slices.Contains(left, b.ID) || b.continuous() != (way == "continuous")
		}))
		switch single := way == "link" || way == "download"; {
		case single && damages != "" && failedReads <= 1 && err == nil:
			t.Fatal("the run reports a damaged backup as taken")
		case damages == "" && (failedReads <= 1 || way == "link") && err != nil:
			t.Fatalf("the run fails although its backup is intact: %v", err)
		case damages == "" && failedReads == 0 && (len(left) == 0 || (ofKind > o.Keep && way != "continuous") || ofKind > o.Keep+1):
			t.Fatalf("the intact backups are %v", left)
		}
		for range random.IntN(2) {
			damageAny(t, v, random)
		}
		wantListed(t, v, random.IntN(4) == 0)
	}
}

// wantListed checks that every intact backup is listed as whole. With check it first verifies all
// backups, after which no other one may be.
func wantListed(t *testing.T, v *volume, check bool) {
	if check {
		for _, b := range list(t, v) {
			if _, err := b.Check(t.Context(), func(int64, int64) {}); err != nil {
				t.Fatal(err)
			}
		}
	}
	intact := v.intact()
	for _, b := range list(t, v) {
		if want := slices.Contains(intact, b.ID); want != (b.State == Whole) && (want || check) {
			t.Fatalf("backup %s is listed as %s (%s), and the intact ones are %v", b.ID, b.State, b.Fault, intact)
		}
	}
}

func TestAContinuousBackupReplacesADamagedOneAndKeepsTheOlder(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, o := source(t)
		start(t, c)
		v := newVolume(o.To)
		o.To = v
		o.Keep = 1
		o.Pace.Poll = time.Second
		o.Pace.Again = 10 * time.Second
		good := take(t, o)
		v.fail("/snapshot-", 0)
		o.Previous = func() *Backup { return nil }
		follow(t, o)
		time.Sleep(5 * o.Pace.Again)
		var states []State
		for _, b := range list(t, v) {
			states = append(states, b.State)
		}
		if !slices.Equal(states, []State{Whole, Damaged, Damaged}) || v.intact()[0] != good.ID {
			t.Fatalf("the backups are %v, and %v are intact", states, v.intact())
		}
		v.fail("", 0)
		time.Sleep(3 * o.Pace.Again)
		if left := list(t, v); len(left) != 1 || left[0].ID == good.ID || left[0].State != Whole {
			t.Errorf("%d backups are left, and %v are intact", len(left), v.intact())
		}
	})
}

func TestADamagedLogFileShortensABackupUntilItIsRepaired(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, o := source(t)
		o.Pace.Mark = time.Second
		client := nodetest.Dial(t, start(t, c))
		v := newVolume(o.To)
		o.To = v
		end := follow(t, o)
		reaches(t, v)
		nodetest.Send(t, client, "work", "1")
		reaches(t, v)
		time.Sleep(2 * time.Second)
		end()
		whole := list(t, v)[0]
		last := whole.pieces[len(whole.pieces)-1].Name
		damage(t, v, last)
		wantListed(t, v, true)
		b := list(t, v)[0]
		if b.State != Short || !b.Until.Equal(whole.pieces[len(whole.pieces)-2].until) || !strings.Contains(b.Fault, last) {
			t.Errorf("the backup is %s until %v: %s", b.State, b.Until, b.Fault)
		}
		_, err := restored(t, v, time.Time{}, nodetest.Settings(t, 1))
		if err == nil || !strings.Contains(err.Error(), "--at "+moment(b.Until)) {
			t.Errorf("a restore of everything returns %v", err)
		}
		wantRestored(t, v, b.Until, "1")
		if err := os.WriteFile(filepath.Join(v.String(), last), v.files[last], 0o600); err != nil {
			t.Fatal(err)
		}
		wantListed(t, v, true)
	})
}

// pruned returns the IDs of the backups that the run of one of them would remove. Those whose ID
// ends in "!" are damaged, which only reading them shows.
func pruned(list []*Backup, current string, keep int) string {
	var ids []string
	i := slices.IndexFunc(list, func(b *Backup) bool { return b.ID == current })
	for _, b := range surplus(list, list[i], keep, func(b *Backup) bool { return !strings.HasSuffix(b.ID, "!") }) {
		ids = append(ids, b.ID)
	}
	return strings.Join(ids, " ")
}

func TestClustersThatShareADestinationKeepEachOthersBackups(t *testing.T) {
	const day = 24
	old := []*Backup{made("a1", "a", "", 1, 2), made("z1", "z", "", 1, 2), made("a2", "a", "", 2, 3), made("a3!", "a", "", 3, 4)}
	for _, x := range []struct {
		name    string
		more    []*Backup
		current string
		keep    int
		want    string
	}{
		{"one cluster", nil, "a3!", 1, "a1"},
		{"a failover", []*Backup{made("b1", "b", "a", 5, 6), made("b2", "b", "a", 7, 8)}, "b2", 1, "b1 a1"},
		{"a failover, in one series", []*Backup{made("b1", "b", "a", 5, 6)}, "b1", 3, ""},
		{"a failover long ago", []*Backup{made("b1", "b", "a", 5, 6), made("b2", "b", "a", 9*day, 9*day)}, "b2", 2, "a3! a2 a1"},
		{"a copy beside its original", []*Backup{made("r1", "r", "a", 5, 6), made("a4", "a", "", 6, 9), made("r2", "r", "a", 7, 8)},
			"r2", 1, "r1"},
		{"a copy beside a new primary", []*Backup{made("b1", "b", "a", 5, 9), made("r1", "r", "a", 6, 7), made("r2", "r", "a", 7, 8)},
			"r2", 2, "a1"},
		{"a copy beside a weekly backup", []*Backup{made("b1", "b", "a", 5, 5), made("r1", "r", "a", 7*day, 7*day)}, "r1", 1, "a1"},
		{"a later run has finished first", []*Backup{made("a4", "a", "", 5, 5), made("a5", "a", "", 6, 6)}, "a4", 1, "a3! a2 a1"},
	} {
		if got := pruned(slices.Concat(old, x.more), x.current, x.keep); got != x.want {
			t.Errorf("%s: %q are removed, want %q", x.name, got, x.want)
		}
	}
}

func TestOnlyAbandonedUnfinishedBackupsAreRemoved(t *testing.T) {
	now := time.Date(2027, 3, 3, 0, 0, 0, 0, time.UTC)
	written := func(id string, state State, age time.Duration) *Backup {
		return &Backup{ID: id, State: state, seeds: []File{{Written: now.Add(-age)}}}
	}
	gone := abandoned([]*Backup{
		written("damaged", Damaged, 72*time.Hour), written("old", Unfinished, 48*time.Hour), written("new", Unfinished, time.Hour),
		written("whole", Whole, 0),
	})
	if len(gone) != 1 || gone[0].ID != "old" {
		t.Errorf("%+v are removed", gone)
	}
}

func TestAFormerPrimaryRemovesNoBackupWhileItsSuccessorWrites(t *testing.T) {
	promoted := made("3", "b", "a", 3, 6)
	promoted.manifest.Seed.Generation.Number = 2
	list := []*Backup{made("1", "a", "", 1, 2), promoted, made("4", "a", "", 4, 6)}
	for _, b := range list {
		b.in = open(t, t.TempDir())
		b.verified = true
	}
	quiet := slog.New(slog.DiscardHandler)
	if removed := Prune(t.Context(), list, list[2], 1, 0, quiet); len(removed) > 0 {
		t.Errorf("the former primary removes %v", removed)
	}
	promoted.manifest.Seed.Generation.Number = 0
	if removed := Prune(t.Context(), list, list[2], 1, 0, quiet); !slices.Equal(removed, []string{"1"}) {
		t.Errorf("without a successor the primary removes %v", removed)
	}
}

// The continuous backup of a former primary may have messages that never reached the standby.
func TestAFormerClusterKeepsItsLatestRecoveryPointBesideANewerSnapshot(t *testing.T) {
	whole := func(id, cluster, former string, from, until int64) *Backup {
		b := &Backup{ID: id, Cluster: cluster, From: time.Unix(from, 0), Until: time.Unix(until, 0), State: Whole}
		b.listed.state = Whole
		b.manifest.Former = former
		return b
	}
	list := []*Backup{
		whole("old", "a", "", 1, 4),
		whole("continuous", "a", "", 5, 14),
		whole("single", "a", "", 9, 10),
		whole("current", "b", "a", 15, 16),
	}
	var gone []string
	for _, b := range surplus(list, list[3], 2, func(*Backup) bool { return true }) {
		gone = append(gone, b.ID)
	}
	if !slices.Equal(gone, []string{"old"}) {
		t.Errorf("the backups %v are removed, want only the old one", gone)
	}
}
