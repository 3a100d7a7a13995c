package main

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/telemetry"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/node/rehearsal"
)

const (
	drillPath = "/api/link/drill"
	drillPoll = 200 * time.Millisecond
)

// drillChild are the arguments with which a node runs the copy of a drill.
var drillChild = []string{"link", "drill", "--child"}

func drillCommand() *cobra.Command {
	var keep time.Duration
	var last, child bool
	cmd := verb("drill", "Prove on a copy that this standby can take over, while replication continues", cobra.NoArgs,
		func(c *client, _ []string) error {
			n := api.NewDrill{KeepSeconds: keep.Seconds()}
			switch {
			case child:
				return runCopy()
			case n.Check() != nil:
				return usageError{errors.New("--keep is out of range: expected 0 to 24h")}
			case last && keep != 0:
				return usageError{errors.New("--last runs no drill, so it cannot be combined with --keep")}
			case last:
				return c.drillReport("")
			}
			id, err := c.runDrill(n)
			if err != nil {
				return err
			}
			return c.drillReport(id)
		})
	cmd.Long = `Prove on a copy that this standby can take over, while replication continues. The node at --admin-url
copies its state, and a separate process promotes the copy, resumes a session, and publishes and consumes
in each vhost. The node needs free disk space of twice its data, and the memory for a second copy.

The report goes to standard output, and the SHA-256 of its JSON form into the node's audit log. The exit
code is 1 if a check has failed. The drill continues if this command is interrupted.`
	cmd.Example = "  understudy link drill > report.txt\n  understudy link drill --last --json > report.json"
	f := cmd.Flags()
	f.DurationVar(&keep, "keep", 0, "let applications on the node's host use the copy for this long, such as 1h, or until the next drill")
	f.BoolVar(&last, "last", false, "print the report of the node's last drill instead of running one")
	f.BoolVar(&child, "child", false, "run the copy; only a node uses this")
	_ = f.MarkHidden("child") // it exists
	return cmd
}

func runCopy() error {
	logger, err := telemetry.NewLogger(os.Stderr, "error", "text")
	if err != nil {
		return err
	}
	return rehearsal.Run(context.Background(), os.Stdin, os.Stdout, node.Options{
		Version: version(),
		Logger:  logger,
		Fatal:   fatal(logger),
		Newer:   newer,
	})
}

// runDrill starts a drill, shows its progress, and returns its id once it has finished.
func (c *client) runDrill(n api.NewDrill) (string, error) {
	var began, now api.Drill
	if err := c.drillStatus(http.MethodPost, n, &began); err != nil {
		return "", err
	}
	step, shown := "", time.Now()
	for {
		time.Sleep(drillPoll)
		switch err := c.drillStatus(http.MethodGet, nil, &now); {
		case err != nil:
			return "", fmt.Errorf("%w; the drill may still finish: see `understudy link drill --last`", err)
		case now.ID != began.ID:
			return "", fmt.Errorf("%s no longer knows the drill: the node has restarted, or the URL leads to several nodes", c.url)
		case !now.Running:
			return now.ID, nil
		case now.Step != step || time.Since(shown) > 5*progressPause:
			step, shown = now.Step, time.Now()
			fmt.Fprintf(c.progress, "drill: %s (%s copied)\n", cell(step), inBytes(now.CopiedBytes))
		}
	}
}

func (c *client) drillStatus(method string, body any, d *api.Drill) error {
	b, err := c.do(method, drillPath, body)
	if err == nil && json.Unmarshal(b, d) != nil {
		return fmt.Errorf("%s did not answer with the state of a drill: check --admin-url", c.url)
	}
	return err
}

// drillReport prints the node's last report, which must have the given id unless that is empty.
func (c *client) drillReport(id string) error {
	b, err := c.do(http.MethodGet, drillPath+"/report", nil)
	if err != nil {
		return fmt.Errorf("no report of a drill: %w", err)
	}
	var r api.DrillReport
	if json.Unmarshal(b, &r) != nil || id != "" && r.ID != id {
		return fmt.Errorf("%s did not answer with the drill's report: use the URL of a single node", c.url)
	}
	if c.json {
		_, err = c.out.Write(b)
	} else if err = c.drillText(r); err == nil {
		_, err = fmt.Fprintf(c.out, "\nSHA-256 of the JSON report: %x\n", sha256.Sum256(b))
	}
	for _, check := range r.Checks {
		if err == nil && check.Result == api.DrillFailed {
			return fmt.Errorf("the drill has failed at %q: %s", check.Name, cell(check.Detail))
		}
	}
	if err == nil && r.Result != api.DrillPassed {
		return errors.New("the drill has failed: see the node's log")
	}
	return err
}

func (c *client) drillText(r api.DrillReport) error {
	fmt.Fprintf(c.out, "drill %s: %s\nstarted by %s at %s, took %.1f s\nnode %d of standby %s, version %s, feature level %d\nprimary %s\n",
		cell(r.ID), cell(r.Result), cell(r.By), moment(r.Started), r.Seconds, r.Node,
		cell(r.Cluster), cell(r.Version), r.Level, cell(r.Primary))
	err := errors.Join(
		section(c, []string{"CHECK", "RESULT", "SECONDS", "DETAIL"}, rowsOf(r.Checks, func(x api.DrillCheck) []any {
			return []any{x.Name, x.Result, seconds(&x.Seconds), x.Detail}
		})),
		section(c, []string{"GROUP", "PRIMARY'S ENTRY", "COMMITTED", "FINGERPRINT", "SIZE"}, rowsOf(r.Groups, func(g api.DrillGroup) []any {
			return []any{g.Group, g.Index, moment(g.Stamp), g.Fingerprint, inBytes(g.Bytes)}
		})),
		section(c, []string{"VHOST", "QUEUES", "READY", "UNACKNOWLEDGED", "NAMED SESSIONS"}, rowsOf(r.Vhosts, func(v api.DrillVhost) []any {
			return []any{v.Name, v.Queues, v.Ready, v.Unacknowledged, v.Sessions}
		})))
	fmt.Fprintf(c.out, "\nNot tested: %s.\n", cell(strings.Join(r.NotTested, "; ")))
	if r.KeptAt != "" {
		fmt.Fprintf(c.out, "The copy serves amqp://%s on the node's host until %s.\n", cell(r.KeptAt), moment(r.KeptUntil))
	}
	return err
}
