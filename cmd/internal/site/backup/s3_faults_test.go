package backup

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/internal/simnet"
)

// warnings counts the log lines that are written to it.
type warnings struct{ atomic.Int64 }

func (w *warnings) Write(p []byte) (int, error) {
	w.Add(1)
	return len(p), nil
}

// Four kinds of S3 request each stall the first time: the upload of a file, the upload of a part, a
// download and a listing.
func TestStalledTransfersAreRetriedAndLogged(t *testing.T) {
	replay.Test(t, stallEveryKindOfTransfer)
}

func stallEveryKindOfTransfer(t *testing.T) {
	host := platform.Host{Network: simnet.New(time.Millisecond).Host("store")}
	t.Cleanup(func() { time.Sleep(time.Hour) }) // the client's idle connections end
	want := make([]byte, wholeBytes+1000)
	_, _ = rand.Read(want)
	var seen sync.Map
	storeOn(t, host, "store:9000", func(w http.ResponseWriter, r *http.Request) bool {
		kind := fmt.Sprint(r.Method, r.URL.Query().Has("partNumber"), r.URL.Query().Has("list-type"))
		if r.Method == http.MethodPut && r.Header.Get("Content-Md5") == "" {
			t.Errorf("%s has no checksum", r.URL)
		}
		if _, again := seen.LoadOrStore(kind, true); again || (r.Method != http.MethodPut && r.Method != http.MethodGet) {
			return false
		}
		if r.Method == http.MethodGet {
			w.Header().Set("Content-Length", fmt.Sprint(len(want)))
			w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
			_, _ = w.Write(want[:10_000])
		}
		<-t.Context().Done()
		return true
	})
	var logged warnings
	o := PlaceOptions{Host: host, StallTimeout: 500 * time.Millisecond, Logger: slog.New(slog.NewTextHandler(&logged, nil))}
	p, err := o.Open(t.Context(), "s3://kept")
	if err != nil {
		t.Fatal(err)
	}
	if err := p.Put(t.Context(), "small", bytes.NewReader(want[:9]), 9); err != nil {
		t.Fatal(err)
	}
	if err := p.Put(t.Context(), "big", bytes.NewBuffer(want), int64(len(want))); err != nil {
		t.Fatal(err)
	}
	in, err := p.Open(t.Context(), "big")
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	if got, err := io.ReadAll(in); err != nil || !bytes.Equal(got, want) {
		t.Errorf("read %d of %d bytes: %v", len(got), len(want), err)
	}
	if files, err := p.List(t.Context()); err != nil || len(files) != 2 {
		t.Errorf("listed %v: %v", files, err)
	}
	if logged.Load() < 4 {
		t.Errorf("%d of 4 stalls were logged", logged.Load())
	}
}

func TestOnlyAbandonedUploadsAreRemoved(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		store(t, nil)
		b := open(t, "s3://kept/here").(*bucket)
		ours := "here/" + snapshotName(newID(time.Now()), 1)
		for _, key := range []string{ours, "here/not-a-backup/file", "elsewhere/" + snapshotName(newID(time.Now()), 1)} {
			if _, err := b.client.NewMultipartUpload(t.Context(), b.name, key, minio.PutObjectOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		for _, step := range []struct {
			after time.Duration
			left  int
		}{{abandonedAfter / 2, 3}, {2 * abandonedAfter, 2}} {
			newest := &Backup{seeds: []File{{Written: time.Now().Add(step.after)}}}
			if err := b.abortAbandoned(t.Context(), []*Backup{newest}); err != nil {
				t.Fatal(err)
			}
			page, err := b.client.ListMultipartUploads(t.Context(), b.name, "", "", "", "", 10)
			if err != nil || len(page.Uploads) != step.left {
				t.Errorf("after %v there are %+v, want %d: %v", step.after, page.Uploads, step.left, err)
			}
		}
	})
}

func TestABackupContinuesWhileOldOnesAreDeletedInBulk(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		var deletes atomic.Int64
		resume := make(chan struct{})
		store(t, func(_ http.ResponseWriter, r *http.Request) bool {
			if r.Method == http.MethodDelete || r.URL.Query().Has("delete") {
				deletes.Add(1)
				select {
				case <-resume:
				case <-t.Context().Done():
				}
			}
			return false
		})
		c, o := source(t)
		o.To = open(t, "s3://kept")
		n := start(t, c)
		take(t, o)
		newest := take(t, o)
		o.Follow = true
		o.Keep = 1
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer stop()
		running.Go(func() { _, _ = Run(ctx, o) })
		nodetest.Eventually(t, "pruning has begun", func() bool { return deletes.Load() > 0 })
		files := list(t, o.To)[1].Files
		nodetest.Send(t, nodetest.Dial(t, n), "work", "1")
		nodetest.Eventually(t, "the backup has resumed", func() bool {
			for _, b := range list(t, o.To) {
				if b.ID == newest.ID {
					return b.Files > files
				}
			}
			return false
		})
		close(resume)
		nodetest.Eventually(t, "the old backup is gone", func() bool {
			files, err := List(t.Context(), o.To)
			return err == nil && len(files) == 1
		})
		if deletes.Load() != 2 {
			t.Errorf("%d requests deleted the backup, want one for the manifest and one for the rest", deletes.Load())
		}
	})
}

// countingPlace is a backup storage of empty files, which counts how many were opened.
type countingPlace struct {
	Place
	opened atomic.Int64
}

func (p *countingPlace) Open(context.Context, string) (io.ReadCloser, error) {
	p.opened.Add(1)
	return io.NopCloser(strings.NewReader("")), nil
}

func TestPiecesAreFetchedAheadWithinBounds(t *testing.T) {
	for size, want := range map[int64]int64{1: aheadPieces, aheadBytes / 4: 4, 2 * aheadBytes: 1} {
		replay.Test(t, func(t *testing.T) {
			var p countingPlace
			pieces := make([]pieceFile, 100)
			for i := range pieces {
				pieces[i].Bytes, pieces[i].number = size, i
			}
			used := int64(0)
			for x := range (&Backup{in: &p}).readPieces(t.Context(), pieces, aheadBytes) {
				synctest.Wait()
				if got := p.opened.Load(); got != min(used+want, 100) || int64(x.number) != used {
					t.Fatalf("pieces of %d bytes: %d are fetched when piece %d is used in place %d", size, got, x.number, used)
				}
				used++
			}
		})
	}
}

func TestEveryNodeShowsTheAgeOfTheLastBackupAlsoAfterARestart(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		first, o := source(t)
		settings := nodetest.Together(t, 2)
		settings[0].Link, settings[0].LinkServeTokenFile = first.Link, first.LinkServeTokenFile
		halt := func(n *TestingNode, c config.Config) { // without a majority an orderly stop would wait in vain
			ctx, cancel := context.WithTimeout(context.Background(), 200*time.Millisecond)
			defer cancel()
			if stopped(n) {
				return
			}
			_ = n.Stop(ctx)
			nodetest.Eventually(t, "the node has released its directory", func() bool { // Stop may return earlier
				dir, err := datadir.Open(nil, c.Data, datadir.Program{Level: entry.Level})
				return err == nil && dir.Close() == nil
			})
		}
		launch := func(c config.Config) *TestingNode {
			n, err := StartNode(t, c)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { halt(n, c) })
			return n
		}
		knows := func(n *TestingNode) bool { return n.Cluster().BackupAge != nil }
		asked, other := launch(settings[0]), launch(settings[1])
		nodetest.Ready(t, asked, other)
		if knows(asked) {
			t.Error("a backup is known before the first")
		}
		take(t, o)
		nodetest.Eventually(t, "both nodes know the backup", func() bool { return knows(asked) && knows(other) })
		if _, metrics := nodetest.Ask(t, other, "/metrics"); !strings.Contains(metrics, "\nunderstudy_backup_age_seconds ") ||
			strings.Contains(metrics, "backup_age_seconds +Inf") {
			t.Error("the metric has no age")
		}
		halt(other, settings[1])
		halt(asked, settings[0])
		if !knows(launch(settings[1])) {
			t.Error("a restart forgets the backup")
		}
	})
}
