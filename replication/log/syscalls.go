package log

import (
	"bytes"
	"errors"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"

	"github.com/understudy-mq/understudy/internal/atrest"
)

// Every confirm waits for one write and one sync. On the real file system both may bypass vfs. Any
// other file system, such as those of tests, sees one WriteAt and one SyncData.

// piecesMax is how many buffers one pwritev takes (IOV_MAX).
const piecesMax = 1024

// writeAt writes the buffers in pieces one after another, and may modify that list.
func writeAt(fs vfs.FS, f vfs.File, pieces [][]byte, offset int64) error {
	if f, ok := f.(*atrest.File); ok {
		return f.WritePieces(pieces, offset)
	}
	if fs != vfs.Default {
		_, err := f.WriteAt(bytes.Join(pieces, nil), offset)
		return err
	}
	return writeAll(pieces, offset, func(pieces [][]byte, offset int64) (int, error) { return unix.Pwritev(int(f.Fd()), pieces, offset) })
}

// writeAll repeats a vectored write until all buffers are written.
func writeAll(pieces [][]byte, offset int64, write func([][]byte, int64) (int, error)) error {
	for len(pieces) > 0 {
		n, err := write(pieces[:min(len(pieces), piecesMax)], offset)
		switch {
		case errors.Is(err, unix.EINTR):
			continue
		case err != nil:
			return err
		case n == 0:
			return io.ErrShortWrite
		}
		offset += int64(n)
		for len(pieces) > 0 && n >= len(pieces[0]) {
			n, pieces = n-len(pieces[0]), pieces[1:]
		}
		if n > 0 {
			pieces[0] = pieces[0][n:]
		}
	}
	return nil
}

// syncData makes a file's data durable. With handOver, it releases its Go scheduler processor to
// other goroutines meanwhile.
func syncData(fs vfs.FS, f vfs.File, handOver bool) error {
	if f, ok := f.(*atrest.File); ok {
		return f.SyncWith(func(raw vfs.File) error { return syncData(fs.Unwrap(), raw, handOver) })
	}
	if fs != vfs.Default || !handOver {
		return f.SyncData()
	}
	return syncHandingOver(f)
}
