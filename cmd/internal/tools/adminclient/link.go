package adminclient

import (
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

const (
	// failoverTimeout is how long a change of automatic failover is waited for.
	failoverTimeout = 40 * time.Second
	// protectTimeout is how long enable and resume wait for the pair to be protected.
	protectTimeout = 10 * time.Second
)

// failoverActivities say what each change of automatic failover waits for.
var failoverActivities = map[string]string{
	"enable":  "testing the witness from both sites, and waiting for the standby to store the settings",
	"disable": "waiting until the standby or the witness confirms that no failover can happen",
	"pause":   "waiting until the standby or the witness confirms that no failover can happen",
	"claim":   "waiting for the witness to store the claim",
}

// ChangeFailover enables, disables, pauses or resumes automatic failover, or claims the witness's
// record, as action says. It returns the resulting state, which is nil if automatic failover is off.
func (c *Client) ChangeFailover(action string, change api.FailoverChange) (*api.Failover, error) {
	if err := change.Check(action); err != nil {
		return nil, console.Usage(err)
	}
	c.Timeout = failoverTimeout
	c.Activity = failoverActivities[action]
	if err := c.Post("/api/link/failover/"+action, change); err != nil {
		return nil, err
	}
	defer c.Status.Start(func() string { return "waiting until the standby may take over" })()
	for end := time.Now().Add(protectTimeout); ; time.Sleep(200 * time.Millisecond) {
		var l api.Link
		err := c.Fetch("/api/link", &l)
		if f := l.Failover; err != nil || f == nil || f.Protected || f.Paused || action == "claim" || !time.Now().Before(end) {
			return f, err
		}
	}
}

const drillPoll = 200 * time.Millisecond

// RunDrill starts a drill, shows its progress, and returns its id once it has finished.
func (c *Client) RunDrill(n api.NewDrill) (string, error) {
	var began, now api.Drill
	if err := c.drillStatus(http.MethodPost, n, &began); err != nil {
		return "", err
	}
	step := ""
	shown := time.Now()
	for {
		time.Sleep(drillPoll)
		switch err := c.drillStatus(http.MethodGet, nil, &now); {
		case err != nil:
			return "", fmt.Errorf("%w; the drill may still finish: see `understudy standby drill --last`", err)
		case now.ID != began.ID:
			return "", fmt.Errorf("%s no longer knows the drill: the node has restarted, or the URL leads to several nodes", c.URL)
		case !now.Running:
			return now.ID, nil
		case now.Step != step || time.Since(shown) > 5*console.ProgressPause:
			step = now.Step
			shown = time.Now()
			fmt.Fprintf(c.Progress, "drill: %s (%s copied)\n", console.Cell(step), console.Bytes(now.CopiedBytes))
		}
	}
}

func (c *Client) drillStatus(method string, body any, d *api.Drill) error {
	b, err := c.Do(method, "/api/link/drill", body)
	if err == nil && json.Unmarshal(b, d) != nil {
		return fmt.Errorf("%s did not answer with the state of a drill: check --admin-url", c.URL)
	}
	return err
}
