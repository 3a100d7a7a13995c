package harness

import (
	"bufio"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"time"
)

// SlowDisk attaches strace to delay each fdatasync and fsync of the node, until stop is called.
// Without permission to trace, it pauses and resumes the process every 50 ms instead. how names the
// method used.
func (n *Node) SlowDisk(delay time.Duration) (stop func(), how string, err error) {
	stop, attached, err := n.inject("fdatasync,fsync", fmt.Sprintf("delay_exit=%d", delay.Microseconds()))
	if err != nil {
		return nil, "", fmt.Errorf("slow disk: %w", err)
	}
	if !attached {
		return n.strobe(50 * time.Millisecond), "process strobed, since strace may not attach", nil
	}
	return stop, fmt.Sprintf("fdatasync delayed by %v", delay), nil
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
	stop, attached, err := n.inject("fdatasync,fsync,sync_file_range", fmt.Sprintf("delay_enter=%d", time.Hour.Microseconds()))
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
	stop, attached, err := n.inject("fallocate", "error=ENOSPC")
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
func (n *Node) inject(calls, what string) (stop func(), attached bool, err error) {
	if _, err := exec.LookPath("strace"); err != nil {
		return nil, false, fmt.Errorf("%w: install strace", err)
	}
	cmd := exec.Command("strace", "-f", "-p", fmt.Sprint(n.Pid()), "-o", "/dev/null", "-e", "trace="+calls, "-e", "inject="+calls+":"+what)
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

// strobe alternately pauses and resumes the process until stop is called.
func (n *Node) strobe(period time.Duration) (stop func()) {
	end := make(chan struct{})
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		tick := time.NewTicker(period)
		defer tick.Stop()
		for stopped := false; ; stopped = !stopped {
			if stopped {
				_ = n.Resume()
			} else {
				_ = n.Pause()
			}
			select {
			case <-tick.C:
			case <-end:
				_ = n.Resume()
				return
			}
		}
	}()
	return func() {
		close(end)
		<-ended
	}
}
