package main

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// stopTimeout is the time between interrupting a child and killing it.
const stopTimeout = 5 * time.Second

// watchdog runs its arguments, and kills their process group when the pipe at descriptor 3 closes.
// The tests of a runner that was killed would otherwise continue beside those of the next.
const watchdog = `( (read -r _ <&3; kill -s KILL 0) >/dev/null 2>&1 & ); exec "$@" 3<&-`

// process is a command with its directory and additional environment.
type process struct {
	args []string
	env  []string
	dir  string
}

// run runs the process in a session of its own, which ends with it. It returns the CPU time of
// the process and of the descendants that were waited for.
func (p process) run(ctx context.Context, output io.Writer) (time.Duration, error) {
	watched, alive, err := os.Pipe()
	if err != nil {
		return 0, err
	}
	defer func() { _ = errors.Join(watched.Close(), alive.Close()) }()
	cmd := exec.CommandContext(ctx, "sh", append([]string{"-c", watchdog, "sh"}, p.args...)...)
	cmd.ExtraFiles = []*os.File{watched}
	cmd.Dir = p.dir
	cmd.Env = append(cmd.Environ(), p.env...)
	cmd.Stdout = output
	cmd.Stderr = output
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) }
	cmd.WaitDelay = stopTimeout
	err = cmd.Run()
	if cmd.ProcessState == nil {
		return 0, err
	}
	killSession(cmd.Process.Pid)
	return cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), err
}

// killSession kills the processes that a session's leader has left. The tests give each node its
// own process group; those are found only where /proc exists, as the tests themselves require.
func killSession(leader int) {
	_ = syscall.Kill(-leader, syscall.SIGKILL) // fails if the process group is empty, as it usually is
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		if session, err := unix.Getsid(pid); err == nil && session == leader {
			_ = syscall.Kill(pid, syscall.SIGKILL) // the process may have exited meanwhile
		}
	}
}
