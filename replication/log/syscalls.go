package log

import (
	"bytes"
	"errors"
	"io"
	"runtime"
	"syscall"
	_ "unsafe" // for go:linkname

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"
)

// The two calls that every confirm waits for go to the kernel directly where the file system is the kernel's. Any other one, as tests have
// them, sees one WriteAt and one SyncData.

// piecesMax is how many pieces one pwritev takes (IOV_MAX).
const piecesMax = 1024

// writeAt writes pieces one behind the other, and uses the list up.
func writeAt(fs vfs.FS, f vfs.File, pieces [][]byte, offset int64) error {
	if fs != vfs.Default {
		_, err := f.WriteAt(bytes.Join(pieces, nil), offset)
		return err
	}
	return writeAll(pieces, offset, func(pieces [][]byte, offset int64) (int, error) { return unix.Pwritev(int(f.Fd()), pieces, offset) })
}

// writeAll repeats a write that may take only a part of what it is given.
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

// syncData makes a file's data durable. With handOver, other goroutines get the processor meanwhile.
func syncData(fs vfs.FS, f vfs.File, handOver bool) error {
	if fs != vfs.Default || !handOver {
		return f.SyncData()
	}
	defer runtime.KeepAlive(f)
	if errno := fdatasync(f.Fd()); errno != 0 {
		return errno
	}
	return nil
}

// fdatasync tells the runtime that it will block, so that other goroutines get its processor at once. After a usual call they wait
// until the runtime's monitor notices, which then polls every 20 us for a while. The runtime keeps both names for such use (go.dev/issue/67401).
// Between the two the stack must not grow.
//
//go:nosplit
//go:norace
//go:noinline
func fdatasync(fd uintptr) syscall.Errno {
	entersyscallblock()
	_, _, errno := syscall.RawSyscall6(syscall.SYS_FDATASYNC, fd, 0, 0, 0, 0, 0)
	exitsyscall()
	return errno
}

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()
