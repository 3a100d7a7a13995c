package ctl

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

const (
	runningText  = "RabbitMQ on node {node} is fully booted and running"
	noAlarmsText = "Node {node} reported no alarms, local or clusterwide"
	alarmsBanner = "Asking node {node} to report any local resource alarms ..."
	storeBanner  = "Checking if metadata store on node {node} has finished initializing ..."
	storeText    = "Metadata store on node {node} has completed its initialization"
)

var checkCommands = needing(needsProcess, []command{
	{
		usage: "ping", banner: "Will ping {node}. This only checks if the OS process is running and registered with epmd. Timeout: {seconds}000 ms.",
		run: func(c *call) error {
			if err := c.filled(); err != nil {
				return err
			}
			c.say("Ping succeeded")
			return nil
		}, // run is reached only if the node has responded
	},
	{usage: "check_running", banner: "Checking if RabbitMQ is running on node {node} ...", run: checkRunning(runningText)},
	{usage: "is_running", banner: "Asking node {node} for its status ...", run: isRunning},
	{usage: "is_booting", banner: "Asking node {node} for its boot status ...", run: isBooting},
	{usage: "check_local_alarms", banner: alarmsBanner, run: check("local-alarms", "Node {node} reported no local alarms")},
	{usage: "check_alarms", banner: alarmsBanner, run: check("alarms", noAlarmsText)},
	{usage: "alarms", banner: "Asking node {node} to report any known resource alarms ...", run: listAlarms},
	{
		usage: "check_port_listener PORT", banner: "Asking node {node} if there's an active listener on port {0} ...",
		run: checkListener("port", "A listener for port {0} is running on node {node}."),
	},
	{
		usage: "check_protocol_listener PROTOCOL", banner: "Asking node {node} if there's an active listener for protocol {0} ...",
		run: checkListener("protocol", "A listener for protocol {0} is running on node {node}."),
	},
	{
		usage: "check_port_connectivity [-a/--address HOST]", run: checkConnectivity, announce: func(c *call) string {
			return "Testing TCP connections to all active listeners on node {node} using " +
				cmp.Or(when(c.flags["address"] != "", c.flags["address"]+" for node IP address"), "hostname resolution") + " ..."
		},
	},
	{
		usage: "check_virtual_hosts", banner: "Checking if all vhosts are running on node {node} ...",
		run: check("virtual-hosts", "Node {node} reported all vhosts as running"),
	},
	{
		usage:  "check_certificate_expiration [--within N] [--unit UNIT]",
		banner: "Checking certificate expiration for all certificates on node {node} ...",
		run: func(c *call) error {
			period := c.flag("within", "4") + " " + strings.ToLower(c.flag("unit", "weeks"))
			return check("certificate-expiration "+period, "No certificates are expiring within "+period+".")(c)
		},
	},
	{usage: "check_if_metadata_store_is_initialized", banner: storeBanner, run: check("metadata-store initialized", storeText)},
	{
		usage:  "check_if_metadata_store_is_initialized_with_data",
		banner: storeBanner,
		run:    check("metadata-store initialized with-data", storeText),
	},
	{
		usage: "check_if_node_is_quorum_critical", banner: "Checking if node {node} is critical for quorum of any queues/streams ...",
		run: check("node-is-quorum-critical", "Node {node} reported no queues/streams with minimum quorum"),
	},
	{
		usage: "check_if_node_is_mirror_sync_critical", banner: "Checking if node {node} is critical for data safety of any queues ...",
		run: check("node-is-mirror-sync-critical", "Node {node} reported no classic mirrored queues without online synchronised mirrors"),
	},
	{
		usage:  "check_if_new_quorum_queue_replicas_have_finished_initial_sync",
		run:    checkRunning("Node {node} reported no replicas that are still being copied"),
		banner: "Checking if node {node} has replicas that are still being copied ...",
	},
	{
		usage:  "check_for_quorum_queues_without_an_elected_leader [PATTERN] [--across-all-vhosts]",
		banner: "Checking if all queues of node {node} have a leader ...",
		run:    check("quorum-queues-without-elected-leaders all-vhosts", "Node {node} reported all quorum queues as having a leader"),
	},
	{
		usage: "check_if_cluster_has_classic_queue_mirroring_policy",
		run:   check("metadata-store initialized", "No policy mirrors classic queues: the keys for mirroring have no effect"),
	},
	{
		usage: "check_if_any_deprecated_features_are_used",
		run:   check("metadata-store initialized", "No deprecated feature is in use: Understudy deprecates none"),
	},
	{
		usage: "has_reached_target_cluster_size", banner: "Checking if the cluster of node {node} has reached its target size ...",
		run: check("reached-target-cluster-size", "Cluster of node {node} has reached its target size"),
	},
	{
		usage: "node_health_check", run: func(c *call) error { return c.health("metadata-store initialized") },
		banner: "This command is DEPRECATED and is a no-op. It will be removed in a future version. \n" +
			"Use one of the options covered in https://www.rabbitmq.com/monitoring.html#health-checks instead.",
	},
})

func needing(state need, commands []command) []command {
	for i := range commands {
		commands[i].needs = state
	}
	return commands
}

// alarmed is the error of a health check that has failed because of these alarms.
type alarmed []api.Alarm

func (a alarmed) Error() string { return join(a, "\n", alarmText) }

// health runs one of the API's health checks.
func (c *call) health(route string) error {
	body, err := c.request(http.MethodGet, c.route("health checks "+route), nil)
	var result struct{ Alarms alarmed }
	if err != nil && json.Unmarshal(body, &result) == nil && len(result.Alarms) > 0 {
		return result.Alarms
	}
	return err
}

// check returns a command that prints the text if a health check passes.
func check(route, text string) func(*call) error {
	return func(c *call) error {
		err := c.health(route)
		if err == nil {
			c.report(when(!c.on("silent"), c.expand(text)), object{"result": "ok"})
		}
		return err
	}
}

func checkListener(kind, text string) func(*call) error {
	return func(c *call) error {
		err := c.health(kind + "-listener {0}")
		if hasStatus(err, http.StatusServiceUnavailable) {
			return fmt.Errorf("no listener for %s %s is active on node %s: %w", kind, c.args[0], c.node, err)
		}
		if err == nil {
			c.report(c.expand(text), object{"node": c.node, kind: c.args[0], "result": "ok"})
		}
		return err
	}
}

// running is started, but accepts a drained node, so that a liveness probe does not end its
// maintenance.
func (c *call) running() error {
	err := c.started()
	if errors.As(err, new(notReady)) && c.isDrained() {
		return nil
	}
	return err
}

// filled returns an error while a node that began without data copies its cluster's. A rolling restart
// of pods without volumes must wait for that, whichever command is its probe.
func (c *call) filled() error {
	var cluster api.Cluster
	switch err := c.get(path("cluster"), &cluster); {
	case api.IsFilling(err):
		return err
	case cluster.Filling != "":
		return errors.New(cluster.Filling)
	}
	return nil
}

// checkRunning returns a command that prints the text if the node runs and has its data.
func checkRunning(text string) func(*call) error {
	return func(c *call) error {
		err := c.running()
		if err == nil {
			err = c.filled()
		}
		if err == nil {
			c.say(c.expand(text))
		}
		return err
	}
}

// isReady prints the text ready if the node is ready, and else the text otherwise. Unlike a health
// check, it succeeds in both cases.
func (c *call) isReady(ready, otherwise string, resultIfReady bool) error {
	text, result := c.expand(ready), resultIfReady
	if err := c.running(); errors.As(err, new(notReady)) {
		text, result = c.expand(otherwise), !result
	} else if err != nil {
		return err
	}
	c.report(text, object{"message": text, "result": result})
	return nil
}

func isRunning(c *call) error {
	return c.isReady(runningText, "RabbitMQ on node {node} is not running or has not fully booted yet (check with is_booting)", true)
}

func isBooting(c *call) error {
	return c.isReady("RabbitMQ on node {node} is fully booted (check with is_running), stopped or has not started booting yet",
		"RabbitMQ on node {node} is booting", false)
}

func listAlarms(c *call) error {
	var list alarmed
	switch err := c.health("alarms"); {
	case err == nil:
		c.report(c.expand(noAlarmsText), object{"alarms": []string{}, "node": c.node, "result": "ok"})
	case errors.As(err, &list):
		at := map[bool][]string{true: {}, false: {}}
		for _, a := range list {
			at[a.Node == c.node] = append(at[a.Node == c.node], alarmText(a))
		}
		c.report(list.Error(), object{
			"local":   at[true],
			"global":  at[false],
			"message": c.expand("Node {node} reported alarms"),
			"result":  "ok",
		})
	default:
		return err
	}
	return nil
}

// checkConnectivity connects to the node's listeners for clients. Those for other nodes would log
// each probe as a failed peer.
func checkConnectivity(c *call) error {
	list, err := c.listeners()
	if err != nil {
		return err
	}
	list = slices.DeleteFunc(list, func(l listener) bool { return l.Protocol == "clustering" || l.Protocol == "link" })
	slices.SortFunc(list, func(a, b listener) int { return a.Port - b.Port })
	for _, l := range list {
		host := c.hostOf(l)
		address := net.JoinHostPort(cmp.Or(c.flags["address"], host), strconv.Itoa(l.Port))
		if !c.isJSON() {
			c.println("Will connect to " + address)
		}
		conn, err := new(net.Dialer).DialContext(c.ctx, "tcp", address)
		if err != nil {
			return fmt.Errorf("cannot connect to the %s listener of node %s: %w", l.Protocol, c.node, err)
		}
		_ = conn.Close() // nothing was sent
	}
	ports := join(list, ", ", func(l listener) string { return strconv.Itoa(l.Port) })
	c.report(fmt.Sprintf("Successfully connected to ports %s on node %s (using node hostname resolution)", ports, c.node),
		object{"listeners": list, "node": c.node, "result": "ok"})
	return nil
}

// hostOf returns the host at which a listener is reached from here.
func (c *call) hostOf(l listener) string {
	if c.otherHost != "" {
		return c.otherHost
	}
	if u, err := url.Parse(c.remote()); err == nil && u.Host != "" {
		return u.Hostname()
	}
	if host := strings.Trim(l.Interface, "[]"); !net.ParseIP(host).IsUnspecified() {
		return host
	}
	return "127.0.0.1" // an image may have no /etc/hosts
}
