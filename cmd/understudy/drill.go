package main

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/node/rehearsal"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

// drillChild has the arguments of the child process that runs a copy of the standby during a drill.
var drillChild = []string{"standby", "drill", "--child"}

// previousDrillChild has those of a node of 0.7.0. It starts this program, once that is installed in its place.
var previousDrillChild = []string{"link", "drill", "--child"}

func drillCommand() *cobra.Command {
	var keep time.Duration
	var last, child bool
	cmd := verb("drill", "Test a failover on a copy of this standby's data, while replication continues", cobra.NoArgs,
		func(c *client, _ []string) error {
			c.AtStandby = true
			n := api.NewDrill{KeepSeconds: keep.Seconds()}
			switch {
			case child:
				return runCopy()
			case n.Check() != nil:
				return console.Usagef("--keep is out of range: expected 0 to 24h")
			case last && keep != 0:
				return console.Usagef("--last runs no drill, so it cannot be combined with --keep")
			case last:
				return c.drillReport("")
			}
			id, err := c.RunDrill(n)
			if err != nil {
				return err
			}
			return c.drillReport(id)
		})
	cmd.Long = `Test a failover on a copy of this standby's data, while replication continues. The node at --admin-url
copies its state, and a separate process promotes the copy, resumes a session, and publishes and consumes
in each vhost. The node needs free disk space of twice its data, and the memory for a second copy.

The report goes to standard output, and the SHA-256 of its JSON form into the node's audit log. The exit
code is 1 if a check has failed. The drill continues if this command is interrupted.`
	cmd.Example = "  understudy standby drill > report.txt\n  understudy standby drill --last --json > report.json"
	f := cmd.Flags()
	f.DurationVar(&keep, "keep", 0, "let applications on the node's host use the copy for this long, such as 1h, or until the next drill")
	f.BoolVar(&last, "last", false, "print the report of the node's last drill instead of running one")
	f.BoolVar(&child, "child", false, "run the copy; only a node uses this")
	_ = f.MarkHidden("child") // fails only for an unknown flag
	return cmd
}

func runCopy() error {
	o := nodeOptions(config.Config{}, stderrLogger("error"))
	o.Newer = newer
	return rehearsal.Run(context.Background(), os.Stdin, os.Stdout, o)
}

// drillReport prints the report of the node's last failover drill. If id is not empty, the report
// must have that id.
func (c *client) drillReport(id string) error {
	b, err := c.Get("/api/link/drill/report")
	if err != nil {
		return fmt.Errorf("no report of a drill: %w", err)
	}
	var r api.DrillReport
	if json.Unmarshal(b, &r) != nil || (id != "" && r.ID != id) {
		return fmt.Errorf("%s did not answer with the drill's report: use the URL of a single node", c.URL)
	}
	if c.json {
		_, err = c.out.Write(b)
	} else if err = c.drillText(r); err == nil {
		_, err = fmt.Fprintf(c.out, "\nSHA-256 of the JSON report: %x\n", sha256.Sum256(b))
	}
	for _, check := range r.Checks {
		if err == nil && check.Result == api.DrillFailed {
			return fmt.Errorf("the drill has failed at %q: %s", check.Name, console.Cell(check.Detail))
		}
	}
	if err == nil && r.Result != api.DrillPassed {
		return errors.New("the drill has failed: see the node's log")
	}
	return err
}

func (c *client) drillText(r api.DrillReport) error {
	fmt.Fprintf(c.out, "drill %s: %s\nstarted by %s at %s, took %.1f s\nnode %d of standby %s, version %s\nprimary %s\n",
		console.Cell(r.ID), console.Cell(r.Result), console.Cell(r.By), console.Time(r.Started), r.Seconds, r.Node,
		console.Cell(c.site(r.Cluster)), console.Cell(r.Version), console.Cell(c.site(r.Primary)))
	err := errors.Join(
		section(c, []string{"CHECK", "RESULT", "SECONDS", "DETAIL"}, rowsOf(r.Checks, func(x api.DrillCheck) []any {
			return []any{x.Name, x.Result, seconds(&x.Seconds), x.Detail}
		})),
		section(c, []string{"GROUP", "COPIED UP TO", "SIZE"}, rowsOf(r.Groups, func(g api.DrillGroup) []any {
			return []any{g.Group, console.Time(g.Stamp), console.Bytes(g.Bytes)}
		})),
		section(c, []string{"VHOST", "QUEUES", "READY", "UNACKNOWLEDGED", "NAMED SESSIONS"}, rowsOf(r.Vhosts, func(v api.DrillVhost) []any {
			return []any{v.Name, v.Queues, v.Ready, v.Unacknowledged, v.Sessions}
		})))
	fmt.Fprintf(c.out, "\nNot tested: %s.\n", console.Cell(strings.Join(r.NotTested, "; ")))
	if r.KeptAt != "" {
		fmt.Fprintf(c.out, "The copy serves amqp://%s on the node's host until %s.\n", console.Cell(r.KeptAt), console.Time(r.KeptUntil))
	}
	return err
}
