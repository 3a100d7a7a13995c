package pagecache

import (
	"bytes"
	"errors"
	"io"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// page is a page that is full of a letter.
func page(letter byte) []byte { return bytes.Repeat([]byte{letter}, pageBytes) }

// reads checks the first letter of each page of a file; "-" is for no such file.
func reads(t *testing.T, d *Disk, name, want string) {
	t.Helper()
	f, err := d.Open(name)
	if errors.Is(err, syscall.ENOENT) && want == "-" {
		return
	}
	must(t, err)
	b, err := io.ReadAll(f)
	must(t, err)
	got := ""
	for at := 0; at < len(b); at += pageBytes {
		got += string(rune(max(b[at], '0')))
	}
	if got != want {
		t.Errorf("%s has the pages %q, want %q", name, got, want)
	}
}

// made returns a disk with a synced file of two pages.
func made(t *testing.T) (*Disk, vfs.File) {
	t.Helper()
	d := New(1)
	f, err := d.Create("/f", "")
	must(t, err)
	write(t, f, 0, 'a', 'b')
	must(t, f.Sync())
	syncRoot(t, d)
	return d, f
}

func write(t *testing.T, f vfs.File, first int64, letters ...byte) {
	t.Helper()
	for i, letter := range letters {
		_, err := f.WriteAt(page(letter), (first+int64(i))*pageBytes)
		must(t, err)
	}
}

func syncRoot(t *testing.T, d *Disk) {
	t.Helper()
	dir, err := d.OpenDir("/")
	must(t, err)
	must(t, dir.Sync())
}

// failing makes all calls of one kind fail with err.
func failing(d *Disk, kind errorfs.OpKind, err error) {
	d.FailWith(func(op errorfs.Op) error {
		if op.Kind == kind {
			return err
		}
		return nil
	})
}

func TestDataOfAFailedSyncStaysReadableButIsNotOnTheDisk(t *testing.T) {
	d, f := made(t)
	write(t, f, 1, 'c', 'd')
	failing(d, errorfs.OpFileSyncData, syscall.EIO)
	if err := f.SyncData(); !errors.Is(err, syscall.EIO) {
		t.Fatal(err)
	}
	d.FailWith(nil)
	d = d.Restart()
	reads(t, d, "/f", "acd")
	f, err := d.OpenReadWrite("/f", "")
	must(t, err)
	must(t, f.Sync())
	reads(t, d.Cut(), "/f", "ab0")
	write(t, f, 1, 'c', 'd', 'e') // the first two of these pages were written before
	must(t, f.Sync())
	reads(t, d, "/f", "acde")
	reads(t, d.Cut(), "/f", "ab0e")
	d.Evict()
	reads(t, d, "/f", "ab0e")
	write(t, f, 1, 'c', 'd')
	must(t, f.Sync())
	reads(t, d.Cut(), "/f", "acde")
}

func TestAPowerCutKeepsTheConfiguredShareOfUnsyncedData(t *testing.T) {
	for keep, want := range map[int][2]string{0: {"ab", "-"}, 100: {"cd", "cd"}} {
		d, f := made(t)
		d.Keep = keep
		write(t, f, 0, 'c', 'd')
		must(t, d.Link("/f", "/g"))
		reads(t, d.Cut(), "/f", want[0])
		reads(t, d.Cut(), "/g", want[1])
	}
}

func TestARenameIsAtomicAndDurableOnceItsDirectoryIsSynced(t *testing.T) {
	d, _ := made(t)
	must(t, d.Rename("/f", "/g"))
	reads(t, d.Cut(), "/f", "ab")
	reads(t, d.Cut(), "/g", "-")
	syncRoot(t, d)
	reads(t, d.Cut(), "/f", "-")
	reads(t, d.Cut(), "/g", "ab")
	must(t, d.Remove("/g"))
	reads(t, d, "/g", "-")
	reads(t, d.Cut(), "/g", "ab")
}

func TestAfterAFailedSyncOfADirectoryNothingChangesUntilAPowerCut(t *testing.T) {
	d, _ := made(t)
	must(t, d.Rename("/f", "/g"))
	dir, err := d.OpenDir("/")
	must(t, err)
	failing(d, errorfs.OpFileSync, syscall.EIO)
	if err := dir.Sync(); !errors.Is(err, syscall.EIO) {
		t.Fatal(err)
	}
	d.FailWith(nil)
	next := d.Restart()
	reads(t, next, "/g", "ab")
	if err := next.Remove("/g"); !errors.Is(err, syscall.EROFS) {
		t.Errorf("a change: %v", err)
	}
	next = next.Cut()
	reads(t, next, "/f", "ab")
	must(t, next.Remove("/f"))
}

func TestAFailedWriteHasWrittenHalf(t *testing.T) {
	d, f := made(t)
	failing(d, errorfs.OpFileWriteAt, syscall.ENOSPC)
	n, err := f.WriteAt(append(page('c'), page('d')...), 0)
	if n != pageBytes || !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("%d, %v", n, err)
	}
	reads(t, d, "/f", "cb")
}

func TestALockEndsWithItsProcess(t *testing.T) {
	d, _ := made(t)
	lock, err := d.Lock("/lock")
	must(t, err)
	if _, err := d.Lock("/lock"); err == nil {
		t.Error("locked twice")
	}
	_, err = d.Restart().Lock("/lock")
	must(t, err)
	must(t, lock.Close())
	_, err = d.Lock("/lock")
	must(t, err)
}
