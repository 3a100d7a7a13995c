//go:build device

package log

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"
)

// device is a real file system whose block device can run out of space, like a thin volume: ext4 on
// a loop device, backed by an image in a tmpfs. It needs root, so it is behind a build tag instead
// of being skipped. Run it with `make device`.
type device struct {
	t                       *testing.T
	below, image, loop, top string
}

func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v: %s", name, strings.Join(args, " "), err, out)
	}
	return strings.TrimSpace(string(out))
}

func newDevice(t *testing.T) *device {
	d := &device{t: t, below: t.TempDir(), top: t.TempDir()}
	d.image = filepath.Join(d.below, "image")
	run(t, "mount", "-t", "tmpfs", "-o", "size=80m", "tmpfs", d.below)
	t.Cleanup(func() { run(t, "umount", "-l", d.below) }) // unmount lazily, because a failed test leaves its log open
	if err := os.WriteFile(d.image, make([]byte, 64<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	run(t, "mkfs.ext4", "-q", "-E", "nodiscard,lazy_itable_init=0,lazy_journal_init=0", d.image)
	d.loop = run(t, "losetup", "--show", "-f", d.image)
	t.Cleanup(func() { run(t, "losetup", "-d", d.loop) })
	// A loop device reports a short write as a success, so limit each request to one page.
	requests := filepath.Join("/sys/block", filepath.Base(d.loop), "queue/max_sectors_kb")
	if err := os.WriteFile(requests, []byte("4"), 0o644); err != nil {
		t.Fatal(err)
	}
	run(t, "mount", d.loop, d.top)
	t.Cleanup(func() { run(t, "umount", "-l", d.top) })
	return d
}

// remount discards the data that is only in the page cache.
func (d *device) remount() {
	run(d.t, "umount", d.top)
	run(d.t, "mount", d.loop, d.top)
}

var extent = regexp.MustCompile(`(?m)^\s*\d+:\s*(\d+)\.\.\s*(\d+):\s*(\d+)\.\.`)

// exhaust removes the backing storage of a file from an offset on. mend makes space available
// again.
func (d *device) exhaust(file string, from int64) (mend func()) {
	d.t.Helper()
	top, err := os.Open(d.top)
	if err != nil {
		d.t.Fatal(err)
	}
	if err := errors.Join(unix.Syncfs(int(top.Fd())), top.Close()); err != nil {
		d.t.Fatal(err)
	}
	const block = 4096
	first := (from + block - 1) / block
	for _, e := range extent.FindAllStringSubmatch(run(d.t, "filefrag", "-v", "-b4096", file), -1) {
		var n [3]int64
		for i := range n {
			n[i], _ = strconv.ParseInt(e[i+1], 10, 64)
		}
		if skip := max(first-n[0], 0); n[0]+skip <= n[1] {
			run(d.t, "fallocate", "-p", "-o", strconv.FormatInt((n[2]+skip)*block, 10),
				"-l", strconv.FormatInt((n[1]+1-n[0]-skip)*block, 10), d.image)
		}
	}
	filler, err := os.Create(filepath.Join(d.below, "filler"))
	for err == nil {
		_, err = filler.Write(make([]byte, block))
	}
	if !errors.Is(err, syscall.ENOSPC) {
		d.t.Fatal(err)
	}
	return func() {
		if err := errors.Join(filler.Close(), os.Remove(filler.Name())); err != nil {
			d.t.Fatal(err)
		}
	}
}

// Data that a failed sync has lost, within a segment or while sealing it, must not be acknowledged,
// and later writes must not depend on it.
func TestALogOnADeviceThatFailsLosesNoAcknowledgedEntry(t *testing.T) {
	for name, last := range map[string]uint64{"in a segment": 12, "where it is sealed": 300} {
		t.Run(name, func(t *testing.T) {
			d := newDevice(t)
			o := testOptions(t, vfs.Default)
			o.Dir, o.SegmentBytes = filepath.Join(d.top, "log"), 1<<20
			ended := make(chan error, 1)
			o.Fatal = func(err error) { ended <- err }
			o.Full = func(err error) { ended <- fmt.Errorf("the disk is said to be full: %v", err) }
			l := mustOpen(t, o)
			appendSync(t, l.Group(1), Write{Entries: testEntries(1, 1, 10, 1, 5000)})
			mend := d.exhaust(l.segmentPath(1), l.Segments()[0].Bytes)
			l.Group(1).Append(Write{Entries: testEntries(1, 11, last, 1, 5000), Sync: true}, func() { ended <- nil })
			if err := <-ended; !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, syscall.EIO) {
				t.Fatalf("the log ended with %v, want Fatal with the cause and no acknowledgement", err)
			}
			mustClose(t, l)
			mend()
			l = mustOpen(t, o) // reopen, as the next process would
			seen, _ := l.Group(1).LastIndex()
			appendSync(t, l.Group(1), Write{Entries: testEntries(1, seen+1, seen+3, 1, 5000)})
			mustClose(t, l)
			d.remount()
			l = mustOpen(t, o)
			wantLog(t, l.Group(1), 1, seen+3, always(1), 5000)
			mustClose(t, l)
			t.Logf("entries up to %d were seen after the failure, and are there after the device was mounted again", seen)
		})
	}
}
