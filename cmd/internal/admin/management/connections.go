package management

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/cmd/internal/text/jsontable"
)

// ownConnections lists this node's clients.
func (c *Cluster) ownConnections(q connectionsRequest) []api.Connection {
	infos := c.clients.ConnectionsNamed(q.Name)
	rows := make([]api.Connection, len(infos))
	for i, x := range infos {
		peerHost, peerPort := HostPort(x.Peer)
		host, port := HostPort(x.Local)
		rows[i] = api.Connection{
			Type:                   "network",
			Name:                   x.Name,
			UserProvidedName:       x.Title,
			ContainerID:            x.Container,
			ClientID:               x.ClientID,
			Node:                   c.Name(),
			User:                   x.User,
			Vhost:                  x.Vhost,
			Protocol:               x.Protocol,
			State:                  x.State,
			PeerHost:               peerHost,
			PeerPort:               peerPort,
			Host:                   host,
			Port:                   port,
			Channels:               x.Channels,
			ChannelMax:             x.ChannelMax,
			FrameMax:               x.FrameMax,
			TimeoutSeconds:         int64(x.Heartbeat.Seconds()),
			ConnectedAt:            x.Since.UnixMilli(),
			ReceivedBytes:          x.Received,
			SentBytes:              x.Sent,
			UserWhoPerformedAction: x.User,
			Owner:                  x.Owner,
			Group:                  x.Group,
			ExactResume:            x.Exact,
			MessageStats:           connectionStats(c.traffic, &x),
			SSL:                    x.Secure,
			AuthMechanism:          x.Mechanism,
			ClientProperties:       jsontable.Decode(x.Properties),
		}
	}
	return rows
}

// Connections lists the clients of all nodes that answer, by name.
func (c *Cluster) Connections(ctx context.Context) []api.Connection {
	return c.ConnectionsNamed(ctx, "")
}

// ConnectionsNamed lists the clients with a name, or all if it is "". Nodes behind different proxies may use the same name.
func (c *Cluster) ConnectionsNamed(ctx context.Context, name string) []api.Connection {
	rows := []api.Connection{}
	for _, own := range groups.CallRunning(ctx, c.groups, connectionsMethod, connectionsRequest{name}) {
		rows = append(rows, own...)
	}
	rows = slices.DeleteFunc(rows, func(x api.Connection) bool { return name != "" && x.Name != name }) // 0.7.0 sends all
	slices.SortFunc(rows, func(a, b api.Connection) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Node, b.Node)) })
	return rows
}

// CloseConnection closes the named connection with reply code 320, on whichever node has it. It
// reports whether the connection was found.
func (c *Cluster) CloseConnection(ctx context.Context, name, reason string) (bool, error) {
	answers := groups.CallRunning(ctx, c.groups, closeMethod, closeRequest{Name: name, Reason: reason})
	for _, closed := range answers {
		if closed {
			return true, nil
		}
	}
	return false, c.checkAllAnswered(len(answers))
}

// CloseConnectionsOf closes a user's connections on every node, with reply code 320. A principal
// other than "" selects one of several users with that name.
func (c *Cluster) CloseConnectionsOf(ctx context.Context, user, principal, reason string) error {
	request := closeRequest{Name: user, Principal: principal, Reason: reason}
	return c.checkAllAnswered(len(groups.CallRunning(ctx, c.groups, closeUserMethod, request)))
}

// closeOwnConnectionsOf closes a user's connections to this node.
func (c *Cluster) closeOwnConnectionsOf(q closeRequest) bool {
	if q.Principal == "" {
		c.clients.CloseConnectionsOf(q.Name, q.Reason)
	} else {
		c.clients.CloseConnectionsOfPrincipal(q.Name, q.Principal, q.Reason)
	}
	return true
}

// checkAllAnswered returns an error if there are fewer answers than running nodes.
func (c *Cluster) checkAllAnswered(answers int) error {
	if all := len(c.groups.Running()); answers < all {
		return api.Unavailable{Err: fmt.Errorf("%d of %d nodes are unreachable, and the object may be on one of them", all-answers, all)}
	}
	return nil
}

// ConnectionsByUser counts the clients of all nodes that answer.
func (c *Cluster) ConnectionsByUser(ctx context.Context) map[string]int {
	users := map[string]int{}
	for _, own := range groups.CallRunning(ctx, c.groups, usersMethod, peer.None{}) {
		for user, connections := range own {
			users[user] += connections
		}
	}
	return users
}

// HostPort splits an address into host and port. The port is 0 if it is missing or invalid.
func HostPort(address string) (string, int) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return address, 0
	}
	n, err := strconv.Atoi(port)
	if err != nil {
		return host, 0
	}
	return host, n
}
