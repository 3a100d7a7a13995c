package ctl

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

const startupTimeout = 5 * time.Minute

var nodeCommands = []command{
	{usage: "status [--unit UNIT]", banner: "Status of node {node} ...", needs: needsProcess, run: status},
	{usage: "cluster_status", banner: "Cluster status of node {node} ...", needs: needsProcess, run: clusterStatus},
	{
		usage: "version", needs: needsNothing, run: func(c *call) error {
			c.report(api.CompatibleVersion, object{"result": "ok", "value": object{"version": api.CompatibleVersion}})
			return nil
		},
	},
	{usage: "server_version", banner: "Asking node {node} for its RabbitMQ version...", needs: needsProcess, run: serverVersion},
	{usage: "listeners", banner: "Asking node {node} to report its protocol listeners ...", needs: needsProcess, run: listListeners},
	{usage: "await_startup", needs: needsNothing, timeout: startupTimeout, run: awaitStartup},
	{usage: "wait [PIDFILE] [-P/--pid N]", needs: needsNothing, timeout: 10 * time.Second, run: wait},
	{
		usage:   "await_online_nodes COUNT",
		banner:  "Will wait for at least {0} nodes to join the cluster of {node}. Timeout: {seconds} seconds.",
		needs:   needsProcess,
		timeout: startupTimeout,
		run:     awaitNodes,
	},
	{
		usage: "set_cluster_name NAME", banner: "Setting cluster name to {0} ...",
		run: func(c *call) error { return c.put(path("cluster-name"), object{"name": c.args[0]}) },
	},
	{usage: "eval EXPRESSION", needs: needsNothing, run: eval},
	{usage: "list_feature_flags [COLUMN...]", banner: "Listing feature flags ...", needs: needsProcess, run: listFeatureFlags},
	{
		usage: "enable_feature_flag NAME [-e/--experimental] [-o/--opt-in]", run: enableFeatureFlag, announce: func(c *call) string {
			if c.args[0] == "all" {
				return "Enabling all feature flags ..."
			}
			return `Enabling feature flag "{0}" ...`
		},
	},
}

func serverVersion(c *call) error {
	var version string
	err := c.get(path("version"), &version)
	if err == nil {
		c.report(version, object{"result": "ok", "value": version})
	}
	return err
}

func listFeatureFlags(c *call) error {
	if !c.isDrained() {
		if err := c.connect(needsReady); err != nil {
			return err
		}
	}
	return list(c)
}

func enableFeatureFlag(c *call) error {
	if c.args[0] == "all" { // all feature flags of this broker are always enabled
		return nil
	}
	err := c.put(path("feature-flags", c.args[0], "enable"), object{})
	if hasStatus(err, http.StatusBadRequest) || hasStatus(err, http.StatusNotFound) {
		return fail(exitUsage, "This feature flag is not supported by node %s", c.node)
	}
	return err
}

// await polls until a condition has no error. It gives up at once at an error that waiting cannot
// cure, and once alive returns an error.
func (c *call) await(condition, alive func() error) error {
	done, err := poll(c.ctx, func() (bool, error) {
		err := condition()
		if errors.As(err, new(noResponse)) && !errors.Is(err, os.ErrPermission) {
			if gone := alive(); gone != nil {
				return true, gone
			}
			return false, err
		}
		return !errors.As(err, new(notReady)) && !errors.Is(err, errNameUnknown), err
	})
	if !done {
		return c.timedOut(err.Error())
	}
	return err
}

// awaitStartup waits for a node that has been started. As in RabbitMQ, it fails if none runs.
func awaitStartup(c *call) error {
	grace, cancel := context.WithTimeout(context.Background(), readyWait)
	defer cancel()
	return c.awaitReady(grace, c.started)
}

// awaitReady waits until ready returns nil. Once grace has ended, the node must at least respond.
func (c *call) awaitReady(grace context.Context, ready func() error) error {
	return c.await(ready, func() error {
		if grace.Err() == nil {
			return nil
		}
		return c.send(http.MethodGet, "/health/live", nil)
	})
}

// wait waits until the node is ready, and fails if the given process ends. Only rabbitmq-server
// writes a pid file, so one that does not exist is not waited for.
func wait(c *call) error {
	process := c.number("pid")
	if len(c.args) == 0 && process <= 0 {
		return c.misuse("No pid or pidfile specified")
	}
	began := time.Now()
	err := c.await(c.identify, func() error {
		if len(c.args) > 0 && time.Since(began) > min(readyWait, c.timeout()/2) { // a starting node first replaces a stale file
			text, _ := os.ReadFile(c.args[0])
			process, _ = strconv.Atoi(strings.TrimSpace(string(text)))
		}
		if process > 0 && hasEnded(process) {
			return fail(exitSoftware, "process is not running.")
		}
		return nil
	})
	if err == nil && !c.quiet() {
		c.say(c.expand("Applications 'rabbit_and_plugins' are running on node '{node}'"))
	}
	return err
}

func awaitNodes(c *call) error {
	count, err := strconv.Atoi(c.args[0])
	if err != nil {
		return c.misuse("the number of nodes must be an integer")
	}
	err = c.await(func() error {
		var cluster api.Cluster
		if err := c.get(path("cluster"), &cluster); hasStatus(err, http.StatusServiceUnavailable) {
			return notReady(err.Error())
		} else if err != nil {
			return err
		}
		if running := slices.DeleteFunc(cluster.Members, func(m api.Member) bool { return !m.Running }); len(running) < count {
			return notReady(fmt.Sprintf("%d of %d nodes are running", len(running), count))
		}
		return nil
	}, func() error { return nil })
	if f := (failure{}); errors.As(err, &f) && f.code == exitTimeout {
		return failure{exitSoftware, f.text} // RabbitMQ's exit code for this timeout
	}
	return err
}
