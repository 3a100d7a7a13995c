package process

import (
	"errors"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/replication/durable"
)

// Files in the data directory.
const (
	crashFile     = "crash.txt"      // the runtime's crash output; empty while the process runs
	LastCrashFile = "last-crash.txt" // the most recent earlier crash
)

// crashBytesMax limits the kept crash output. The cause comes first, and the other goroutines
// follow.
const crashBytesMax = 1 << 20

// CrashBySignal makes a panic or a fatal error end the process with SIGABRT. Go would exit with 2,
// the code for wrong settings, after which systemd does not restart the node. A core dump would
// hold messages and passwords, so there is none unless GOTRACEBACK=crash asks for it.
func CrashBySignal() {
	if os.Getenv("GOTRACEBACK") != "crash" {
		_ = syscall.Setrlimit(syscall.RLIMIT_CORE, &syscall.Rlimit{}) // the systemd unit forbids the call, and sets the limit itself
	}
	debug.SetTraceback("crash")
}

// RecordCrashes also sends the runtime's crash output to the data directory, because standard error
// may not be kept. It renames and logs the output of an earlier crash.
func RecordCrashes(fs vfs.FS, data string, logger *slog.Logger) error {
	if err := durable.MakeDir(fs, data, 0o755); err != nil {
		return err
	}
	path := filepath.Join(data, crashFile)
	last := filepath.Join(data, LastCrashFile)
	if info, err := os.Stat(path); err == nil && info.Size() > 0 {
		if err := errors.Join(os.Truncate(path, min(info.Size(), crashBytesMax)), durable.Rename(fs, path, last)); err != nil {
			return err
		}
		logger.Warn("the previous process crashed", "trace", last)
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(debug.SetCrashOutput(f, debug.CrashOptions{}), f.Close())
}

// ShutDownSockets ends this process's TCP connections and gives up its ports. The kernel does so
// for a process that has ended, but not while one of its threads waits for a disk that does not
// answer: until then clients and peers would talk to a dead node.
func ShutDownSockets() {
	open, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		return // without /proc, the sockets are left for the kernel to close
	}
	for _, file := range open {
		fd, err := strconv.Atoi(file.Name())
		if err != nil {
			continue
		}
		switch at, _ := syscall.Getsockname(fd); at.(type) {
		case *syscall.SockaddrInet4, *syscall.SockaddrInet6:
			_ = syscall.Shutdown(fd, syscall.SHUT_RDWR) // fails harmlessly for a socket that is no longer connected
		}
	}
}

// duplicateWindow is the time in which a further signal counts as a duplicate. Some supervisors
// signal both the process and its group.
const duplicateWindow = 100 * time.Millisecond

// StopSignals returns a channel of stop signals, without duplicates.
func StopSignals() chan os.Signal {
	all := make(chan os.Signal, 2)
	meant := make(chan os.Signal, 2)
	signal.Notify(all, syscall.SIGTERM, syscall.SIGINT)
	go dropDuplicates(all, meant)
	return meant
}

// dropDuplicates forwards each signal, unless it follows a forwarded one within duplicateWindow.
func dropDuplicates(all <-chan os.Signal, meant chan<- os.Signal) {
	var forwarded time.Time
	for s := range all {
		if time.Since(forwarded) >= duplicateWindow {
			meant <- s
			forwarded = time.Now()
		}
	}
}
