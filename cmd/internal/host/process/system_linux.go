package process

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// memoryFile returns the path of a file with this content, which lasts as long as the process.
func memoryFile(text []byte) (string, error) {
	fd, err := unix.MemfdCreate("setting", unix.MFD_CLOEXEC)
	if err != nil {
		return "", err
	}
	path := fmt.Sprintf("/proc/self/fd/%d", fd)
	return path, errors.Join(unix.Fchmod(fd, 0o600), os.WriteFile(path, text, 0o600))
}

// ChildAttributes makes the kernel kill a child process when this one dies.
func ChildAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }

// parentDeathSignal is the signal that this process gets when its parent dies. Only the main thread
// has that attribute, so it is read during package initialization.
var parentDeathSignal = threadDeathSignal()

func threadDeathSignal() (signal int32) {
	_, _, _ = unix.RawSyscall(unix.SYS_PRCTL, unix.PR_GET_PDEATHSIG, uintptr(unsafe.Pointer(&signal)), 0) // 0 on failure
	return signal
}

// holdParentDeathSignal keeps the goroutine on a thread that has parentDeathSignal, until release
// is called. An exec from another thread would drop the signal.
func holdParentDeathSignal() (release func()) {
	runtime.LockOSThread()
	_ = unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(parentDeathSignal), 0, 0, 0) // it fails only for an invalid signal
	return runtime.UnlockOSThread
}
