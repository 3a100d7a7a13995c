package ctl

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/task"
)

// joinWait is how long join_cluster waits for the other node, which scripts start at the same time.
const joinWait = 45 * time.Second

var clusterCommands = needing(needsProcess, []command{
	{usage: "join_cluster NODE [--disc] [--ram]", banner: "Clustering node {node} with {0}", timeout: startupTimeout, run: joinCluster},
	{usage: "reset", banner: "Resetting node {node} ...", run: reset},
	{usage: "force_reset", banner: "Forcefully resetting node {node} ...", run: reset},
	{usage: "forget_cluster_node NODE", banner: "Removing node {0} from the cluster", run: forgetNode},
	{
		usage: "change_cluster_node_type TYPE", banner: "Turning {node} into a {0} node",
		run: func(c *call) error { // every node has a disk, as in RabbitMQ 4.3
			if !slices.Contains([]string{"disc", "disk", "ram"}, c.args[0]) {
				return c.misuse("the type must be disc or ram")
			}
			return nil
		},
	},
})

// depart sends a request to leave the cluster to a stopped node.
func (c *call) depart(path string, to api.Joining) (d api.Departure, err error) {
	text, err := c.request(http.MethodPost, path, to)
	if hasStatus(err, http.StatusConflict) {
		return d, fail(exitSoftware, "%v", err)
	}
	if err != nil {
		return d, err
	}
	return d, json.Unmarshal(text, &d)
}

func reset(c *call) error {
	if !c.isStopped() {
		return fail(exitUsage, "This command requires the 'rabbit' app to be stopped on the target node. Stop it with 'rabbitmqctl stop_app'.")
	}
	d, err := c.depart(api.ResetPath, api.Joining{})
	if d.Stays {
		fmt.Fprintln(c.Stderr, "The node stays a member of its cluster, and keeps its data. "+
			"To take it out, run forget_cluster_node on another node, and then reset again.")
	}
	return err
}

// joinCluster stops a running node for the join, and starts it again, as RabbitMQ 4.1 does.
func joinCluster(c *call) error {
	if c.remote() != "" {
		return fail(exitUsage, "Run this command on the node's host or in its container, without %s", urlVariable)
	}
	if c.isStopped() {
		return requestJoin(c)
	}
	if err := stopApp(c); err != nil {
		return err
	}
	refused := requestJoin(c)
	started := startApp(c)
	return cmp.Or(refused, started)
}

func requestJoin(c *call) error {
	node := c.args[0]
	if !strings.Contains(node, "@") { // RabbitMQ adds the local host
		_, host, _ := strings.Cut(c.rabbitName(), "@")
		node += "@" + host
	}
	for began := time.Now(); ; {
		d, err := c.depart(api.JoinPath, api.Joining{Node: node})
		if d.Stays {
			c.inform("The node is already a member of this cluster")
		}
		if !hasStatus(err, http.StatusServiceUnavailable) || time.Since(began) > min(joinWait, c.timeout()/2) {
			return err
		}
		if !task.Sleep(c.ctx, time.Second) {
			return err
		}
	}
}

// forgetNode removes a member that does not run. After a replaced volume, two members may have its
// name for a moment.
func forgetNode(c *call) error {
	var cluster api.Cluster
	if err := c.get(path("cluster"), &cluster); err != nil {
		return err
	}
	named := slices.DeleteFunc(cluster.Members, func(m api.Member) bool { return !isNamed(m, c.args[0]) })
	if len(named) == 0 {
		return fail(exitUnavailable, "%s is not a member of the cluster: cluster_status lists the members", c.args[0])
	}
	stopped := slices.DeleteFunc(named, func(m api.Member) bool { return m.Running })
	if len(stopped) == 0 {
		return fail(exitUnavailable, "%s is running: stop it with stop_app first", c.args[0])
	}
	if slices.ContainsFunc(stopped, func(m api.Member) bool { return m.Address != stopped[0].Address }) {
		return fail(exitData, "%s matches several members: give the name as cluster_status prints it", c.args[0])
	}
	return c.delete(path("cluster", "members", fmt.Sprint(stopped[0].ID)))
}

// isNamed reports whether a name is a member's own, or has the host of its name in RabbitMQ.
func isNamed(m api.Member, name string) bool {
	_, host, _ := strings.Cut(name, "@")
	_, own, known := strings.Cut(m.RabbitMQName, "@")
	return name == api.NodeName(m.ID) || (known && sameHost(own, host))
}

// useRabbitMQNames gives the nodes of a survey the names that they have in RabbitMQ's configuration.
func (c *call) useRabbitMQNames(s *survey) error {
	var cluster api.Cluster
	if err := c.get(path("cluster"), &cluster); err != nil {
		return err
	}
	names := map[string]string{}
	for _, m := range cluster.Members {
		names[api.NodeName(m.ID)] = m.RabbitMQName
	}
	for i, n := range s.nodes {
		s.nodes[i].Name = cmp.Or(names[n.Name], n.Name)
	}
	for i, l := range s.overview.Listeners {
		s.overview.Listeners[i].Node = cmp.Or(names[l.Node], l.Node)
	}
	return nil
}
