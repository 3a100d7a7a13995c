package loopback

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
)

// Ports below the range from which the usual kernels serve outgoing connections (Linux: 32768 and up).
const (
	firstPort = 18000
	portCount = 14000
)

// Held are addresses that are kept for whoever asked.
type Held struct {
	Addresses []string // host:port
	locks     []*os.File
	once      sync.Once
}

// Hold keeps n addresses that nothing listens on now, until Release or the end of the process.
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

// TB is what Addresses needs of a test.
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
	l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
	if err != nil {
		unlock(lock) // the port is in use
		return nil
	}
	h.Addresses, h.locks = append(h.Addresses, l.Addr().String()), append(h.locks, lock)
	return l.Close()
}
