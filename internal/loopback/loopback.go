package loopback

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
)

// Ports below the range from which the usual kernels serve outgoing connections (Linux: 32768 and
// up).
const (
	firstPort = 18000
	portCount = 14000
)

// Held is a set of reserved loopback addresses.
type Held struct {
	Addresses []string // host:port
	locks     []*os.File
	once      sync.Once
}

// Hold reserves n free addresses until Release or the end of the process.
func Hold(n int) (*Held, error) {
	dir := filepath.Join(os.TempDir(), fmt.Sprintf("understudy-ports-%d", os.Getuid()))
	h := &Held{}
	for _, i := range rand.Perm(portCount) {
		if len(h.Addresses) == n {
			return h, nil
		}
		if err := h.add(dir, firstPort+i); err != nil {
			h.Release()
			return nil, err
		}
	}
	h.Release()
	return nil, fmt.Errorf("fewer than %d free loopback ports from %d to %d", n, firstPort, firstPort+portCount-1)
}

// TB is the part of testing.TB that Addresses needs.
type TB interface {
	Helper()
	Fatal(...any)
	Cleanup(func())
}

// Addresses holds n addresses until the test has ended.
func Addresses(t TB, n int) []string {
	t.Helper()
	h, err := Hold(n)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(h.Release)
	return h.Addresses
}

// Release gives the addresses back. The last holder removes the directory of lock files.
func (h *Held) Release() {
	h.once.Do(func() {
		for _, l := range h.locks {
			unlock(l)
		}
	})
}

// unlock removes a lock file while it is still locked, and its directory if that is then empty.
func unlock(lock *os.File) {
	_ = os.Remove(lock.Name())
	_ = lock.Close()
	_ = os.Remove(filepath.Dir(lock.Name()))
}

// isLinked reports whether an open file is still the one that its path names.
func isLinked(f *os.File) bool {
	open, err := f.Stat()
	named, err2 := os.Stat(f.Name())
	return err == nil && err2 == nil && os.SameFile(open, named)
}

// add takes a port if nobody holds it or listens on it.
func (h *Held) add(dir string, port int) error {
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, os.ErrExist) {
		return fmt.Errorf("create the directory for port locks: %w", err)
	}
	lock, err := os.OpenFile(filepath.Join(dir, strconv.Itoa(port)), os.O_RDWR|os.O_CREATE, 0o600)
	if errors.Is(err, os.ErrNotExist) {
		return nil // another process has just removed the directory: the next port creates it again
	}
	if err != nil {
		return fmt.Errorf("open a port's lock file: %w", err)
	}
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		_ = lock.Close()
		if errors.Is(err, syscall.EWOULDBLOCK) {
			return nil
		}
		return fmt.Errorf("locking a port: %w", err)
	}
	if !isLinked(lock) {
		return lock.Close() // its last holder has removed it, so the lock excludes nobody
	}
	if !isFree(port) {
		unlock(lock)
		return nil
	}
	h.Addresses = append(h.Addresses, fmt.Sprintf("127.0.0.1:%d", port))
	h.locks = append(h.locks, lock)
	return nil
}

// isFree reports whether a listener could bind the port. No process starts meanwhile, because a
// child would inherit the probe's socket and keep the port until its exec.
func isFree(port int) bool {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err != nil {
		return false
	}
	defer func() { _ = syscall.Close(fd) }()
	return syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1) == nil &&
		syscall.Bind(fd, &syscall.SockaddrInet4{Port: port, Addr: [4]byte{127, 0, 0, 1}}) == nil
}
