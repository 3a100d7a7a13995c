package splitfile

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func stored(t *testing.T, fs vfs.FS) (sum int64) {
	names, err := fs.List("/")
	must(t, err)
	for _, name := range names {
		info, err := fs.Stat(name)
		must(t, err)
		sum += info.Size()
	}
	return sum
}

func TestAFileIsContinuedAfterCrashesAndShrinksAsItIsRead(t *testing.T) {
	const write = 50_000
	want := make([]byte, 60*write)
	_, _ = rand.NewChaCha8([32]byte{}).Read(want)
	disk := vfs.NewCrashableMem()
	for _, end := range []int{9 * write, 31 * write, len(want)} {
		disk = disk.CrashClone(vfs.CrashCloneCfg{})
		f, err := FS{FS: disk}.OpenReadWrite("/1", vfs.WriteCategoryUnspecified)
		must(t, err)
		have, err := io.ReadAll(f)
		if err != nil || !bytes.HasPrefix(want, have) || (len(have) == 0) != (end == 9*write) {
			t.Fatalf("%d bytes after a crash: %v", len(have), err)
		}
		for b := range slices.Chunk(want[len(have):end], write) {
			_, err := f.Write(b)
			must(t, err)
		}
		dir, err := disk.OpenDir("/")
		must(t, errors.Join(err, dir.Sync(), f.Close()))
	}
	fs := FS{FS: disk, Consumes: true}
	f, err := fs.Open("/1")
	must(t, err)
	for got := make([]byte, write); len(want) > 0; want = want[write:] {
		_, err := io.ReadFull(f, got)
		if left := stored(t, disk); err != nil || !bytes.HasPrefix(want, got) || left > int64(len(want))+PartBytes(0) {
			t.Fatalf("%d bytes before the end, %d are stored: %v", len(want), left, err)
		}
	}
	must(t, errors.Join(f.Close(), fs.Remove("/1")))
	if left := stored(t, disk); left != 0 {
		t.Errorf("%d bytes are left", left)
	}
}
