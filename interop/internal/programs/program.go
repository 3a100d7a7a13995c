package programs

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// timeout bounds the wait for a line.
const timeout = harness.Timeout

// lineMax bounds what a program may print in one line.
const lineMax = 1 << 20

// These limits block a program that prints faster than its test reads: the pipe's size, and the
// number of buffered lines. So when the test reacts to a line, such as by killing a node, even a
// fast program still has most of its work to do.
const (
	pipeBytes  = 4096
	linesAhead = 100
)

// Client returns the command for one of a library's programs: an interpreter with a file, or a
// binary. The package comment lists the environment variables that are added.
type Client func(program string, args ...string) *exec.Cmd

// Program is a running client program.
type Program struct {
	t     testing.TB
	name  string
	in    io.Writer
	lines chan string
	said  []string
	ahead []string // delivery lines that arrived while the test waited for another line
}

// Start starts one of a client library's test programs with the environment variables (KEY=VALUE)
// added. It is killed when the test ends, and waits wherever it prints once it is about 700 short
// lines ahead of what the test has read.
func (c Client) Start(t testing.TB, env []string, program string, args ...string) *Program {
	t.Helper()
	cmd := c(program, args...)
	if cmd.Env == nil {
		cmd.Env = os.Environ()
	}
	cmd.Env = append(cmd.Env, env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	out, err := smallPipe(cmd)
	if err != nil {
		t.Fatal(err)
	}
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stderr = cmd.Stdout // a traceback then fails the test as unexpected output
	if err := cmd.Start(); err != nil {
		t.Fatalf("%s: %v", program, err)
	}
	p := &Program{t: t, name: strings.Join(append([]string{program}, args...), " "), in: in, lines: make(chan string, linesAhead)}
	end := make(chan struct{})
	go p.read(out, end)
	t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		close(end)
		_ = cmd.Wait()
	})
	return p
}

// smallPipe gives the command a pipe of pipeBytes to print to.
func smallPipe(cmd *exec.Cmd) (io.Reader, error) {
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	raw, err := out.(*os.File).SyscallConn()
	if err != nil {
		return nil, err
	}
	var refused error
	err = raw.Control(func(fd uintptr) { _, refused = unix.FcntlInt(fd, unix.F_SETPIPE_SZ, pipeBytes) })
	return out, errors.Join(err, refused)
}

// read makes lines of what the program prints, until it ends or end is closed.
func (p *Program) read(out io.Reader, end <-chan struct{}) {
	defer close(p.lines)
	s := bufio.NewScanner(out)
	s.Buffer(nil, lineMax)
	for s.Scan() {
		select {
		case p.lines <- s.Text():
		case <-end:
			return
		}
	}
	if errors.Is(s.Err(), bufio.ErrTooLong) { // other errors mean that the program has ended
		select {
		case p.lines <- fmt.Sprintf("error: the program printed a line of more than %d bytes", lineMax):
		case <-end:
		}
	}
}

// Tell gives the program a line to read on its standard input.
func (p *Program) Tell(line string) {
	p.t.Helper()
	if _, err := fmt.Fprintln(p.in, line); err != nil {
		p.t.Fatalf("%s does not hear %q: %v\n%s", p.name, line, err, p.tail())
	}
}

// Line waits for the next line; more is false once the program has ended.
func (p *Program) Line() (line string, more bool) {
	p.t.Helper()
	select {
	case line, more = <-p.lines:
		if more {
			p.said = append(p.said, line)
		}
		return line, more
	case <-time.After(timeout):
		p.t.Fatalf("%s says nothing for %v after:\n%s", p.name, timeout, p.tail())
	}
	panic("unreachable")
}

// mustLine waits for the program's next line of output, and fails the test if the program has
// ended.
func (p *Program) mustLine() string {
	p.t.Helper()
	line, more := p.Line()
	if !more {
		p.t.Fatalf("%s ended after:\n%s", p.name, p.tail())
	}
	return line
}

// saidMeanwhile returns the unread lines, without waiting.
func (p *Program) saidMeanwhile() []string {
	var lines []string
	for {
		select {
		case line, more := <-p.lines:
			if !more {
				return lines
			}
			lines = append(lines, line)
		default:
			return lines
		}
	}
}

// Says waits for the next lines, which must be these.
func (p *Program) Says(lines ...string) {
	p.t.Helper()
	for _, want := range lines {
		if got := p.mustLine(); got != want {
			p.t.Fatalf("%s says %q, want %q\n%s", p.name, got, want, p.rest())
		}
	}
}

// Ends waits for the program to exit, and fails the test if it prints another line.
func (p *Program) Ends() {
	p.t.Helper()
	if line, more := p.Line(); more {
		p.t.Fatalf("%s says %q, want nothing more\n%s", p.name, line, p.rest())
	}
}

// tail returns the last lines that the program printed.
func (p *Program) tail() string {
	return strings.Join(p.said[max(0, len(p.said)-40):], "\n")
}

// rest returns the output that follows within a moment, such as the rest of a traceback.
func (p *Program) rest() string {
	var b strings.Builder
	for {
		select {
		case line, ok := <-p.lines:
			if !ok {
				return b.String()
			}
			b.WriteString(line + "\n")
		case <-time.After(time.Second):
			return b.String()
		}
	}
}
