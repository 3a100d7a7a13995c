package ctl

import (
	"cmp"
	"errors"
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/discovery"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/internal/peersecret"
	"github.com/understudy-mq/understudy/replication/transport"
)

// otherChecks are the commands that can ask another node, apart from those named check_.
var otherChecks = strings.Fields("status cluster_status server_version listeners await_startup await_online_nodes wait " +
	"await_online_quorum_plus_one await_online_synchronized_mirror node_health_check ping is_running is_booting alarms " +
	"has_reached_target_cluster_size")

// namedHost returns the host of the node that -n names, or "" unless that is another host.
func (c *call) namedHost() string {
	name := c.flags["node"]
	prefix, host, _ := strings.Cut(name, "@")
	isID := strings.Trim(host, "0123456789") == ""
	if isID || prefix == "" || c.remote() != "" || c.isThisNode(name) {
		return ""
	}
	return host
}

// selectNode directs a check to the peer port of the node that -n names, if that is on another host.
func (c *call) selectNode() error {
	host := c.namedHost()
	isCheck := strings.HasPrefix(c.command.name(), "check_") || slices.Contains(otherChecks, c.command.name())
	if !isCheck || host == "" {
		return nil
	}
	secret := c.flags["erlang-cookie"]
	if secret == "" {
		secret = config.FindCookie(c.Getenv)
	}
	if secret == "" {
		return errors.New("unable to perform an operation on node '" + c.flags["node"] + "' without its cookie: " +
			"give --erlang-cookie, or set " + urlVariable + " to its admin port")
	}
	guard, err := peersecret.New(peersecret.Options{Secrets: []string{secret}})
	address := net.JoinHostPort(host, cmp.Or(c.Getenv("RABBITMQ_DIST_PORT"), discovery.DefaultPort))
	c.otherHost = host
	c.web = &http.Client{Transport: discovery.Prober{Address: address, Transport: transport.Options{Guard: guard}}}
	return err
}
