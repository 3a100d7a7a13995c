package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/host/process"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
	"github.com/understudy-mq/understudy/cmd/internal/tools/localpair"
)

const demoTimeout = 110 * time.Second

// Run demonstrates a failover, or with traces the trace of one message, and prints each step to
// out. The spans are also sent to the OpenTelemetry collector at endpoint, unless that is empty.
func Run(interruptible context.Context, out io.Writer, traces bool, endpoint string) error {
	ctx, cancel := context.WithTimeout(interruptible, demoTimeout)
	defer cancel()
	return inDirectory(interruptible, out, func(d *demo) error {
		if traces {
			return d.trace(ctx, endpoint)
		}
		return d.failOver(ctx)
	})
}

type demo struct {
	dir     string
	out     io.Writer
	primary localpair.Site // only for a trace
}

// inDirectory runs a demo in a temporary directory.
func inDirectory(interruptible context.Context, out io.Writer, run func(*demo) error) error {
	dir, err := os.MkdirTemp("", "understudy-demo-")
	if err != nil {
		return err
	}
	err = run(&demo{dir: dir, out: out})
	if err != nil && interruptible.Err() != nil {
		err = errors.New("interrupted; the demo's nodes and files were removed")
	}
	return errors.Join(err, os.RemoveAll(dir))
}

func (d *demo) say(format string, args ...any) { fmt.Fprintf(d.out, format+"\n", args...) }

// showProgress reports slow work until the result is called.
func showProgress(text string) (stop func()) {
	progress := console.Reporter{Out: os.Stderr, Terminal: console.IsScreen(os.Stderr)}
	return progress.Start(func() string { return text })
}

func (d *demo) startPair(ctx context.Context, listen string, log slog.Handler) (*localpair.Pair, error) {
	defer showProgress("starting two sites")()
	return localpair.Start(ctx, localpair.Options{Dir: d.dir, Listen: listen, Launch: launch, Logger: slog.New(log)})
}

// launch is a localpair.Launcher that runs a node as a child process.
func launch(ctx context.Context, flags []string, ended func()) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, program, append([]string{"serve"}, flags...)...)
	cmd.SysProcAttr = process.ChildAttributes()
	if err := cmd.Start(); err != nil {
		return err
	}
	go func() {
		_ = cmd.Wait()
		ended()
	}()
	return nil
}
