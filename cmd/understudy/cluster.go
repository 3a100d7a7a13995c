package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

func statusCommand() *cobra.Command {
	return withVerbose(verb("status", "Show the cluster's health and nodes as one node sees them", cobra.NoArgs,
		func(c *client, _ []string) (err error) {
			var s struct {
				Cluster api.Cluster `json:"cluster"`
				Groups  []api.Group `json:"groups"`
				Status  api.Status  `json:"status"`

				Protection *api.Protection `json:"protection,omitempty"`
			}
			if s.Status, err = c.Verdict(); err != nil {
				return err
			}
			if err := c.Fetch("/api/cluster", &s.Cluster); err != nil {
				return err
			}
			if err := c.Fetch("/api/groups", &s.Groups); err != nil {
				return err
			}
			if s.Protection, err = c.protection(); err != nil {
				return err
			}
			if c.json {
				return json.NewEncoder(c.out).Encode(s)
			}
			if c.Pinned {
				fmt.Fprintf(c.out, "connected to %s by a saved context\n", c.URL)
			}
			printStatus(c, &s.Cluster, s.Protection, &s.Status)
			fmt.Fprintln(c.out)
			if err := memberTable(c, s.Cluster.Members); err != nil {
				return err
			}
			return groupTable(c, s.Groups)
		}))
}

func printStatus(c *client, cluster *api.Cluster, protection *api.Protection, s *api.Status) {
	ready := "ready"
	if !cluster.Ready {
		ready = "not ready: " + cluster.Reason
	}
	if s.Site != "" {
		fmt.Fprintf(c.out, "site %s, ", console.Cell(s.Site))
	}
	if s.Site == "" || c.verbose {
		fmt.Fprintf(c.out, "cluster %s, ", cluster.ID)
	}
	fmt.Fprintf(c.out, "node %d, understudy %s, %s\n", cluster.Node, cluster.Version, ready)
	if s.Role != "" {
		serves := map[bool]string{true: "serves clients", false: "serves no clients"}[s.Active]
		fmt.Fprintf(c.out, "role: %s; this node %s; %d of %d voters reachable\n",
			plain(s.Role), serves, s.Quorum.Reachable, s.Quorum.Voters)
	}
	printReplication(c, s)
	if len(s.Replication) > 0 || protection.LastPromotion != "" {
		c.printProtection(protection, s.Failover)
		c.printCost(protection)
	}
	c.printLastBackup(cluster.BackupAge)
	printHistoryReach(c, s)
	printCapacity(c, s, "memory", func(x *api.Capacity) *api.ResourceUse { return x.Memory })
	printCapacity(c, s, "disk", func(x *api.Capacity) *api.ResourceUse { return x.Disk })
	printDifferentSettings(c, s)
	c.printVerdict(s)
}

// printHistoryReach prints the longest reach of a node's message history.
func printHistoryReach(c *client, s *api.Status) {
	var longest *api.HistoryReach
	for _, n := range s.Nodes {
		if n.History != nil && (longest == nil || n.History.Seconds > longest.Seconds) {
			longest = n.History
		}
	}
	if longest == nil {
		return
	}
	reach := time.Duration(longest.Seconds) * time.Second
	window := time.Duration(longest.WindowSeconds) * time.Second
	switch {
	case longest.WindowSeconds == 0:
		fmt.Fprintln(c.out, "message history: off")
	case longest.Cause == "":
		fmt.Fprintf(c.out, "message history: complete for the last %v\n", window)
	default:
		fmt.Fprintf(c.out, "message history: reaches back %v of %v. %s\n", reach, window, console.Cell(longest.Remedy))
	}
}

func groupTable(c *client, groups []api.Group) error {
	if !c.verbose {
		groups = slices.DeleteFunc(groups, func(g api.Group) bool { return g.Leader != 0 && g.Error == "" })
		return section(c, []string{"GROUP", "PROBLEM"}, rowsOf(groups, func(g api.Group) []any {
			return []any{g.Group, cmp.Or(g.Error, "this node knows no leader")}
		}))
	}
	fmt.Fprintln(c.out)
	return tableOf(c.out, []string{"GROUP", "ROLE", "LEADER", "TERM", "APPLIED", "FINGERPRINT", "ERROR"}, groups, func(g api.Group) []any {
		return []any{g.Group, g.Role, g.Leader, g.Term, g.Applied, g.Fingerprint, g.Error}
	})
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
			m.ID, m.Address, m.Role, m.Running, m.State, console.Joined(m.Leads), strings.Join(m.Alarms, ","),
			m.Zone, m.Weight, len(m.Replicas), m.Draining,
		}[:len(titles)]
	}
	if !c.verbose {
		running := slices.Index(titles, "RUNNING") // STATE includes it
		titles = slices.Delete(titles, running, running+1)
		for i, row := range rows {
			rows[i] = slices.Delete(row, running, running+1)
		}
	}
	return table(c.out, titles, rows)
}

func nodesCommand() *cobra.Command {
	return group("nodes", "List, add, drain and delete the nodes of the cluster",
		withVerbose(verb("list", "List the cluster's nodes", cobra.NoArgs, func(c *client, _ []string) error {
			var members []api.Member
			if printed, err := c.get("/api/cluster/members", &members); err != nil || printed {
				return err
			}
			return memberTable(c, members)
		})),
		verb("show ID", "Show a node's role, state and replicas", cobra.ExactArgs(1), showNode),
		addMember(),
		verb("promote ID", "Make a learner a voter, once it has caught up", cobra.ExactArgs(1),
			memberVerb(http.MethodPost, "/promote")),
		removeMember(), drainMember(), replaceMember(),
		verb("transfer-leader GROUP ID", "Make a node the leader of a group", cobra.ExactArgs(2), transferLeader),
	)
}

func showNode(c *client, args []string) error {
	id, err := parseNode(args[0])
	if err != nil {
		return err
	}
	return showOne(c, "/api/cluster/members", "node "+args[0], func(x api.Member) bool { return x.ID == id })
}

func removeMember() *cobra.Command {
	force := false
	cmd := verb("delete ID", "Remove a node from the cluster", cobra.ExactArgs(1), func(c *client, args []string) error {
		action := ""
		if force {
			action = "?force=true"
		}
		c.stateRisk(force, "removes the node even if it has the only copy of some messages. Those messages are then lost")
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
				return console.Usage(err)
			}
			return c.Post("/api/cluster/members", m)
		})
	cmd.Flags().StringVar(&m.Role, "role", "", "replica, or proxy for a node that holds no messages (default replica)")
	return cmd
}

func parseNode(text string) (uint64, error) {
	id, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, console.Usagef("%q is not a node id", text)
	}
	return id, nil
}

func parseGroup(text string) (uint64, error) {
	id, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, console.Usagef("%q is not the number of a group", text)
	}
	return id, nil
}

// memberVerb returns a function that sends a request to the path of the member whose ID is the
// first argument, with action appended.
func memberVerb(method, action string) func(*client, []string) error {
	return func(c *client, args []string) error {
		id, err := parseNode(args[0])
		if err == nil {
			_, err = c.Do(method, adminclient.MemberPath(id)+action, nil)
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
	return c.Post("/api/cluster/transfer-leader", api.Transfer{Group: g, ID: id})
}

func drainMember() *cobra.Command {
	var cancel, noWait bool
	cmd := verb("drain ID", "Move a node's leaders, replicas and clients to the other nodes", cobra.ExactArgs(1),
		func(c *client, args []string) error {
			id, err := parseNode(args[0])
			if err != nil {
				return err
			}
			if cancel {
				return c.Delete(adminclient.MemberPath(id) + "/drain")
			}
			if err := c.Post(adminclient.MemberPath(id)+"/drain", nil); err != nil || noWait {
				return err
			}
			d, err := c.AwaitDrain(id)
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
		return console.Usage(err)
	}
	if next.ID == old {
		return console.Usagef("the new node needs an id that the cluster has never had")
	}
	members, err := c.ReplaceMember(old, next)
	if err != nil {
		return err
	}
	return c.result(members, "node %d has replaced node %d, which can be stopped", next.ID, old)
}
