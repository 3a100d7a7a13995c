package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
)

func statusCommand() *cobra.Command {
	return verb("status", "Show the cluster's health, nodes and Raft groups as one node sees them", cobra.NoArgs,
		func(c *client, _ []string) (err error) {
			var s struct {
				Cluster api.Cluster `json:"cluster"`
				Groups  []api.Group `json:"groups"`
				Status  api.Status  `json:"status"`
			}
			if s.Status, err = c.verdict(); err != nil {
				return err
			}
			if err := c.read("/api/cluster", &s.Cluster); err != nil {
				return err
			}
			if err := c.read("/api/groups", &s.Groups); err != nil {
				return err
			}
			if c.json {
				return json.NewEncoder(c.out).Encode(s)
			}
			printStatus(c, &s.Cluster, &s.Status)
			fmt.Fprintln(c.out)
			if err := memberTable(c, s.Cluster.Members); err != nil {
				return err
			}
			fmt.Fprintln(c.out)
			return groupTable(c, s.Groups)
		})
}

func printStatus(c *client, cluster *api.Cluster, s *api.Status) {
	ready := "ready"
	if !cluster.Ready {
		ready = "not ready: " + cluster.Reason
	}
	fmt.Fprintf(c.out, "cluster %s, node %d, understudy %s, %s\n", cluster.ID, cluster.Node, cluster.Version, ready)
	if s.Role != "" {
		serves := map[bool]string{true: "serves clients", false: "serves no clients"}[s.Active]
		fmt.Fprintf(c.out, "role: %s; this node %s; %d of %d voters reachable\n", s.Role, serves, s.Quorum.Reachable, s.Quorum.Voters)
	}
	printReplication(c, s)
	fmt.Fprintf(c.out, "last good backup: %s\n", backupAge(cluster.BackupAge))
	c.printVerdict(s)
}

func groupTable(c *client, groups []api.Group) error {
	rows := make([][]any, len(groups))
	for i, g := range groups {
		rows[i] = []any{g.Group, g.Role, g.Leader, g.Term, g.Applied, g.Fingerprint, g.Error}
	}
	return table(c.out, []string{"GROUP", "ROLE", "LEADER", "TERM", "APPLIED", "FINGERPRINT", "ERROR"}, rows)
}

func memberTable(c *client, members []api.Member) error {
	titles := []string{"NODE", "ADDRESS", "ROLE", "RUNNING", "STATE", "LEADS", "ALARMS"}
	placed := slices.ContainsFunc(members, func(m api.Member) bool {
		return m.Zone != "" || m.Draining || m.Weight != members[0].Weight || len(m.Replicas) != len(members[0].Replicas)
	})
	if placed {
		titles = append(titles, "ZONE", "WEIGHT", "REPLICAS", "DRAINING")
	}
	rows := make([][]any, len(members))
	for i, m := range members {
		rows[i] = []any{
			m.ID, m.Address, m.Role, m.Running, m.State, joined(m.Leads), strings.Join(m.Alarms, ","),
			m.Zone, m.Weight, len(m.Replicas), m.Draining,
		}[:len(titles)]
	}
	return table(c.out, titles, rows)
}

// joined returns numbers with commas between them.
func joined(ids []uint64) string {
	texts := make([]string, len(ids))
	for i, id := range ids {
		texts[i] = strconv.FormatUint(id, 10)
	}
	return strings.Join(texts, ",")
}

func membersCommand() *cobra.Command {
	return group("members", "List, add, drain and remove the nodes of the cluster",
		verb("list", "List the members", cobra.NoArgs, func(c *client, _ []string) error {
			var members []api.Member
			printed, err := c.get("/api/cluster/members", &members)
			if err != nil || printed {
				return err
			}
			return memberTable(c, members)
		}),
		addMember(),
		verb("promote ID", "Promote a learner that has caught up to a voter", cobra.ExactArgs(1),
			memberVerb(http.MethodPost, "/promote")),
		removeMember(), drainMember(), replaceMember(),
		verb("transfer-leader GROUP ID", "Make a node the leader of a Raft group", cobra.ExactArgs(2), transferLeader),
	)
}

func removeMember() *cobra.Command {
	force := false
	cmd := verb("remove ID", "Remove a node from the cluster", cobra.ExactArgs(1), func(c *client, args []string) error {
		action := ""
		if force {
			action = "?force=true"
		}
		return memberVerb(http.MethodDelete, action)(c, args)
	})
	cmd.Flags().BoolVar(&force, "force", false, "remove it even if it may hold the only copy of stream messages, or is down and a group has no quorum without it; messages may be lost")
	return cmd
}

func addMember() *cobra.Command {
	var m api.NewMember
	cmd := verb("add ID=HOST:PEERPORT", "Add a node as a learner; start that node with --join", cobra.ExactArgs(1),
		func(c *client, args []string) (err error) {
			if m.ID, m.Address, err = config.ParseMember(args[0]); err != nil {
				return usageError{err}
			}
			_, err = c.do(http.MethodPost, "/api/cluster/members", m)
			return err
		})
	cmd.Flags().StringVar(&m.Role, "role", "", "replica, or proxy for a node that holds no messages (default replica)")
	return cmd
}

func parseNode(text string) (uint64, error) {
	id, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, usageError{fmt.Errorf("%q is not a node id", text)}
	}
	return id, nil
}

func parseGroup(text string) (uint64, error) {
	id, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, usageError{fmt.Errorf("%q is not the number of a Raft group", text)}
	}
	return id, nil
}

func memberPath(id uint64) string { return "/api/cluster/members/" + strconv.FormatUint(id, 10) }

// memberVerb asks for something to be done with the member that the argument names.
func memberVerb(method, action string) func(*client, []string) error {
	return func(c *client, args []string) error {
		id, err := parseNode(args[0])
		if err == nil {
			_, err = c.do(method, memberPath(id)+action, nil)
		}
		return err
	}
}

func transferLeader(c *client, args []string) error {
	g, err := parseGroup(args[0])
	if err != nil {
		return err
	}
	id, err := parseNode(args[1])
	if err != nil {
		return err
	}
	_, err = c.do(http.MethodPost, "/api/cluster/transfer-leader", api.Transfer{Group: g, ID: id})
	return err
}
