package ctl

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/understudy-mq/understudy/cmd/internal/config"
)

const serverUsage = `Usage: rabbitmq-server [-detached] [-rabbit KEY VALUE ...]

Runs "understudy serve" with RabbitMQ's configuration files and variables. Give Understudy's own
settings as UNDERSTUDY_ variables, and stop the node with "rabbitmqctl stop".`

// Server stands in for rabbitmq-server, and returns its exit code. It prepares the environment of
// the process and calls serve, which runs a node and may first execute the command line again.
func Server(ctx context.Context, p Process, args []string, serve func() int) int {
	c := &call{Process: p, ctx: ctx, flags: map[string]string{}}
	if slices.Contains(args, "--help") || slices.Contains(args, "-h") {
		c.println(serverUsage)
		return c.finish(nil)
	}
	detached := slices.Contains(args, "-detached")
	args = slices.DeleteFunc(slices.Clone(args), func(arg string) bool { return arg == "-detached" })
	if i := slices.Index(args, "--detached"); i >= 0 {
		fmt.Fprintln(c.Stderr, "The argument --detached is ignored, as in RabbitMQ. To run in the background, write -detached.")
		args = slices.Delete(args, i, i+1)
	}
	if err := c.checkServer(args); err != nil {
		return c.finish(err)
	}
	for len(args) > 0 && !strings.HasPrefix(args[0], "-") && !strings.HasPrefix(args[0], "+") {
		fmt.Fprintf(c.Stderr, "The argument %q is ignored, as in RabbitMQ.\n", args[0])
		args = args[1:]
	}
	if detached {
		return c.finish(c.detach(args))
	}
	if file := c.pidFile(); file != "" {
		if err := writeShared(file, strconv.Itoa(os.Getpid())); err != nil {
			return c.finish(fmt.Errorf("cannot write the pid file: %w; check the directory's owner, or set RABBITMQ_PID_FILE", err))
		}
		defer func() { _ = os.Remove(file) }() // the next start replaces a file that remains
	}
	if err := setServerVariables(strings.Join(args, " ")); err != nil {
		return c.finish(err)
	}
	return serve()
}

// setServerVariables makes the node read RabbitMQ's configuration and Erlang's arguments. A second
// call changes nothing.
func setServerVariables(arguments string) error {
	const variable = "RABBITMQ_SERVER_START_ARGS"
	if given := os.Getenv(variable); !strings.HasSuffix(given, arguments) {
		if err := os.Setenv(variable, given+" "+arguments); err != nil {
			return err
		}
	}
	return os.Setenv(config.Variable("rabbitmq-config"), "true")
}

// checkServer returns the reason why rabbitmq-server must not start a node, or nil.
func (c *call) checkServer(args []string) error {
	for i, arg := range args {
		// Whoever writes these does not want them ignored.
		if strings.HasPrefix(arg, "--") || (i == 0 && (arg == "stop" || arg == "status")) {
			name, _, _ := strings.Cut(arg, "=") // the value may be a secret
			return fail(exitUsage, "the argument %s is unknown\n%s", name, serverUsage)
		}
	}
	if _, err := os.Stat(packagedConfig); err == nil && c.Getenv("UNDERSTUDY_DATA") == "" && c.Getenv("UNDERSTUDY_CONFIG") == "" {
		return fail(exitUsage, "Start the installed node with `systemctl start understudy`, or name a data directory with UNDERSTUDY_DATA")
	}
	if c.isListening() {
		return errors.New("a node is already running in the data directory: stop it with `rabbitmqctl stop`")
	}
	return nil
}

// isListening reports whether a node accepts connections on the data directory's socket.
func (c *call) isListening() bool {
	conn, err := c.dial(c.ctx, "", "")
	return err == nil && conn.Close() == nil
}

// rabbitName returns the name that RabbitMQ's node would have, which is part of its file names.
func (c *call) rabbitName() string {
	name := cmp.Or(c.Getenv("RABBITMQ_NODENAME"), "rabbit")
	if strings.Contains(name, "@") {
		return name
	}
	host, _ := os.Hostname() // "" still gives a valid file name
	host, _, _ = strings.Cut(host, ".")
	return name + "@" + host
}

// pidFile returns the path of the pid file, or "" for none. By default there is one only if the
// data is in RabbitMQ's directory, as in the switching image.
func (c *call) pidFile() string {
	base := filepath.Dir(c.Getenv("UNDERSTUDY_DATA"))
	usual := when(filepath.Base(base) == "mnesia", filepath.Join(base, c.rabbitName()+".pid"))
	return cmp.Or(c.Getenv("RABBITMQ_PID_FILE"), usual)
}

// writeShared writes a file that every user may read. It writes in place, because the file may be
// mounted into a container.
func writeShared(file, text string) error {
	defer syscall.Umask(syscall.Umask(0o022))
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	return os.WriteFile(file, []byte(text), 0o644)
}

// detach runs rabbitmq-server in the background, with its output in a log file. It returns once the
// node listens, so that a script sees a failed start.
func (c *call) detach(args []string) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	file := filepath.Join(cmp.Or(c.Getenv("RABBITMQ_LOG_BASE"), "/var/log/rabbitmq"), c.rabbitName()+".log")
	output, err := os.OpenFile(file, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return fmt.Errorf("cannot open the log: %w; set RABBITMQ_LOG_BASE to a writable directory", err)
	}
	defer output.Close()
	start, _ := output.Seek(0, io.SeekEnd) // fails only for a device, which is not read back
	child, err := syscall.ForkExec(program, append([]string{c.Name}, args...), &syscall.ProcAttr{
		Env:   os.Environ(),
		Files: []uintptr{os.Stdin.Fd(), output.Fd(), output.Fd()},
		Sys:   &syscall.SysProcAttr{Setsid: true},
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.ctx, defaultTimeout)
	defer cancel()
	_, err = poll(ctx, func() (bool, error) {
		if ended, _ := syscall.Wait4(child, nil, syscall.WNOHANG, nil); ended == child {
			text, _ := io.ReadAll(io.NewSectionReader(output, start, 1<<16))
			return true, fmt.Errorf("the node has not started; %s has:\n%s", file, bytes.TrimSpace(text))
		}
		return c.isListening(), nil
	})
	return err
}
