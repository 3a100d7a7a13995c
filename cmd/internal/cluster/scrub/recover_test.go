package scrub_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/salvage"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// threeRuns returns a running single node that has taken 20 messages in each of three terms.
func threeRuns(t *testing.T) (*cluster, *member) {
	c := startCluster(t, 1, false)
	c.publish(20)
	for range 2 {
		c.stop()
		c.start()
		c.publish(20)
	}
	return c, c.members[0]
}

func (m *member) recoverOn(fs vfs.FS) (report salvage.Report, err error) {
	o := m.o
	o.FS = fs
	o.Salvaged = func(r salvage.Report) {
		report = r
		if counter, ok := fs.(*unreliableFS); ok {
			counter.salvaged = counter.reads.Load()
		}
	}
	_, err = node.ForceNewCluster(m.t.Context(), o, false)
	return report, err
}

// filesWith returns the files that match a pattern and have a message's body.
func filesWith(pattern string, number int) []string {
	names, _ := filepath.Glob(pattern)
	return slices.DeleteFunc(names, func(name string) bool {
		data, _ := os.ReadFile(name)
		return !bytes.Contains(data, body(number))
	})
}

// wantQueue starts the node, and compares the number and the bodies of its queue's messages.
func (c *cluster) wantQueue(numbers []int) {
	c.t.Helper()
	c.start()
	m := c.members[0]
	if queued := len(m.queued()); queued != len(numbers) || m.receive("quorum", true, numbers) != queued {
		c.t.Fatalf("the queue has %d messages, and must deliver %v", queued, numbers)
	}
}

func TestRecoverKeepsTheOtherSegmentsAndTheOriginals(t *testing.T) {
	for number := range 2 * 6 {
		missing := [][]int{{0}, {1}, {2}, {0, 1}, {0, 2}, {1, 2}}[number/2]
		startsFirst := number%2 == 1
		if *rounds == 0 && !slices.Contains([]int{3, 4, 10}, number) {
			continue
		}
		simulate(t, fmt.Sprint("runs ", missing, ", start ", startsFirst), func(t *testing.T) {
			c, m := threeRuns(t)
			c.kill()
			for _, run := range missing {
				for _, name := range filesWith(filepath.Join(m.o.Config.Data, segments), 20*run) {
					must(t, os.Remove(name))
				}
			}
			if startsFirst {
				if n, err := nodetest.TryStart(t, node.Start, m.o); err == nil {
					nodetest.Stop(t, n)
				}
			}
			report, err := m.recoverOn(m.o.FS)
			must(t, err)
			all := c.numbers()
			kept := slices.DeleteFunc(c.numbers(), func(i int) bool { return slices.Contains(missing, i/20) })
			c.wantQueue(kept)
			c.publish(20) // overwrites the stream's file after a lost end
			for pattern, numbers := range map[string][]int{segments: kept, streamFiles: all} {
				for _, i := range numbers {
					if len(filesWith(filepath.Join(report.Kept, pattern), i)) == 0 {
						t.Fatalf("message %d is not in %s of %q", i, pattern, report.Kept)
					}
				}
			}
		})
	}
}

// unreliableFS numbers the reads of the files with one extension, and fails those from first to last.
type unreliableFS struct {
	vfs.FS
	extension   string
	first, last int64
	err         syscall.Errno
	reads       atomic.Int64
	salvaged    int64 // the number of reads up to the report of the losses
}

// moments returns the reads to fail. They are densest before the report, where messages are searched and moved.
func (fs *unreliableFS) moments() (list []int64) {
	for back := int64(0); back < fs.salvaged; back = 4*back + 4 {
		list = append(list, fs.salvaged-back)
	}
	for i := range int64(25 * *rounds) {
		list = append(list, 1+i*fs.reads.Load()/int64(25**rounds))
	}
	return list
}

func (fs *unreliableFS) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	f, err := fs.FS.Open(name, options...)
	if err != nil || filepath.Ext(name) != fs.extension {
		return f, err
	}
	return unreliableFile{f, fs, name}, nil
}

type unreliableFile struct {
	vfs.File
	fs   *unreliableFS
	name string
}

func (f unreliableFile) ReadAt(b []byte, offset int64) (int, error) {
	if n := f.fs.reads.Add(1); f.fs.first <= n && n <= f.fs.last {
		return 0, &os.PathError{Op: "read", Path: f.name, Err: f.fs.err}
	}
	return f.File.ReadAt(b, offset)
}

func TestReadsThatFailDuringARecoveryCostNoMessage(t *testing.T) {
	for _, pattern := range []string{segments, tables} {
		for errno, burst := range map[syscall.Errno]int64{syscall.ESTALE: 4, syscall.EIO: 60} {
			simulate(t, fmt.Sprint(filepath.Dir(pattern), ", ", errno), func(t *testing.T) { failReadsInTurn(t, pattern, errno, burst) })
		}
	}
}

// failReadsInTurn compares recoveries whose reads fail at different moments with one whose reads succeed.
func failReadsInTurn(t *testing.T, pattern string, errno syscall.Errno, burst int64) {
	c, m := threeRuns(t)
	before := m.queued()
	if pattern == tables {
		m.evacuate()
	}
	c.stop()
	m.damageBody(segments, 45, zeroBytes)
	if pattern == tables {
		m.damageBody(tables, 45, zeroBytes)
	}
	data, saved := m.o.Config.Data, t.TempDir()
	must(t, os.CopyFS(saved, os.DirFS(data)))
	counter := &unreliableFS{FS: m.o.FS, extension: filepath.Ext(pattern)}
	control, err := m.recoverOn(counter)
	must(t, err)
	kept := slices.DeleteFunc(c.numbers(), func(i int) bool {
		return slices.ContainsFunc(control.Messages, func(lost salvage.Message) bool { return lost.Number == before[i].Number })
	})
	if len(kept) < 50 || slices.Contains(kept, 45) {
		t.Fatalf("one damaged body leaves %v", kept)
	}
	for _, first := range counter.moments() {
		must(t, os.RemoveAll(data), os.CopyFS(data, os.DirFS(saved)))
		_, err := m.recoverOn(&unreliableFS{FS: m.o.FS, extension: counter.extension, first: first, last: first + burst - 1, err: errno})
		t.Logf("read %d: %v", first, err)
		if m.files("store/recovering-*") != nil {
			m.wantRefusedStart("a recovery was interrupted")
		}
		if err != nil {
			_, err = m.recoverOn(m.o.FS)
		}
		must(t, err)
		c.wantQueue(kept)
		c.stop()
	}
}

func (m *member) wantRefusedStart(reason string) {
	m.t.Helper()
	if _, err := nodetest.TryStart(m.t, node.Start, m.o); err == nil || !strings.Contains(err.Error(), reason) {
		m.t.Fatalf("the start ends with %v", err)
	}
}

func TestAStartWithoutLogAndStoreFoundsNoClusterForRecoverToKeep(t *testing.T) {
	for _, missing := range [][]string{{"log", "store"}, {"log", "store", "streams"}} {
		simulate(t, fmt.Sprint(missing), func(t *testing.T) {
			c, m := threeRuns(t)
			c.stop()
			away := t.TempDir()
			for _, name := range missing {
				must(t, os.Rename(filepath.Join(m.o.Config.Data, name), filepath.Join(away, name)))
			}
			m.wantRefusedStart("Put them back")
			if _, err := m.recoverOn(m.o.FS); err == nil {
				t.Fatal("the recovery has kept an empty state")
			}
			must(t, os.CopyFS(m.o.Config.Data, os.DirFS(away)))
			c.start()
			c.wantIntact(m)
		})
	}
}

// Three nodes that all start without their logs and stores leave such a directory.
func TestARecoveryRefusesAnotherClustersLogBesideTheStreams(t *testing.T) {
	simulate(t, "one node", func(t *testing.T) {
		c, m := threeRuns(t)
		other, founded := threeRuns(t)
		c.stop()
		other.stop()
		streams := m.files("streams/*/*/*")
		for _, name := range slices.Concat(founded.files("log"), founded.files("store"), founded.files("streams/*.reached")) {
			to := m.o.Config.Data + strings.TrimPrefix(name, founded.o.Config.Data)
			must(t, os.RemoveAll(to))
			must(t, os.Rename(name, to))
		}
		if _, err := m.recoverOn(m.o.FS); err == nil || !strings.Contains(err.Error(), "Put the real ones back") {
			t.Errorf("the recovery ends with %v", err)
		}
		if left := m.files("streams/*/*/*"); len(left) == 0 || !slices.Equal(left, streams) {
			t.Errorf("the streams had the files %q, and have %q", streams, left)
		}
	})
}

func TestARecoveryTakesTheSameLockAsANode(t *testing.T) {
	path := t.TempDir()
	running, err := datadir.Open(nil, path, datadir.Program{})
	must(t, err)
	defer running.Close()
	if second, err := datadir.Open(salvage.NewDisk(nil), path, datadir.Program{}); err == nil {
		t.Error("the directory is open twice", second.Close())
	}
}

func TestAMarkerThatReturnsChangesNothing(t *testing.T) {
	for starts := 1; starts <= 2; starts++ { // the second start deletes the marker's manifest
		simulate(t, fmt.Sprint(starts, " starts"), func(t *testing.T) {
			c, m := threeRuns(t)
			c.stop()
			markers := m.files("store/marker.*")
			for _, name := range markers {
				must(t, os.Remove(name))
			}
			for range starts {
				c.start()
				c.publish(10)
				c.stop()
			}
			for _, name := range markers {
				must(t, os.WriteFile(name, nil, 0o600))
			}
			c.start()
			c.wantIntact(m)
		})
	}
}
