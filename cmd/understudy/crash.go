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

// In the data folder:
const (
	crashFile     = "crash.txt"      // what Go says of this process's crash; empty while it runs
	lastCrashFile = "last-crash.txt" // of the latest one before it that crashed
)

// crashBytesMax is what stays of a crash. Its beginning tells the reason, and where it was; what follows may be every goroutine there was.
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

// keepCrashes has what Go says of a crash written to the data folder too: standard error, where nobody keeps it, takes it along. What an
// earlier process left there is set aside and named. Nobody has the folder locked yet, but a process that runs there has said nothing.
func keepCrashes(fs vfs.FS, data string, logger *slog.Logger) error {
	if err := durable.MakeDir(fs, data, 0o755); err != nil {
		return err
	}
	path, last := filepath.Join(data, crashFile), filepath.Join(data, lastCrashFile)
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
