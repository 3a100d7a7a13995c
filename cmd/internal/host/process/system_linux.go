package process

import (
	"errors"
	"fmt"
	"os"
	"syscall"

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
