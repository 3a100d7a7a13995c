package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/cmd/internal/text/units"
)

const (
	placementPath = "/api/cluster/placement"
	movesPath     = "/api/cluster/moves"
	awaitPause    = 300 * time.Millisecond
)

func groupsCommand() *cobra.Command {
	return group("groups", "List, add and move the Raft groups",
		verb("list", "List the groups with their rules, classes and replicas", cobra.NoArgs, listGroups),
		verb("plan", "Show the moves in progress and those that balancing would make, with their reasons", cobra.NoArgs, showPlan),
		verb("balance on|off", "Let the cluster move replicas and leaders by itself, or stop that", cobra.ExactArgs(1), setBalance),
		addGroups(), moveGroup())
}

// await calls look until that returns neither an activity nor an error, and shows the activity as
// progress. It repeats a look at a cluster that is unavailable for the moment.
func (c *client) await(look func() (activity string, err error)) error {
	var shown atomic.Pointer[string]
	shown.Store(new("waiting for " + c.url))
	status := c.status
	c.status = reporter{}
	defer status.start(func() string { return *shown.Load() })()
	defer func() { c.status = status }()
	for ; ; time.Sleep(awaitPause) {
		activity, err := look()
		if errors.As(err, new(api.Unavailable)) {
			activity, err = err.Error(), nil
		}
		if activity == "" || err != nil {
			return err
		}
		shown.Store(&activity)
	}
}

// result prints the outcome of a change: v with --json, and otherwise a line of text.
func (c *client) result(v any, format string, args ...any) error {
	if c.json {
		return json.NewEncoder(c.out).Encode(v)
	}
	_, err := fmt.Fprintf(c.out, format+"\n", args...)
	return err
}

func listGroups(c *client, _ []string) error {
	return list(c, "/api/groups", []string{"GROUP", "RULE", "CLASS", "LEADER", "VOTERS", "LEARNERS", "MOVE"}, func(g api.Group) []any {
		move := ""
		if g.Move != nil {
			move = describeMove(*g.Move)
		}
		return []any{g.Group, cmp.Or(g.Rule, "-"), cmp.Or(g.Class, "-"), g.Leader, joined(g.Voters), joined(g.Learners), move}
	})
}

// describeMove says what a move does, and for one in progress how far it is.
func describeMove(m api.ReplicaMove) string {
	noun := "replica"
	if m.Kind == string(placement.Leader) {
		noun = "leader"
	} else if m.Group == placement.SystemGroup {
		noun = "vote"
	}
	text := fmt.Sprintf("%s from node %d to node %d", noun, m.From, m.To)
	if m.From == 0 {
		text = fmt.Sprintf("new %s on node %d", noun, m.To)
	} else if m.To == 0 {
		text = fmt.Sprintf("remove the %s of node %d", noun, m.From)
	}
	if m.Waiting != "" && m.Step == "" {
		return fmt.Sprintf("%s (waiting)", text)
	} else if m.Waiting != "" {
		return fmt.Sprintf("%s (%s: %s)", text, m.Step, m.Waiting)
	} else if m.Step != "" {
		return fmt.Sprintf("%s (%s)", text, m.Step)
	}
	return text
}

func showPlan(c *client, _ []string) error {
	var p api.Placement
	if printed, err := c.get(placementPath, &p); err != nil || printed {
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
		rows = append(rows, []any{m.Group, state, describeMove(m), m.Reason})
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
		return usageError{fmt.Errorf("%q is neither on nor off", args[0])}
	}
	if err := put(c, "/api/cluster/balance", api.Balance{On: &on}); err != nil {
		return err
	}
	return showPlan(c, nil)
}

func addGroups() *cobra.Command {
	var g api.NewGroups
	cmd := verb("add [COUNT]", "Add one or more groups, for new vhosts", cobra.MaximumNArgs(1), func(c *client, args []string) error {
		count, err := strconv.Atoi(append(args, "1")[0])
		switch {
		case err != nil || count < 1 || count > placement.GroupsMax:
			return usageError{fmt.Errorf("%q is not a number of groups: expected 1 to %d", args[0], placement.GroupsMax)}
		case len(args) > 0 && g.Total != 0:
			return usageError{errors.New("give either COUNT or --total")}
		}
		var rows []api.Group
		read := func() error {
			rows = nil
			err := c.fetch("/api/groups", &rows)
			rows = slices.DeleteFunc(rows, func(row api.Group) bool { return row.Rule != g.Rule })
			return err
		}
		if err := read(); err != nil {
			return err
		}
		g.Total = cmp.Or(g.Total, len(rows)+count)
		err = c.await(func() (string, error) {
			had := len(rows)
			_, err := c.do(http.MethodPost, "/api/groups", g)
			if read() == nil && len(rows) == had && errors.As(err, new(api.Unavailable)) { // no progress, as on a standby
				return "", fmt.Errorf("%v (to repeat it, use --total %d)", err, g.Total)
			}
			return "", err
		})
		if err != nil {
			return err
		}
		return c.result(rows, "rule %s has %s", g.Rule, counted(len(rows), "group"))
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
				return remove(c, fmt.Sprint(movesPath, "/", m.Group))
			case cancel || len(args) == 2 || named == (len(args) == 3):
				return usageError{errors.New("give FROM and TO, or one or both of --from and --to, or --cancel")}
			case !named:
				if m.From, err = parseNode(args[1]); err == nil {
					m.To, err = parseNode(args[2])
				}
			}
			if err == nil {
				_, err = c.do(http.MethodPost, movesPath, m)
			}
			if err != nil || noWait {
				return err
			}
			return awaitMove(c, m)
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

func awaitMove(c *client, m api.NewMove) error {
	var g api.Group
	var ended time.Time
	err := c.await(func() (string, error) {
		var p api.Placement
		var rows []api.Group
		if err := cmp.Or(c.fetch(placementPath, &p), c.fetch("/api/groups", &rows)); err != nil {
			return "", err
		}
		for _, running := range p.Moves {
			if running.Group == m.Group && running.From == m.From && running.To == m.To {
				return fmt.Sprintf("group %d: %s", m.Group, describeMove(running)), nil
			}
		}
		if i := slices.IndexFunc(rows, func(g api.Group) bool { return g.Group == m.Group }); i >= 0 {
			g = rows[i]
		}
		if !slices.Contains(g.Voters, m.From) && (m.To == 0 || slices.Contains(g.Voters, m.To)) {
			return "", nil
		}
		// A node without a replica hears of the new voters a moment later.
		if ended = cmp.Or(ended, time.Now()); time.Since(ended) < 2*time.Second {
			return "finishing", nil
		}
		return "", fmt.Errorf("the move was cancelled or undone, and group %d has the voters %s: see \"understudy groups plan\"",
			m.Group, joined(g.Voters))
	})
	if err != nil {
		return err
	}
	return c.result(g, "group %d has the voters %s", g.Group, joined(g.Voters))
}
