package main

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/cmd/internal/text/units"
	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

const movesPath = "/api/cluster/moves"

func groupsCommand() *cobra.Command {
	return group("groups", "List, add and move the Raft groups",
		verb("list", "List the Raft groups with their placement rules, durability classes and replicas", cobra.NoArgs, listGroups),
		verb("show GROUP", "Show a Raft group's replicas and log positions", cobra.ExactArgs(1), showGroup),
		verb("plan", "Show the running and planned moves of replicas and leaders, with their reasons", cobra.NoArgs, showPlan),
		verb("balance on|off", "Turn automatic balancing of replicas and leaders on or off", cobra.ExactArgs(1), setBalance),
		addGroups(), moveGroup())
}

func listGroups(c *client, _ []string) error {
	return list(c, "/api/groups", []string{"GROUP", "RULE", "CLASS", "LEADER", "VOTERS", "LEARNERS", "MOVE"}, func(g api.Group) []any {
		move := ""
		if g.Move != nil {
			move = adminclient.DescribeMove(*g.Move)
		}
		return []any{
			g.Group, cmp.Or(g.Rule, "-"), cmp.Or(g.Class, "-"), g.Leader, console.Joined(g.Voters), console.Joined(g.Learners), move,
		}
	})
}

func showGroup(c *client, args []string) error {
	id, err := parseGroup(args[0])
	if err != nil {
		return err
	}
	return showOne(c, "/api/groups", "Raft group "+args[0], func(x api.Group) bool { return x.Group == id })
}

func showPlan(c *client, _ []string) error {
	var p api.Placement
	if printed, err := c.get(adminclient.PlacementPath, &p); err != nil || printed {
		return err
	}
	balance := "on"
	if !p.Balance {
		balance = `off: planned moves begin with "understudy groups balance on"`
	}
	fmt.Fprintln(c.out, "balancing is", balance)
	if p.Held != "" {
		fmt.Fprintln(c.out, "nothing can move:", p.Held)
	}
	for _, u := range p.Unmet {
		fmt.Fprintf(c.out, "rule %s is not met: %s; %s\n", u.Rule, u.Cause, u.Remedy)
	}
	var rows [][]any
	for i, m := range slices.Concat(p.Moves, p.Plan) {
		state := "planned"
		if i < len(p.Moves) {
			state = "running"
		}
		rows = append(rows, []any{m.Group, state, adminclient.DescribeMove(m), m.Reason})
	}
	if rows == nil {
		_, err := fmt.Fprintln(c.out, "no moves are running or planned")
		return err
	}
	err := table(c.out, []string{"GROUP", "STATE", "MOVE", "REASON"}, rows)
	seen := map[string]bool{}
	for _, m := range p.Plan {
		if !seen[m.Waiting] {
			seen[m.Waiting] = true
			printWaiting(c.out, "a planned move", m.Waiting)
		}
	}
	return err
}

func setBalance(c *client, args []string) error {
	on, ok := units.Switch(args[0])
	if !ok {
		return console.Usagef("%q is neither on nor off", args[0])
	}
	if err := c.Put("/api/cluster/balance", api.Balance{On: &on}); err != nil {
		return err
	}
	return showPlan(c, nil)
}

func addGroups() *cobra.Command {
	var g api.NewGroups
	cmd := verb("add [COUNT]", "Add one or more Raft groups for new vhosts", cobra.MaximumNArgs(1), func(c *client, args []string) error {
		count, err := strconv.Atoi(append(args, "1")[0])
		switch {
		case err != nil || count < 1 || count > placement.GroupsMax:
			return console.Usagef("%q is not a number of groups: expected 1 to %d", args[0], placement.GroupsMax)
		case len(args) > 0 && g.Total != 0:
			return console.Usagef("give either COUNT or --total")
		}
		rows, err := c.AddGroups(g, count)
		if err != nil {
			return err
		}
		return c.result(rows, "rule %s has %s", g.Rule, console.Counted(len(rows), "group"))
	})
	cmd.Long = `Add Raft groups. A new vhost goes to the group of its placement rule that has the fewest vhosts;
existing vhosts stay where they are. Groups cannot be removed.`
	cmd.Flags().StringVar(&g.Rule, "rule", placement.DefaultRule, "placement rule of the new groups")
	cmd.Flags().IntVar(&g.Total, "total", 0, "add groups until the rule has this many, so that the command can be repeated")
	return cmd
}

func moveGroup() *cobra.Command {
	var m api.NewMove
	var cancel, noWait bool
	cmd := verb("move GROUP [FROM TO]", "Move a group's replica to another node", cobra.RangeArgs(1, 3),
		func(c *client, args []string) (err error) {
			if m.Group, err = parseGroup(args[0]); err != nil {
				return err
			}
			named := m.From != 0 || m.To != 0
			switch {
			case cancel && len(args) == 1 && !named:
				return c.Delete(fmt.Sprint(movesPath, "/", m.Group))
			case cancel || len(args) == 2 || named == (len(args) == 3):
				return console.Usagef("give FROM and TO, or one or both of --from and --to, or --cancel")
			case !named:
				if m.From, err = parseNode(args[1]); err == nil {
					m.To, err = parseNode(args[2])
				}
			}
			if err == nil {
				err = c.Post(movesPath, m)
			}
			if err != nil || noWait {
				return err
			}
			g, err := c.AwaitMove(m)
			if err != nil {
				return err
			}
			return c.result(g, "group %d has the voters %s", g.Group, console.Joined(g.Voters))
		})
	cmd.Long = `Move a group's replica from one node to another, and wait until it has moved. No connection ends.
With only --to the group gains a replica, and with only --from it loses one. The move continues if
this command is interrupted. While balancing is on, the cluster may undo it.`
	cmd.Flags().Uint64Var(&m.From, "from", 0, "node that gives up its replica")
	cmd.Flags().Uint64Var(&m.To, "to", 0, "node that gets a replica")
	cmd.Flags().BoolVar(&cancel, "cancel", false, "cancel the group's move in progress")
	cmd.Flags().BoolVar(&noWait, "no-wait", false, "return once the move has begun")
	return cmd
}
