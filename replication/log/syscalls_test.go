package log

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"
)

func TestAShortOrInterruptedWriteIsResumed(t *testing.T) {
	const want = "..one and another"
	for limit := 1; limit <= len(want); limit++ {
		file, calls := bytes.Repeat([]byte("."), len(want)), 0
		err := writeAll([][]byte{[]byte("one"), nil, []byte(" and "), []byte("another"), nil},
			2, func(pieces [][]byte, offset int64) (int, error) {
				calls++
				if calls%2 == 0 {
					return -1, unix.EINTR
				}
				b := slices.Concat(pieces...)
				return copy(file[offset:], b[:min(len(b), limit)]), nil
			})
		if err != nil || string(file) != want {
			t.Errorf("%d bytes a call: %q, %v", limit, file, err)
		}
	}
	if err := writeAll([][]byte{{1}}, 0, func([][]byte, int64) (int, error) { return 0, nil }); !errors.Is(err, io.ErrShortWrite) {
		t.Errorf("a write that takes nothing: %v", err)
	}
}

func TestAVectoredWriteTakesAnyNumberOfBuffersAndReturnsErrors(t *testing.T) {
	fs, path := vfs.Default, filepath.Join(t.TempDir(), "file")
	f, err := fs.Create(path, category)
	if err != nil {
		t.Fatal(err)
	}
	want := make([]byte, 7*piecesMax)
	_, _ = rand.NewChaCha8([32]byte{}).Read(want)
	if err := errors.Join(writeAt(fs, f, slices.Collect(slices.Chunk(want, 3)), 5), syncData(fs, f, true), f.Close()); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(readFile(t, fs, path)[5:], want) {
		t.Error("the file has other bytes")
	}
	for _, err := range []error{writeAt(fs, f, [][]byte{want}, 0), syncData(fs, f, true)} {
		if !errors.Is(err, unix.EBADF) {
			t.Errorf("of a closed file: %v", err)
		}
	}
}
