//go:build !linux

package process

import (
	"errors"
	"os"
	"syscall"
)

// memoryFile refuses any content. macOS has no in-memory file that can be opened again by a path,
// and a temporary file would leave passwords and keys on the disk.
func memoryFile(text []byte) (string, error) {
	if len(text) == 0 {
		return os.DevNull, nil
	}
	return "", errors.New("a setting can name a pipe only on Linux: use a regular file")
}

// ChildAttributes returns nil. Only Linux can kill a child process when its parent dies.
func ChildAttributes() *syscall.SysProcAttr { return nil }

// CacheID returns "", so every crash counts as a loss of power.
func CacheID(string) string { return "" }
