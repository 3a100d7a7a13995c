package source

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/link/wire"
	"github.com/understudy-mq/understudy/replication"
)

// picture is an Exporter whose snapshot is a fixed text.
type picture struct {
	text         string
	err          error
	open, passes atomic.Int32
	pause        time.Duration // before each MiB
	ready        chan struct{} // if not nil, Export waits for this channel
}

func (p *picture) Export(context.Context) (*replication.Export, error) {
	if p.ready != nil {
		<-p.ready
	}
	if p.err != nil {
		return nil, p.err
	}
	p.open.Add(1)
	return &replication.Export{Snapshot: textSnapshot{p}, Hash: 9, Fingerprint: 8}, nil
}

// textSnapshot is a fake replication.Snapshot whose content is a fixed text.
type textSnapshot struct{ *picture }

func (c textSnapshot) Index() uint64                      { return 5 }
func (c textSnapshot) Term() uint64                       { return 2 }
func (c textSnapshot) Retained() int64                    { return 0 }
func (c textSnapshot) Conf() []byte                       { return nil }
func (c textSnapshot) WriteTo(w io.Writer) (int64, error) { return c.WriteWhole(w) }

func (c textSnapshot) WriteWhole(w io.Writer) (int64, error) {
	c.passes.Add(1)
	for part := range slices.Chunk([]byte(c.text), 1<<20) {
		time.Sleep(c.pause)
		if _, err := w.Write(part); err != nil {
			return 0, err
		}
	}
	return int64(len(c.text)), nil
}

func (c textSnapshot) Close() error {
	c.open.Add(-1)
	return nil
}

// seeding returns a test server that serves snapshots of group 1.
func seeding(t *testing.T, p *picture) (*rig, *Seeds) {
	t.Helper()
	s := NewSeeds(func() map[uint64]Exporter { return map[uint64]Exporter{1: p} }, slog.New(slog.DiscardHandler))
	t.Cleanup(func() {
		for reader := range s.seeds {
			s.drop(reader)
		}
	})
	return newRig(t, 5, func(o *Options) { o.Seeds = s }), s
}

// seedFor repeats a reader's snapshot request until the snapshot is ready.
func (r *rig) seedFor(reader string) (s wire.Seed, status int) {
	r.t.Helper()
	for {
		w := r.post(wire.PathSeed, "", wire.SeedRequest{Reader: reader, Standby: "standby"})
		if w.Code == http.StatusAccepted {
			continue
		}
		if w.Code == http.StatusOK {
			if err := wire.ReadJSON(w.Body, &s); err != nil {
				r.t.Fatal(err)
			}
		}
		return s, w.Code
	}
}

func (r *rig) get(path, part string) *httptest.ResponseRecorder {
	q := httptest.NewRequestWithContext(r.t.Context(), http.MethodGet, path, nil)
	if part != "" {
		q.Header.Set("Range", part)
	}
	w := httptest.NewRecorder()
	r.ServeHTTP(w, q)
	return w
}

func TestAnInitialSnapshotIsServedInPartsWithItsChecksum(t *testing.T) {
	r, _ := seeding(t, &picture{text: "the whole state"})
	s, status := r.seedFor("reader")
	if status != http.StatusOK || len(s.Files) != 1 {
		t.Fatalf("status %d, %+v", status, s)
	}
	f, sum := s.Files[0], sha256.Sum256([]byte("the whole state"))
	if f.SHA256 != hex.EncodeToString(sum[:]) || f.Bytes != 15 || f.Fingerprint != 8 ||
		f.Position.Index != 5 || f.Position.Term != 2 || f.Position.Hash != 9 {
		t.Errorf("file %+v", f)
	}
	path := wire.PathSeed + "/" + s.ID + "/1"
	if w := r.get(path, ""); w.Code != http.StatusOK || w.Body.String() != "the whole state" {
		t.Errorf("status %d: %s", w.Code, w.Body)
	}
	if w := r.get(path, "bytes=4-"); w.Code != http.StatusPartialContent || w.Body.String() != "whole state" {
		t.Errorf("status %d: %s", w.Code, w.Body)
	}
	for _, path := range []string{wire.PathSeed + "/other/1", wire.PathSeed + "/" + s.ID + "/2", wire.PathSeed + "/" + s.ID + "/%2e%2e"} {
		if w := r.get(path, ""); w.Code != http.StatusNotFound {
			t.Errorf("%s: status %d", path, w.Code)
		}
	}
	if again, _ := r.seedFor("reader"); again.ID != s.ID {
		t.Error("a reader that asks again gets another seed")
	}
}

func TestASlowInitialSnapshotMustBeRequestedAgain(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		p := &picture{text: "state", ready: make(chan struct{})}
		r, _ := seeding(t, p)
		begin := time.Now()
		if w := r.post(wire.PathSeed, "", wire.SeedRequest{Reader: "reader"}); w.Code != http.StatusAccepted ||
			time.Since(begin) != seedTimeout {
			t.Errorf("status %d after %v", w.Code, time.Since(begin))
		}
		close(p.ready)
		if _, status := r.seedFor("reader"); status != http.StatusOK {
			t.Errorf("status %d", status)
		}
	})
}

func TestAFailedInitialSnapshotIsReportedAndRetried(t *testing.T) {
	p := &picture{text: "state", err: errors.New("no room")}
	r, s := seeding(t, p)
	if w := r.post(wire.PathSeed, "", wire.SeedRequest{Reader: "reader"}); w.Code != http.StatusServiceUnavailable ||
		!strings.Contains(w.Body.String(), "group 1: no room") {
		t.Errorf("status %d: %s", w.Code, w.Body)
	}
	p.err = nil
	if _, status := r.seedFor("reader"); status != http.StatusOK || len(s.seeds) != 1 {
		t.Errorf("status %d, %d seeds", status, len(s.seeds))
	}
}

func TestInitialSnapshotsAreLimitedAndUnusedOnesExpire(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		p := &picture{text: "state"}
		r, _ := seeding(t, p)
		for i := range seedsMax {
			if _, status := r.seedFor(string(rune('a' + i))); status != http.StatusOK {
				t.Fatalf("status %d", status)
			}
		}
		if _, status := r.seedFor("one more"); status != http.StatusServiceUnavailable {
			t.Errorf("status %d for one more", status)
		}
		time.Sleep(seedIdle + time.Second)
		if n := p.open.Load(); n != 0 {
			t.Errorf("%d abandoned snapshots are open", n)
		}
	})
}

func TestASnapshotThatIsNoLongerDownloadedMakesRoomForAnother(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		r, _ := seeding(t, &picture{text: "state"})
		r.seedFor("unused")
		slow, _ := r.seedFor("slow")
		time.Sleep(seedUnused + time.Second)
		r.get(wire.PathSeed+"/"+slow.ID+"/1", "bytes=0-1")
		if _, status := r.seedFor("one more"); status != http.StatusOK {
			t.Errorf("status %d although one snapshot is unused", status)
		}
		if again, _ := r.seedFor("slow"); again.ID != slow.ID {
			t.Errorf("the snapshot %s was replaced by %s during its download", slow.ID, again.ID)
		}
	})
}

func TestASlowDownloadKeepsItsSnapshotAndLogUntilTheStandbyReplicates(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		p := &picture{text: "the whole state"}
		r, _ := seeding(t, p)
		seed, _ := r.seedFor("reader")
		r.log.n = 500
		for i := range len(p.text) {
			time.Sleep(seedIdle - time.Second)
			w := r.get(wire.PathSeed+"/"+seed.ID+"/1", fmt.Sprintf("bytes=%d-%d", i, i))
			if w.Body.String() != p.text[i:i+1] || len(r.notes.list) != i+2 || r.notes.list[i+1].at[0].Index != 5 {
				t.Fatalf("byte %d: %s; noted %+v", i, w.Body, r.notes.list)
			}
		}
		r.post(wire.PathBeat, "", wire.Beat{Reader: "reader", Positions: []wire.Position{seed.Files[0].Position}})
		synctest.Wait()
		if p.open.Load() != 0 {
			t.Error("the snapshot is still open")
		}
	})
}

func TestASnapshotIsReadAgainOnlyForARangeThatHasLeftTheMemory(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		p := &picture{text: strings.Repeat("0123456789a", 1<<20), pause: 9 * time.Second}
		r, _ := seeding(t, p)
		seed, _ := r.seedFor("reader")
		for _, c := range []struct{ mib, passes int32 }{{3, 2}, {0, 2}, {2, 2}, {9, 2}, {6, 2}, {10, 2}, {7, 2}, {5, 3}} {
			var w *httptest.ResponseRecorder
			for w == nil || w.Code == http.StatusAccepted {
				w = r.get(wire.PathSeed+"/"+seed.ID+"/1", fmt.Sprintf("bytes=%d-%d", c.mib<<20, (c.mib+1)<<20-1))
			}
			if w.Body.String() != p.text[c.mib<<20:][:1<<20] || p.passes.Load() != c.passes {
				t.Fatalf("%+v: status %d, %d bytes, %d passes", c, w.Code, w.Body.Len(), p.passes.Load())
			}
		}
	})
}

func TestASnapshotWhoseBytesChangeIsReplaced(t *testing.T) {
	p := &picture{text: "state"}
	r, _ := seeding(t, p)
	seed, _ := r.seedFor("reader")
	p.text = "other"
	if w := r.get(wire.PathSeed+"/"+seed.ID+"/1", ""); !strings.Contains(w.Body.String(), errChanged.Error()) {
		t.Errorf("status %d: %s", w.Code, w.Body)
	}
	if again, _ := r.seedFor("reader"); again.ID == seed.ID {
		t.Error("the snapshot is offered again")
	}
}

// Log retention starts under the standby's name, at the log's end before the snapshot. Repeating
// the request during the download must not advance it.
func TestARepeatedSnapshotRequestDoesNotAdvanceLogRetention(t *testing.T) {
	r, _ := seeding(t, &picture{text: "state"})
	r.seedFor("reader")
	r.log.n = 500
	r.seedFor("reader")
	if len(r.notes.list) != 2 {
		t.Fatalf("noted %+v", r.notes.list)
	}
	for _, n := range r.notes.list {
		if n.reader != "reader" || len(n.at) != 1 || n.at[0].Group != 1 || n.at[0].Index != 5 {
			t.Errorf("noted %+v", n)
		}
	}
}
