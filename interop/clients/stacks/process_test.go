//go:build interop

package stacks

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/understudy-mq/understudy/internal/task"
)

// The roles of an application's processes.
const (
	publisher = "publisher"
	worker    = "worker"
	caller    = "caller"
	server    = "server"
)

// The first words of the lines that count. The supervisor adds the crashes.
const (
	eventOK      = "@ok"
	eventFailed  = "@failed"
	eventTimeout = "@timeout"
	eventDone    = "@done"
	eventCrashed = "@crashed"
)

const (
	requestInterval = 100 * time.Millisecond
	restartDelay    = 2 * time.Second
)

// process is one replica of a role.
type process struct {
	app       *application
	role, url string
	successes atomic.Int64
}

// supervise runs the process until the context ends, and restarts it as a service manager would.
func (p *process) supervise(ctx context.Context) {
	for {
		p.app.ledger.record(p.role, fmt.Sprint(eventCrashed, " ", p.run(ctx)))
		if !task.Sleep(ctx, restartDelay) {
			return
		}
	}
}

// run runs the program once, and ends its children with it.
func (p *process) run(ctx context.Context) error {
	cmd := p.app.client(strings.TrimSuffix(p.app.id, perMessage)+"-app", p.role)
	cmd.Env = append(cmd.Environ(), "AMQP_URL="+p.url, fmt.Sprint("CALL_SECONDS=", p.app.callSeconds))
	if p.connectsPerMessage() {
		cmd.Env = append(cmd.Env, "PER_MESSAGE=1")
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	input, inputErr := cmd.StdinPipe()
	output, writeEnd, err := os.Pipe()
	if err := errors.Join(inputErr, err); err != nil {
		return err
	}
	defer func() { _ = output.Close() }()
	cmd.Stdout, cmd.Stderr = writeEnd, writeEnd
	if err := errors.Join(cmd.Start(), writeEnd.Close()); err != nil {
		return err
	}
	var helpers sync.WaitGroup
	defer helpers.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) })
	answered := make(chan struct{}, 1)
	helpers.Go(func() { p.read(output, answered) })
	if p.sends() {
		helpers.Go(func() { p.request(ctx, input, answered) })
	}
	return cmd.Wait()
}

func (p *process) sends() bool { return p.role == publisher || p.role == caller }

func (p *process) connectsPerMessage() bool {
	return p.role == publisher && strings.HasSuffix(p.app.id, perMessage)
}

// request gives the program one number after another to send.
func (p *process) request(ctx context.Context, input io.Writer, answered <-chan struct{}) {
	for task.Sleep(ctx, requestInterval) {
		if p.app.paused.Load() {
			continue
		}
		if _, err := fmt.Fprintln(input, p.app.numbers.Add(1)); err != nil {
			return
		}
		select {
		case <-answered:
		case <-ctx.Done():
		}
	}
}

func (p *process) read(output io.Reader, answered chan<- struct{}) {
	for lines := bufio.NewScanner(output); lines.Scan(); {
		p.app.ledger.record(p.role, lines.Text())
		event, _, _ := strings.Cut(lines.Text(), " ")
		if event == eventOK || event == eventDone {
			p.successes.Add(1)
		}
		if event == eventOK || event == eventFailed || event == eventTimeout {
			answered <- struct{}{}
		}
	}
}
