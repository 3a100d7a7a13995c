package log

import (
	"runtime"
	"syscall"
	_ "unsafe" // for go:linkname

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"
)

// syncHandingOver is f.SyncData, but lets other goroutines run at once.
func syncHandingOver(f vfs.File) error {
	defer runtime.KeepAlive(f)
	if errno := fdatasync(f.Fd()); errno != 0 {
		return errno
	}
	return nil
}

// evictFile removes a file's synced data from the page cache.
func evictFile(f vfs.File) {
	if fd := f.Fd(); fd != vfs.InvalidFd {
		_ = unix.Fadvise(int(fd), 0, 0, unix.FADV_DONTNEED) // it is only advice
	}
}

// fdatasync tells the runtime that it will block, which releases its processor at once. After an
// ordinary system call that takes until the runtime's monitor notices, which then polls every 20 us
// for a while. The runtime keeps both linked names for such use (go.dev/issue/67401). The stack
// must not grow between the two calls.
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
