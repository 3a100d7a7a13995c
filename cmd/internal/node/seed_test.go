package node

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/host/alarm"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/activity"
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
		if _, err := standby.site.ForcePromote(t.Context()); err != nil {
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

func TestAStandbyWithATightDiskWaitsForRoomAndRepeatsAnInterruptedLoad(t *testing.T) {
	simulate(t, func(t *testing.T) {
		from, to := pair(t)
		to.Standby = false
		to.LinkSeed = 1
		source := start(t, from)
		ready(t, source)
		send(t, dial(t, source), "work", strings.Repeat("x", 2<<20))
		enlarged := time.Now().Add(20 * time.Second)
		o := options(t, to)
		o.Gauges = func() alarm.Reading {
			if time.Now().Before(enlarged) {
				return alarm.Reading{DiskFree: 1 << 20, DiskTotal: 1 << 30}
			}
			return alarm.Reading{DiskFree: 5 << 19, DiskTotal: 1 << 30}
		}
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		ctx = activity.Observe(ctx, func(step string) {
			if time.Now().Before(enlarged) {
				t.Errorf("%s without room", step)
			}
			parts, _ := filepath.Glob(filepath.Join(to.Data, seedDir, "*.*"))
			if strings.HasPrefix(step, "loading") && len(parts) < 6 {
				interrupt()
			}
		})
		if n, err := Start(ctx, o); err == nil {
			stop(t, n)
			t.Fatal("the download did not shrink while it was loaded")
		}
		send(t, dial(t, source), "work", "later")
		standby := start(t, to)
		ready(t, standby)
		follows(t, source, standby)
	})
}
