package node

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
)

func TestAStandbyBeginsWithASnapshotOfASourceThatHasAHistory(t *testing.T) {
	simulate(t, func(t *testing.T) {
		from, to := pair(t)
		// The standby takes its number of groups from the primary.
		to.Standby = false
		to.LinkSeed = 1
		to.Groups = 7
		source := start(t, from)
		ready(t, source)
		send(t, dial(t, source), "work", "from the snapshot")
		standby := start(t, to)
		ready(t, standby)
		send(t, dial(t, source), "work", "from the log")
		follows(t, source, standby)
		if r := standby.site.Link(); r.Role != "standby" || len(standby.groups.All()) != len(source.groups.All()) {
			t.Errorf("%+v", r)
		}
		if readers := source.groups.Node().Holds(); len(readers) != 1 || readers[0].Name != readerName(standby.ClusterID()) {
			t.Errorf("holds %+v", readers)
		}
		stop(t, standby)
		left := filepath.Join(to.Data, seedDir)
		if err := os.Mkdir(left, 0o700); err != nil { // simulates a crash before the loaded snapshot was removed
			t.Fatal(err)
		}
		standby = start(t, to) // a restart does not load the initial snapshot again
		if _, err := os.Stat(left); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the seed's files are left: %v", err)
		}
		follows(t, source, standby)
		if _, err := standby.site.Promote(t.Context()); err != nil {
			t.Fatal(err)
		}
		c := dial(t, standby)
		for _, want := range []string{"from the snapshot", "from the log"} {
			if body := take(t, c, "work"); body != want {
				t.Errorf("got %q, want %q", body, want)
			}
		}
	})
}

// A node that needs an initial snapshot must not start empty if it cannot get one.
func TestANodeThatGetsNoSeedDoesNotStart(t *testing.T) {
	simulate(t, func(t *testing.T) {
		from, to := pair(t)
		to.Standby, to.LinkSeed = false, 1
		_ = from // the primary is never started
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		if n, err := Start(ctx, options(t, to)); err == nil {
			stop(t, n)
			t.Fatal("it started")
		}
		if _, err := os.Stat(filepath.Join(to.Data, datadir.LogDir)); err == nil {
			t.Error("it has made a log")
		}
	})
}

func TestAnInitialSnapshotLeavesADirectoryWithDataAlone(t *testing.T) {
	simulate(t, func(t *testing.T) {
		from, to := pair(t)
		to.Standby = false
		source, n := start(t, from), start(t, to)
		ready(t, source, n)
		send(t, dial(t, n), "mine", "kept")
		stop(t, n)
		to.LinkSeed = 1
		n = start(t, to)
		ready(t, n)
		if body := take(t, dial(t, n), "mine"); body != "kept" {
			t.Errorf("got %q", body)
		}
	})
}
