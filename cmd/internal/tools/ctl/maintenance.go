package ctl

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

var maintenanceCommands = []command{
	{usage: "stop [PIDFILE] [--idempotent]", needs: needsNothing, timeout: startupTimeout, run: stop},
	{
		usage: "shutdown [--wait]", banner: "Shutting down RabbitMQ node {node} ...",
		needs: needsProcess, timeout: startupTimeout, run: endProcess,
	},
	{
		usage: "drain", banner: "Will put node {node} into maintenance mode. The node will no longer serve any client traffic!",
		needs: needsProcess, timeout: startupTimeout, run: drain,
	},
	{
		usage: "revive", needs: needsProcess, timeout: startupTimeout, run: startApp,
		banner: "Will put node {node} back into regular operating mode. The node will again serve client traffic and host primary queue replicas.",
	},
	{
		usage: "await_online_quorum_plus_one", needs: needsProcess, timeout: 2 * time.Minute, run: awaitSpareQuorum,
		banner: "Will wait for a quorum + 1 of nodes to be online for all quorum queues and streams for {seconds} seconds...",
	},
	{
		usage: "await_online_synchronized_mirror", needs: needsProcess, timeout: 2 * time.Minute, run: awaitSpareQuorum,
		banner: "Will wait for a synchronised mirror be online for all classic mirrored queues for {seconds} seconds...",
	},
	{usage: "rebalance [TYPE] [--vhost-pattern PATTERN] [--queue-pattern PATTERN]", run: rebalance},
	{usage: "post_upgrade", run: rebalance},
}

func stop(c *call) error {
	err := c.connect(needsProcess)
	if c.on("idempotent") && errors.Is(err, errNotRunning) {
		return nil
	}
	if err != nil {
		return err
	}
	c.inform("Stopping and halting node " + c.node + " ...")
	return endProcess(c)
}

// endProcess stops the node gracefully. It waits for the process to end, because scripts start the
// next one at once.
func endProcess(c *call) error {
	process, err := c.nodeProcess()
	if err != nil {
		return err
	}
	if err := syscall.Kill(process, syscall.SIGTERM); err != nil {
		return fmt.Errorf("cannot signal the node's process %d: %w", process, err)
	}
	if done, _ := poll(c.ctx, func() (bool, error) { return c.flags["wait"] == "false" || hasEnded(process), nil }); !done {
		return c.timedOut("the node has not stopped: see its log")
	}
	return nil
}

// nodeProcess returns the ID of the process behind the data directory's socket. A pid file or the
// node's own report could name an unrelated process, after a restart or in another container.
func (c *call) nodeProcess() (process int, err error) {
	elsewhere := fail(exitUsage, "Run this command on the node's host or in its container, without %s", urlVariable)
	if c.remote() != "" {
		return 0, elsewhere
	}
	conn, err := c.dial(c.ctx, "", "")
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	raw, err := conn.(syscall.Conn).SyscallConn()
	if err != nil {
		return 0, err
	}
	if closed := raw.Control(func(socket uintptr) { process, err = peerProcess(int(socket)) }); closed != nil {
		return 0, closed
	}
	if err == nil && process <= 0 {
		return 0, elsewhere
	}
	return process, err
}

// hasEnded reports whether a process is gone, or is a zombie whose other threads have ended. The
// first process of a container often does not reap zombies.
func hasEnded(process int) bool {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", process)) // only Linux has the file
	return syscall.Kill(process, 0) == syscall.ESRCH ||
		(bytes.Contains(status, []byte("\nState:\tZ")) && bytes.Contains(status, []byte("\nThreads:\t1\n")))
}

// drain stops the node as stop_app does, which closes its clients and transfers its leadership.
func drain(c *call) error {
	if err := stopApp(c); err != nil {
		return err
	}
	return c.send(http.MethodPost, api.MaintenancePath, nil)
}

func (c *call) isDrained() bool { return c.send(http.MethodGet, api.MaintenancePath, nil) == nil }

// awaitSpareQuorum waits until every Raft group would keep its quorum without this node.
func awaitSpareQuorum(c *call) error {
	done, err := poll(c.ctx, func() (bool, error) {
		err := c.health("node-is-quorum-critical")
		if hasStatus(err, http.StatusServiceUnavailable) && c.isStopped() { // the node is in no quorum
			return true, nil
		}
		return !hasStatus(err, http.StatusServiceUnavailable), err
	})
	if !done {
		return c.timedOut(err.Error())
	}
	return err
}

func rebalance(c *call) error {
	if len(c.args) > 0 && !slices.Contains(words("all quorum classic stream"), c.args[0]) {
		return c.misuse("the type must be all, quorum, classic or stream")
	}
	c.inform("Understudy balances its Raft leaders automatically; `understudy groups` shows them.")
	return c.send(http.MethodPost, path("rebalance", "queues"), nil)
}
