package backup

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/link/wire"
)

// narrow is a backup storage that fails with ENOSPC when a file exceeds the remaining room, in
// bytes.
type narrow struct {
	Place
	room atomic.Int64
}

func (n *narrow) Put(ctx context.Context, name string, from io.Reader, size int64) error {
	if n.room.Add(-size) < 0 {
		n.room.Add(size)
		_, _ = io.CopyN(io.Discard, from, size/2)
		return placeError{&os.PathError{Op: "write", Path: name, Err: syscall.ENOSPC}}
	}
	return n.Place.Put(ctx, name, from, size)
}

func TestAFullVolumeEndsABackupAndLeavesNothingOfIt(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, o := source(t)
		start(t, c)
		full := &narrow{Place: o.To}
		full.room.Store(100)
		o.To = full
		if _, err := Run(t.Context(), o); !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("it ended with %v", err)
		}
		if files, err := o.To.List(t.Context()); err != nil || len(files) > 0 {
			t.Errorf("it has left %v, %v", files, err)
		}
	})
}

func TestAContinuousBackupWaitsForDiskSpaceAndMissesNothing(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, o := source(t)
		o.Pace.Mark = 50 * time.Millisecond
		n := start(t, c)
		client := nodetest.Dial(t, n)
		place := &narrow{Place: o.To}
		place.room.Store(1 << 40)
		o.To = place
		end := follow(t, o)
		first := reaches(t, o.To)
		place.room.Store(0)
		nodetest.Send(t, client, "work", "1")
		time.Sleep(10 * o.Pace.Poll)
		if b := list(t, o.To)[0]; b.ID != first.ID {
			t.Errorf("another backup has begun: %+v", b)
		}
		place.room.Store(1 << 40)
		if b := reaches(t, o.To); b.ID != first.ID {
			t.Errorf("another backup has begun: %+v", b)
		}
		end()
		wantRestored(t, o.To, time.Time{}, "1")
	})
}

// between starts a proxy in front of a node's link port, and returns its address. A request is not
// forwarded if change returns true.
func between(t *testing.T, link string, change func(w http.ResponseWriter, r *http.Request) bool) string {
	t.Helper()
	return serveHTTP(t, nodetest.Host(), "127.0.0.1:0", func(w http.ResponseWriter, r *http.Request) {
		if !change(w, r) {
			forward(link, w, r)
		}
	})
}

// forward sends a request to a node's link port, and copies the response to w.
func forward(link string, w http.ResponseWriter, r *http.Request) {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: link})
	proxy.Transport = nodetest.WebClient().Transport
	proxy.ServeHTTP(w, r)
}

// A new backup starts when the cluster reports that its log is purged, or differs from the
// backup's.
func TestABackupThatCannotResumeIsFollowedByANewOne(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, o := source(t)
		o.Pace.Mark = 50 * time.Millisecond
		n := start(t, c)
		var answer atomic.Uint32
		o.Sources = []string{between(t, c.Link, func(w http.ResponseWriter, r *http.Request) bool {
			status := wire.Status(answer.Load())
			if r.URL.Path != wire.PathRead || status == 0 {
				return false
			}
			answer.Store(0)
			_ = wire.NewWriter(w, wire.Head{Status: status, Cluster: n.ClusterID()}).End()
			return true
		})}
		end := follow(t, o)
		before := reaches(t, o.To)
		for _, status := range []wire.Status{wire.Purged, wire.Mismatch} {
			answer.Store(uint32(status))
			nodetest.Eventually(t, "another backup", func() bool {
				l := list(t, o.To)
				last := l[len(l)-1]
				return last.ID != before.ID && last.State == Whole
			})
			l := list(t, o.To)
			if before.ID == l[len(l)-1].ID || list(t, o.To)[0].State != Whole {
				t.Errorf("after %v: %+v", status, l)
			}
			before = l[len(l)-1]
		}
		end()
	})
}

func TestASnapshotThatIsDamagedOnTheWayIsTakenAgain(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, o := source(t)
		n := start(t, c)
		nodetest.Send(t, nodetest.Dial(t, n), "work", "1")
		var spoiled atomic.Bool
		o.Sources = []string{between(t, c.Link, func(w http.ResponseWriter, r *http.Request) bool {
			if r.Method != http.MethodGet || spoiled.Swap(true) {
				return false
			}
			real := httptest.NewRecorder()
			forward(c.Link, real, r)
			for name, value := range real.Header() {
				w.Header()[name] = value
			}
			w.WriteHeader(real.Code)
			b := real.Body.Bytes()
			b[len(b)/2] ^= 1
			_, _ = w.Write(b)
			return true
		})}
		take(t, o)
		l := list(t, o.To)
		faults, err := Verify(t.Context(), l[0], func(int64, int64) {})
		if len(l) != 1 || !spoiled.Load() || err != nil || len(faults) > 0 {
			t.Errorf("%+v: %v, %v", l, faults, err)
		}
	})
}

// stuck is a backup storage whose Put blocks until the backup is interrupted.
type stuck struct {
	Place
	reached chan struct{}
}

func (s *stuck) Put(ctx context.Context, _ string, _ io.Reader, _ int64) error {
	close(s.reached)
	<-ctx.Done()
	return ctx.Err()
}

func TestAnInterruptedBackupDoesNotCountAsComplete(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, o := source(t)
		start(t, c)
		s := &stuck{o.To, make(chan struct{})}
		o.To = s
		ctx, interrupt := context.WithCancel(t.Context())
		go func() {
			<-s.reached
			interrupt()
		}()
		if _, err := Run(ctx, o); err == nil || !strings.Contains(err.Error(), "interrupted") {
			t.Errorf("it ended with %v", err)
		}
		if l := list(t, s.Place); len(l) > 0 {
			t.Errorf("it has left %+v", l)
		}
	})
}

func TestTwoRunsIntoOneDirectoryEachMakeAnIntactBackup(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, o := source(t)
		n := start(t, c)
		nodetest.Send(t, nodetest.Dial(t, n), "work", "1")
		end := follow(t, o)
		first := reaches(t, o.To)
		take(t, o)
		end()
		o.Pace.Mark = 30 * time.Millisecond
		other := o
		other.Pace.Mark = 47 * time.Millisecond
		ends := []func(){follow(t, o), follow(t, other)} // both runs continue the newest backup
		nodetest.Send(t, nodetest.Dial(t, n), "work", "2")
		nodetest.Eventually(t, "both runs have written a piece with the same number", func() bool {
			pieces := reaches(t, o.To).pieces
			return len(pieces) > 0 && len(pieces) > int(pieces[len(pieces)-1].number)
		})
		for _, end := range ends {
			end()
		}
		l := list(t, o.To)
		if len(l) != 2 || l[0].ID != first.ID {
			t.Errorf("%+v", l)
		}
		twice := 0
		for i, x := range l[1].pieces {
			if i > 0 && x.number == l[1].pieces[i-1].number {
				twice++
			}
		}
		if twice == 0 {
			t.Error("no two runs have gone on with one backup: this tests nothing")
		}
		for _, b := range l {
			if faults, err := Verify(t.Context(), b, func(int64, int64) {}); err != nil || len(faults) > 0 || b.State != Whole {
				t.Errorf("%+v: %v, %v", b, faults, err)
			}
		}
	})
}

func TestARestoreIntoADirectoryInUseIsRefused(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, o := source(t)
		start(t, c)
		take(t, o)
		into := nodetest.Settings(t, 1)
		refused := func(says string) {
			t.Helper()
			if _, err := restored(t, o.To, time.Time{}, into); err == nil || !strings.Contains(err.Error(), says) {
				t.Errorf("%v, want %q", err, says)
			}
		}
		if err := os.MkdirAll(into.Data, 0o700); err != nil {
			t.Fatal(err)
		}
		letter := filepath.Join(into.Data, "letter")
		if err := os.WriteFile(letter, []byte("dear"), 0o600); err != nil {
			t.Fatal(err)
		}
		refused("is not empty, it contains letter")
		if b, err := os.ReadFile(letter); string(b) != "dear" {
			t.Errorf("the letter is gone: %v", err)
		}
		into.Data = c.Data
		refused("in use by another process")

		into = nodetest.Settings(t, 1) // this directory gets the files that a killed restore leaves
		for _, name := range []string{"restoring", "log/remains"} {
			at := filepath.Join(into.Data, name)
			if err := errors.Join(os.MkdirAll(filepath.Dir(at), 0o700), os.WriteFile(at, nil, 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := StartNode(t, into); err == nil || !strings.Contains(err.Error(), "is half restored") {
			t.Errorf("a node starts on it: %v", err)
		}
		if _, err := restored(t, o.To, time.Time{}, into); err != nil {
			t.Error(err)
		}
		start(t, into)
	})
}

func TestABackupOfANewerFormatIsKeptAndNamesTheVersionThatReadsIt(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, o := source(t)
		start(t, c)
		b := take(t, o)
		dir := filepath.Join(o.To.String(), b.ID)
		found, err := filepath.Glob(filepath.Join(dir, manifestName+"*"))
		if err != nil || len(found) != 1 {
			t.Fatal(found, err)
		}
		text, err := os.ReadFile(found[0])
		if err != nil {
			t.Fatal(err)
		}
		text = bytes.Replace(text, []byte(`"format": 1,`), []byte(`"format": 3,`), 1)
		text = bytes.Replace(text, []byte(`"version": "test"`), []byte(`"version": "9.1.0"`), 1)
		if err := errors.Join(os.Remove(found[0]),
			os.WriteFile(sealed(filepath.Join(dir, manifestName), manifestEnd, text), text, 0o600)); err != nil {
			t.Fatal(err)
		}
		if l := list(t, o.To); l[0].State != Newer || !strings.Contains(l[0].Fault, "written by 9.1.0 (format 3)") {
			t.Errorf("%+v", l[0])
		}
		if _, err := restored(t, o.To, time.Time{}, nodetest.Settings(t, 1)); err == nil ||
			!strings.Contains(err.Error(), "use 9.1.0 or later") {
			t.Errorf("restored: %v", err)
		}
		o.Keep = 1
		take(t, o)
		if l := list(t, o.To); len(l) != 2 {
			t.Errorf("beside it there are %+v", l)
		}
	})
}

func TestAListingShowsAMissingSnapshotWithoutAVerification(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, o := source(t)
		start(t, c)
		name := snapshotName(take(t, o).ID, 0)
		if err := os.Remove(filepath.Join(o.To.String(), name)); err != nil {
			t.Fatal(err)
		}
		if b := list(t, o.To)[0]; b.State != Damaged || b.Fault != name+" is missing" {
			t.Errorf("the backup is %s: %q", b.State, b.Fault)
		}
	})
}

func TestAMissingDestinationIsNotCreated(t *testing.T) {
	t.Chdir(t.TempDir())
	if _, err := Open(t.Context(), "backups"); err == nil || !strings.Contains(err.Error(), "the directory /") {
		t.Errorf("%v", err)
	}
	if err := os.WriteFile("backups", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(t.Context(), "backups"); err == nil || !strings.Contains(err.Error(), "is not a directory") {
		t.Errorf("%v", err)
	}
	if p, err := Open(t.Context(), "."); err != nil || !filepath.IsAbs(p.String()) {
		t.Errorf("%v, %v", p, err)
	}
}

func TestNothingIsWrittenOnceTheVolumeIsUnmounted(t *testing.T) {
	directory := t.TempDir()
	p := open(t, directory)
	if err := os.Remove(directory); err != nil {
		t.Fatal(err)
	}
	err := p.Put(t.Context(), newID(time.Now())+"/x", strings.NewReader("x"), 1)
	if _, missing := os.Stat(directory); !ofPlace(err) || missing == nil {
		t.Errorf("the write returns %v, and the directory %v", err, missing)
	}
}

// After a power cut, each file is either complete or absent.
func TestAStoredFileSurvivesAPowerCut(t *testing.T) {
	mem := vfs.NewCrashableMem()
	if err := mem.MkdirAll("/b", 0o700); err != nil {
		t.Fatal(err)
	}
	p := folder{mem, "/b"}
	name := newID(time.Now()) + "/x"
	if err := p.Put(t.Context(), name, strings.NewReader("whole"), 5); err != nil {
		t.Fatal(err)
	}
	after := folder{mem.CrashClone(vfs.CrashCloneCfg{}), "/b"}
	if l, err := after.List(t.Context()); err != nil || len(l) != 1 || l[0].Name != name || l[0].Bytes != 5 {
		t.Errorf("%v, %v", l, err)
	}
	if err := p.Put(t.Context(), name, strings.NewReader("other"), 5); err == nil {
		t.Error("a file was written over")
	}
	if err := p.Put(t.Context(), name+"2", strings.NewReader("shor"), 5); err == nil {
		t.Error("a file that is too short was taken")
	}
	if l, err := p.List(t.Context()); err != nil || len(l) != 1 {
		t.Errorf("%v, %v", l, err)
	}
}

func TestADirectoryAcceptsAFileAgainOnlyWithTheSameContent(t *testing.T) {
	p := open(t, t.TempDir())
	for _, content := range []string{"one", "one", "two"} {
		if err := p.Put(t.Context(), "piece", strings.NewReader(content), 3); (err == nil) != (content == "one") {
			t.Errorf("storing %q: %v", content, err)
		}
	}
}

func TestTwoRunsCanStoreTheSamePieceAtOnce(t *testing.T) {
	const content = "entries"
	p := open(t, t.TempDir())
	name := newID(time.Now()) + "/piece"
	put := func(from io.Reader) {
		if err := p.Put(t.Context(), name, from, int64(len(content))); err != nil {
			t.Error(err)
		}
	}
	secondRun := readerFunc(func([]byte) (int, error) {
		put(strings.NewReader(content))
		return 0, io.EOF
	})
	put(io.MultiReader(strings.NewReader(content[:3]), secondRun, strings.NewReader(content[3:])))
	if got, err := os.ReadFile(filepath.Join(p.String(), name)); string(got) != content {
		t.Errorf("the piece has %q, %v", got, err)
	}
	if files, err := p.List(t.Context()); len(files) != 1 {
		t.Errorf("want only the piece, got %v, %v", files, err)
	}
}
