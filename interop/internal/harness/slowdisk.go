package harness

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/understudy-mq/understudy/internal/task"
)

// SlowDisk attaches strace to delay each fdatasync and fsync of the node, until stop is called.
// Without permission to trace, it pauses and resumes the process every 50 ms instead. how names the
// method used.
func (n *Node) SlowDisk(delay time.Duration) (stop func(), how string, err error) {
	stop, attached, err := delaySyncs(n.Pid(), delay)
	if err != nil {
		return nil, "", fmt.Errorf("slow disk: %w", err)
	}
	if !attached {
		return Starve(n, 50*time.Millisecond, 100*time.Millisecond), "process strobed, since strace may not attach", nil
	}
	return stop, fmt.Sprintf("fdatasync delayed by %v", delay), nil
}

func delaySyncs(pid int, delay time.Duration) (stop func(), attached bool, err error) {
	return inject(pid, "fdatasync,fsync", fmt.Sprintf("delay_exit=%d", delay.Microseconds()))
}

// Delaying returns a wrapper command under which some system calls, such as "fsync,fdatasync", take
// longer by delay. Unlike SlowDisk, it leaves all other calls at full speed.
func Delaying(calls string, delay time.Duration) []string {
	return []string{
		"strace", "-D", "-f", "-qq", "--seccomp-bpf", "-o", "/dev/null", "-e", "signal=none",
		"-e", "trace=" + calls, "-e", fmt.Sprintf("inject=%s:delay_exit=%d", calls, delay.Microseconds()),
	}
}

// HangDisk blocks every fdatasync and fsync of the node until stop is called, as an unreachable
// volume would. It needs strace and permission to trace.
func (n *Node) HangDisk() (stop func(), err error) {
	stop, attached, err := inject(n.Pid(), "fdatasync,fsync,sync_file_range", fmt.Sprintf("delay_enter=%d", time.Hour.Microseconds()))
	if err == nil && !attached {
		err = errors.New("strace may not attach")
	}
	if err != nil {
		return nil, fmt.Errorf("hung disk: %w", err)
	}
	return stop, nil
}

// FullDisk makes the allocation of new log files fail with ENOSPC, until stop is called. It needs
// strace and permission to trace.
func (n *Node) FullDisk() (stop func(), err error) {
	stop, attached, err := inject(n.Pid(), "fallocate", "error=ENOSPC")
	if err == nil && !attached {
		err = errors.New("strace may not attach")
	}
	if err != nil {
		return nil, fmt.Errorf("full disk: %w", err)
	}
	return stop, nil
}

// inject attaches strace, which injects a delay or an error into the given system calls until stop
// is called. attached is false if tracing is not permitted.
func inject(pid int, calls, what string) (stop func(), attached bool, err error) {
	if _, err := exec.LookPath("strace"); err != nil {
		return nil, false, fmt.Errorf("%w: install strace", err)
	}
	cmd := exec.Command("strace", "-f", "-p", fmt.Sprint(pid), "-o", "/dev/null", "-e", "trace="+calls, "-e", "inject="+calls+":"+what)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	said, err := cmd.StderrPipe()
	if err != nil {
		return nil, false, err
	}
	if err := cmd.Start(); err != nil {
		return nil, false, err
	}
	line, _ := bufio.NewReader(said).ReadString('\n')
	if !strings.Contains(line, "attached") {
		_ = cmd.Wait()
		return nil, false, nil
	}
	return func() {
		_ = cmd.Process.Signal(syscall.SIGINT) // strace detaches and leaves the node running
		_ = cmd.Wait()
	}, true, nil
}

// Process is a broker's process that can be paused.
type Process interface {
	Pause() error
	Resume() error
}

// Starve lets a process run only for the last part of each period, until stop is called.
func Starve(p Process, runs, period time.Duration) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil {
			resumes := time.Now().Add(period - runs)
			_ = p.Pause() // the process may have ended
			task.Sleep(ctx, time.Until(resumes))
			_ = p.Resume()
			task.Sleep(ctx, runs)
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}
