package scrub_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/salvage"
	"github.com/understudy-mq/understudy/cmd/internal/node"
)

func TestThePlanOfARecoveryNamesDamagedFiles(t *testing.T) {
	for _, pattern := range []string{tables, streamFiles} {
		simulate(t, pattern, func(t *testing.T) {
			c, m := threeRuns(t)
			m.evacuate()
			c.stop()
			for want := range 2 {
				if want == 1 {
					m.damageBody(pattern, 45, zeroBytes)
				}
				if plan, err := node.PlanRecovery(t.Context(), m.o, ""); err != nil || len(plan.Damaged) != want {
					t.Errorf("the plan names %v, want %d files (error: %v)", plan.Damaged, want, err)
				}
			}
		})
	}
}

func TestTheOriginalsCanBeRecoveredWithAFileThatHasReturned(t *testing.T) {
	simulate(t, "one node", func(t *testing.T) {
		c, m := threeRuns(t)
		c.stop()
		name := filesWith(filepath.Join(m.o.Config.Data, segments), 25)[0]
		away := filepath.Join(t.TempDir(), "segment")
		must(t, os.Rename(name, away))
		report, err := m.recoverOn(m.o.FS)
		must(t, err)
		m.o.Config.Data = t.TempDir()
		must(t, os.CopyFS(m.o.Config.Data, os.DirFS(report.Kept)))
		must(t, os.Rename(away, filepath.Join(m.o.Config.Data, "log", filepath.Base(name))))
		_, err = m.recoverOn(m.o.FS)
		must(t, err)
		c.wantQueue(c.numbers())
	})
}

func TestZerosAtTheStartOfASegmentCostOnlyTheEntriesThere(t *testing.T) {
	for _, number := range []int{35, 55} {
		simulate(t, fmt.Sprint(number), func(t *testing.T) {
			c, m := threeRuns(t)
			c.stop()
			pattern := filepath.Join(m.o.Config.Data, segments)
			f, err := os.OpenFile(filesWith(pattern, number)[0], os.O_WRONLY, 0)
			must(t, err)
			_, err = f.Write(make([]byte, 8<<10))
			must(t, err, f.Close())
			report, err := m.recoverOn(m.o.FS)
			must(t, err)
			if len(report.Messages) > 10 { // so many can share an entry
				t.Fatalf("the recovery reports %+v", report)
			}
			first := number / 20 * 20
			c.wantQueue(slices.Delete(c.numbers(), first, first+len(report.Messages)))
		})
	}
}

func TestARecoveryOutlastsABurstOfErrorsInAFileWithABadBlock(t *testing.T) {
	simulate(t, "one file", func(t *testing.T) {
		name := filepath.Join(t.TempDir(), "file")
		must(t, os.WriteFile(name, make([]byte, 8192), 0o600))
		var burstEnd time.Time
		f, err := salvage.NewDisk(errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFileReadAt && (op.Offset == 0 || time.Now().Before(burstEnd)) {
				return syscall.EIO
			}
			return nil
		}))).Open(name)
		must(t, err)
		if _, err := f.ReadAt(make([]byte, 10), 0); !errors.Is(err, syscall.EIO) {
			t.Errorf("the bad block gives %v", err)
		}
		burstEnd = time.Now().Add(time.Second)
		_, err = f.ReadAt(make([]byte, 10), 4096)
		must(t, err, f.Close())
	})
}

func TestAStartWithOnlyStreamsIsRefused(t *testing.T) {
	simulate(t, "one node", func(t *testing.T) {
		c, m := threeRuns(t)
		c.stop()
		streams := m.files("streams")[0]
		m.o.Config.Data = t.TempDir()
		must(t, os.Rename(streams, filepath.Join(m.o.Config.Data, "streams")))
		m.wantRefusedStart("has files of streams")
	})
}

func TestARecoveryUsesStreamsThatWereSetAsideWithoutAStore(t *testing.T) {
	simulate(t, "one node", func(t *testing.T) {
		c, m := threeRuns(t)
		c.stop()
		must(t, os.CopyFS(filepath.Join(m.o.Config.Data, "damaged", "streams"), os.DirFS(m.files("streams")[0])))
		m.damageBody(streamFiles, 25, zeroBytes)
		_, err := m.recoverOn(m.o.FS)
		must(t, err)
		c.start()
		c.wantIntact(m)
	})
}

// The node's new copy is damaged twice before it has any message, and then the other nodes are lost.
func TestARecoveryUsesEveryCopyThatWasSetAside(t *testing.T) {
	for name, encrypted := range map[string]bool{"plain": false, "encrypted": true} {
		simulate(t, name, func(t *testing.T) {
			c := startCluster(t, 3, encrypted)
			m := c.members[0]
			m.stop()
			earlyLog, crashed := t.TempDir(), t.TempDir()
			must(t, os.CopyFS(earlyLog, os.DirFS(m.files("log")[0])))
			m.start()
			c.awaitRepairs()
			c.publish(20)
			m.stop()
			must(t, os.RemoveAll(m.files("store")[0]))
			m.o.Opened = func() { must(t, os.RemoveAll(crashed), os.CopyFS(crashed, os.DirFS(m.o.Config.Data))) }
			for round := range 3 {
				if round > 0 {
					log := m.files("log")[0]
					must(t, os.RemoveAll(log), os.CopyFS(log, os.DirFS(earlyLog)))
				}
				m.start()
				c.awaitRepairs()
				if left := m.files("damaged*"); left != nil {
					t.Fatalf("the complete node still has %q", left)
				}
				m.stop()
				m.replaceData(crashed)
			}
			m.o.Opened = nil
			c.members[1].stop()
			c.members[2].stop()
			c.members = c.members[:1]
			report, err := m.recoverOn(m.o.FS)
			must(t, err)
			c.start()
			c.wantIntact(m)
			if kept, _ := filepath.Glob(filepath.Join(report.Kept, "damaged*")); len(kept) != 3 {
				t.Errorf("the originals have %q", kept)
			}
		})
	}
}
