package main

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"runtime/debug"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/replication/durable"
)

// Files in the data directory.
const (
	crashFile     = "crash.txt"      // the runtime's crash output; empty while the process runs
	lastCrashFile = "last-crash.txt" // the most recent earlier crash
)

// crashBytesMax limits the kept crash output. The cause comes first, and the other goroutines
// follow.
const crashBytesMax = 1 << 20

// crashBySignal makes a panic or a fatal error end the process with SIGABRT. Go would exit with 2,
// the code for wrong settings, after which systemd does not restart the node. A core dump would
// hold messages and passwords, so there is none unless GOTRACEBACK=crash asks for it.
func crashBySignal() {
	if os.Getenv("GOTRACEBACK") != "crash" {
		_ = syscall.Setrlimit(syscall.RLIMIT_CORE, &syscall.Rlimit{}) // the systemd unit forbids the call, and sets the limit itself
	}
	debug.SetTraceback("crash")
}

// keepCrashes also sends the runtime's crash output to the data directory, because standard error
// may not be kept. It renames and logs the output of an earlier crash.
func keepCrashes(fs vfs.FS, data string, logger *slog.Logger) error {
	if err := durable.MakeDir(fs, data, 0o755); err != nil {
		return err
	}
	path := filepath.Join(data, crashFile)
	last := filepath.Join(data, lastCrashFile)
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
