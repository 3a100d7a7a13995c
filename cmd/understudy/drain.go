package main

import (
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
)

func drainMember() *cobra.Command {
	var cancel, noWait bool
	cmd := verb("drain ID", "Move a node's leaders, replicas and clients to the other nodes", cobra.ExactArgs(1),
		func(c *client, args []string) error {
			id, err := parseNode(args[0])
			if err != nil {
				return err
			}
			if cancel {
				return remove(c, memberPath(id)+"/drain")
			}
			if _, err := c.do(http.MethodPost, memberPath(id)+"/drain", nil); err != nil || noWait {
				return err
			}
			d, err := awaitDrain(c, id)
			if err != nil {
				return err
			}
			return c.result(d, "node %d is drained: it can be stopped and removed", id)
		})
	cmd.Long = `Move a node's leaders and then its replicas to other nodes, close its clients in portions, and wait
until it is empty. It then refuses clients and is not ready, until it is removed or the drain is
cancelled. The drain continues if this command is interrupted. It is refused if the other nodes
cannot hold the replicas.`
	cmd.Flags().BoolVar(&cancel, "cancel", false, "let the node take replicas and clients again")
	cmd.Flags().BoolVar(&noWait, "no-wait", false, "return once the drain has begun")
	return cmd
}

func awaitDrain(c *client, id uint64) (d api.Drain, err error) {
	err = c.await(func() (string, error) {
		d = api.Drain{}
		if err := c.fetch(memberPath(id)+"/drain", &d); err != nil || d.Done {
			return "", err
		}
		if !d.Draining {
			return "", fmt.Errorf("the drain of node %d was cancelled", id)
		}
		left := fmt.Sprintf("node %d has %s, %s and %s left",
			id, counted(len(d.Leads), "leader"), counted(len(d.Replicas), "replica"), counted(d.Clients, "client"))
		if len(d.Moves) > 0 {
			left += fmt.Sprintf("; group %d: %s", d.Moves[0].Group, describeMove(d.Moves[0]))
		}
		return left, nil
	})
	return d, err
}

func replaceMember() *cobra.Command {
	cmd := verb("replace OLD NEW=HOST:PEERPORT",
		"Add a node, move an old or dead node's replicas, and remove that node", cobra.ExactArgs(2), replace)
	cmd.Long = `Add the node NEW, wait until it has been started with --join, promote it, drain the node OLD, and
remove that. If the command is interrupted, run it again.`
	return cmd
}

func replace(c *client, args []string) error {
	old, err := parseNode(args[0])
	if err != nil {
		return err
	}
	var next api.NewMember
	if next.ID, next.Address, err = config.ParseMember(args[1]); err != nil {
		return usageError{err}
	}
	if next.ID == old {
		return usageError{errors.New("the new node needs an id that the cluster has never had")}
	}
	var cluster api.Cluster
	read := func() error {
		cluster = api.Cluster{}
		return c.fetch("/api/cluster", &cluster)
	}
	if err := read(); err != nil {
		return err
	}
	former, there := memberOf(cluster, old)
	switch {
	case !there && !slices.Contains(cluster.Removed, old):
		return fmt.Errorf("node %d is not a member of the cluster", old)
	case cluster.Node == old:
		return fmt.Errorf("--admin-url is that of node %d, which is to be removed: use another node's", old)
	case former.Role == api.RoleProxy:
		next.Role = api.RoleProxy
	}
	if err := admit(c, next, func() (api.Member, error) {
		err := read()
		m, _ := memberOf(cluster, next.ID)
		return m, err
	}); err != nil {
		return err
	}
	var p api.Placement
	if there && c.fetch(placementPath, &p) == nil && p.Held == "" { // otherwise both nodes have every group
		if _, err := c.do(http.MethodPost, fmt.Sprint(memberPath(old), "/drain?replaced_by=", next.ID), nil); err != nil {
			return err
		}
		if _, err := awaitDrain(c, old); err != nil {
			return err
		}
	}
	if err := errors.Join(remove(c, memberPath(old)), read()); err != nil {
		return err
	}
	return c.result(cluster.Members, "node %d has replaced node %d, which can be stopped", next.ID, old)
}

// admit adds a node, waits until it runs, and promotes it unless it is a proxy.
func admit(c *client, next api.NewMember, look func() (api.Member, error)) error {
	if _, err := c.do(http.MethodPost, "/api/cluster/members", next); err != nil {
		return err
	}
	return c.await(func() (string, error) {
		m, err := look()
		switch {
		case err != nil:
		case !m.Running:
			return fmt.Sprintf("waiting for node %d: start it with --node-id %d --peer %s --join %s",
				next.ID, next.ID, next.Address, c.url), nil
		case m.Role != api.RoleProxy:
			_, err = c.do(http.MethodPost, memberPath(next.ID)+"/promote", nil)
		}
		return "", err
	})
}

func memberOf(cluster api.Cluster, id uint64) (api.Member, bool) {
	if i := slices.IndexFunc(cluster.Members, func(m api.Member) bool { return m.ID == id }); i >= 0 {
		return cluster.Members[i], true
	}
	return api.Member{}, false
}
