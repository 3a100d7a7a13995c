package process

import (
	"fmt"
	"os"
	"runtime"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// Track runs the laps of package crowd. A lap is one byte that takes the way of a client's input: through the kernel's list of
// ready sockets, which no metric of the runtime shows, and then through the scheduler's queue.
type Track struct {
	mu          sync.Mutex // held during a lap
	write, read *os.File
	poller      syscall.RawConn // of read
}

// NewTrack returns a Track that is never closed.
func NewTrack() (*Track, error) {
	read, write, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("open the pipe that paces new connections: %w", err)
	}
	poller, err := read.SyscallConn()
	return &Track{write: write, read: read, poller: poller}, err
}

// Lap implements crowd.Lap.
func (t *Track) Lap() (processors int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	var token [1]byte
	sent := false
	_ = t.poller.Read(func(fd uintptr) (done bool) { // after an error the caller goes on without a pause
		if sent {
			_, err := unix.Read(int(fd), token[:])
			return err != unix.EAGAIN
		}
		// A byte that was written before this call could be read at once, without the poller.
		_, err := t.write.Write(token[:])
		sent = true
		return err != nil
	})
	return runtime.GOMAXPROCS(0)
}
